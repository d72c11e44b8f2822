//! The properties of Kafka's clients, by their effect on the tools.
//!
//! Keys of `security.`, `ssl.` and `sasl.` are checked by `client::properties`.

use klamm_config::providers::is_provider_key;

/// Keys that the clients of the tools read.
const HONOURED: &[&str] = &[
    "acks",
    "allow.auto.create.topics",
    "auto.commit.interval.ms",
    "auto.offset.reset",
    "batch.size",
    "bootstrap.servers",
    "buffer.memory",
    "check.crcs",
    "client.id",
    "compression.gzip.level",
    "compression.type",
    "compression.zstd.level",
    "default.api.timeout.ms",
    "delivery.timeout.ms",
    "enable.auto.commit",
    "enable.idempotence",
    "exclude.internal.topics",
    "fetch.max.bytes",
    "fetch.max.wait.ms",
    "fetch.min.bytes",
    "group.id",
    "group.instance.id",
    "group.protocol",
    "group.remote.assignor",
    "heartbeat.interval.ms",
    "isolation.level",
    "linger.ms",
    "max.block.ms",
    "max.in.flight.requests.per.connection",
    "max.partition.fetch.bytes",
    "max.poll.interval.ms",
    "max.poll.records",
    "max.request.size",
    "metadata.max.age.ms",
    "partition.assignment.strategy",
    "partitioner.class",
    "partitioner.ignore.keys",
    "request.timeout.ms",
    "retries",
    "retry.backoff.ms",
    "session.timeout.ms",
    "share.acquire.mode",
    "transactional.id",
];

/// Keys that change no result: tuning, metrics, and those that Kafka's tools override.
const NEUTRAL: &[&str] = &[
    "auto.include.jmx.reporter",
    "bootstrap.controllers",
    "bootstrap.resolve.timeout.ms",
    "buffer.memory.allocation.strategy",
    "client.rack",
    "compression.lz4.level",
    "connections.max.idle.ms",
    "enable.metrics.push",
    "internal.throw.on.fetch.stable.offset.unsupported",
    "key.deserializer",
    "key.serializer",
    "metadata.cluster.check.enable",
    "metadata.max.idle.ms",
    "metadata.recovery.rebootstrap.trigger.ms",
    "metadata.recovery.strategy",
    "metric.reporters",
    "metrics.num.samples",
    "metrics.recording.level",
    "metrics.sample.window.ms",
    "partitioner.adaptive.partitioning.enable",
    "partitioner.availability.timeout.ms",
    "partitioner.rack.aware",
    "receive.buffer.bytes",
    "reconnect.backoff.max.ms",
    "reconnect.backoff.ms",
    "retry.backoff.max.ms",
    "send.buffer.bytes",
    "share.acknowledgement.mode",
    "socket.connection.setup.timeout.max.ms",
    "socket.connection.setup.timeout.ms",
    "transaction.timeout.ms",
    "transaction.two.phase.commit.enable",
    "value.deserializer",
    "value.serializer",
];

/// Key of which only the default has an effect.
pub(super) const DNS_LOOKUP: &str = "client.dns.lookup";

/// Keys that the producer and the consumer reject, and that Kafka's admin client does not read.
pub(crate) const INTERCEPTORS: &str = "interceptor.classes";

/// True if a client of Kafka has this key. Others change nothing in Kafka's tools either, and files of properties are
/// shared with other programs, so they are no error.
pub(super) fn is_known(name: &str) -> bool {
    let is_security = ["security.", "ssl.", "sasl."].iter().any(|prefix| name.starts_with(prefix));
    let is_listed = [HONOURED, NEUTRAL, &[INTERCEPTORS, DNS_LOOKUP]].iter().any(|keys| keys.contains(&name));
    is_security || is_listed || is_provider_key(name)
}
