//! Kafka's broker keys that klamm does not support, with the reasons. Setting one only logs a warning, except for
//! keys that restrict access: with these klamm does not start.

use super::key::{ConfigKey, ConfigType, ParsedConfigValue, UpdateMode, Valid};

/// Reasons why keys have no effect. They follow "has no effect: " in messages.
pub mod reason {
    pub const BATCHES: &str = "klamm has a fixed limit for batches of metadata records";
    pub const CONNECTING: &str = "klamm uses the same timeout for every attempt to connect";
    pub const COORDINATOR: &str = "klamm's coordinators have no separate threads and buffers";
    pub const DIRECTORIES: &str = "klamm stores everything in one directory";
    pub const JAVA: &str = "klamm cannot run Java classes";
    pub const LINGER: &str =
        "klamm's controller writes at once, and batches the records that arrive during a write";
    pub const LISTENERS: &str = "klamm opens each listener as soon as its components are ready";
    pub const LZ4_LEVELS: &str = "klamm's lz4 library has only one level";
    pub const METADATA_DIR: &str = "klamm has one directory, which this key names only if nothing else does";
    pub const METADATA_IDLE: &str = "klamm's controller needs no periodic no-op records: other nodes get the high watermark with their fetches";
    pub const METADATA_RETENTION: &str =
        "klamm keeps its two latest metadata snapshots, and the log after the older one";
    pub const METRICS: &str = "klamm's metrics are read over HTTP and have no samples or windows";
    pub const POLICY: &str = "klamm cannot run policies, which are Java classes, and does not start without their restrictions; remove the key to start";
    pub const PURGATORY: &str = "klamm wakes waiting requests directly and has no purgatory";
    pub const QUEUE: &str = "klamm has no request queue: each connection has its own limit";
    pub const SECURITY: &str = "klamm does not support this kind of protection yet, and does not start without it; remove the key to start";
    pub const KERBEROS: &str = "klamm obtains tickets from the keytab on demand";
    pub const TLS: &str = "klamm's TLS is not part of a Java runtime";
    pub const SEGMENTS: &str = "klamm stores batches in RocksDB and has no segment or index files";
    pub const STARTUP: &str = "klamm waits for its cluster without a time limit, and logs the reason";
    pub const THREADS: &str = "klamm has one thread pool with a thread for each processor";
    pub const TIERED: &str = "klamm's tiered storage is built in, and has a fixed memory budget instead of thread pools and cache files";
    pub const WARMUPS: &str = "streams groups have no warm-up tasks yet, as in Apache Kafka";
    pub const UNSTABLE: &str = "klamm has no unstable versions";
}

/// Declares a key without effect.
const fn row(
    name: &'static str,
    kind: ConfigType,
    default: Option<&'static str>,
    scope: UpdateMode,
    reason: &'static str,
) -> ConfigKey {
    ConfigKey {
        name,
        kind,
        default,
        differs: None,
        scope,
        valid: Valid::Any,
        documentation: "",
        idle: Some(reason),
    }
}

impl ConfigKey {
    const fn valid(self, valid: Valid) -> Self {
        Self { valid, ..self }
    }
}

fn check_jitter(value: &ParsedConfigValue) -> Result<(), std::string::String> {
    let fits = matches!(value, ParsedConfigValue::Double(part) if (0.0..=0.5).contains(part));
    fits.then_some(()).ok_or_else(|| "Value must be between 0 and 0.5".to_owned())
}

/// Keys without effect, for the reference.
pub fn without_effect() -> &'static [ConfigKey] {
    WITHOUT_EFFECT
}

/// Keys that klamm rejects if they have a value other than Kafka's default.
pub fn refused() -> &'static [ConfigKey] {
    REFUSED
}

/// Finds a key in any of the tables.
pub fn find(name: &str) -> Option<&'static ConfigKey> {
    WITHOUT_EFFECT.iter().chain(REFUSED).chain(DYNAMIC_ONLY).find(|key| key.name == name)
}

/// True if klamm must not start with this value: a rejected key without its default value, also in the form for one
/// listener (`listener.name.<name>.<key>`).
pub fn is_refused(name: &str, text: &str) -> bool {
    let own = REFUSED.iter().find(|key| key.name == name);
    own.map_or_else(|| listener_key(name).is_some(), |key| !key.is_default(text))
}

/// Returns the security key in `listener.name.<name>.[<mechanism>.]<key>`.
pub fn listener_key(name: &str) -> Option<&str> {
    let (_, key) = name.strip_prefix("listener.name.")?.split_once('.')?;
    REFUSED.iter().any(|refused| key.ends_with(refused.name)).then_some(key)
}

use ConfigType::{Boolean, Class, Double, Int, List, Long, String};
use UpdateMode::{ClusterWide, PerBroker, ReadOnly};
use Valid::{AtLeast, Between, Checked, Distinct};

/// Keys without effect, which cause a warning.
static WITHOUT_EFFECT: &[ConfigKey] = &[
    row("group.coordinator.append.linger.ms", Int, Some("-1"), ReadOnly, reason::COORDINATOR)
        .valid(AtLeast(-1)),
    row("group.coordinator.background.threads", Int, Some("2"), ReadOnly, reason::COORDINATOR)
        .valid(AtLeast(1)),
    row("group.coordinator.cached.buffer.max.bytes", Int, Some("1048588"), ClusterWide, reason::COORDINATOR)
        .valid(AtLeast(524288)),
    row("group.consumer.assignor.offload.enable", Boolean, Some("true"), ClusterWide, reason::COORDINATOR),
    row("group.share.assignor.offload.enable", Boolean, Some("true"), ClusterWide, reason::COORDINATOR),
    row("group.streams.assignor.offload.enable", Boolean, Some("true"), ClusterWide, reason::COORDINATOR),
    row("group.streams.max.warmup.replicas", Int, Some("20"), ReadOnly, reason::WARMUPS).valid(AtLeast(0)),
    row("group.streams.num.warmup.replicas", Int, Some("2"), ReadOnly, reason::WARMUPS).valid(AtLeast(0)),
    row("group.coordinator.threads", Int, Some("4"), ReadOnly, reason::COORDINATOR).valid(AtLeast(1)),
    row("offsets.load.buffer.size", Int, Some("5242880"), ReadOnly, reason::COORDINATOR).valid(AtLeast(1)),
    row("offsets.topic.compression.codec", Int, Some("0"), ReadOnly, reason::COORDINATOR)
        .valid(Between(0, 4)),
    row("log.dir.failure.timeout.ms", Long, Some("30000"), ReadOnly, reason::DIRECTORIES).valid(AtLeast(1)),
    row("log.flush.offset.checkpoint.interval.ms", Int, Some("60000"), ReadOnly, reason::DIRECTORIES)
        .valid(AtLeast(0)),
    row("log.flush.start.offset.checkpoint.interval.ms", Int, Some("60000"), ReadOnly, reason::DIRECTORIES)
        .valid(AtLeast(0)),
    row("client.quota.callback.class", Class, None, ReadOnly, reason::JAVA),
    row("kafka.metrics.polling.interval.secs", Int, Some("10"), ReadOnly, reason::JAVA).valid(AtLeast(1)),
    row("kafka.metrics.reporters", List, Some(""), ReadOnly, reason::JAVA).valid(Distinct),
    row(
        "metric.reporters",
        List,
        Some("org.apache.kafka.common.metrics.JmxReporter"),
        ClusterWide,
        reason::JAVA,
    )
    .valid(Distinct),
    row("metrics.num.samples", Int, Some("2"), ReadOnly, reason::METRICS).valid(AtLeast(1)),
    row("metrics.recording.level", String, Some("INFO"), ReadOnly, reason::METRICS),
    row("metrics.sample.window.ms", Long, Some("30000"), ReadOnly, reason::METRICS).valid(AtLeast(1)),
    row("delete.records.purgatory.purge.interval.requests", Int, Some("1"), ReadOnly, reason::PURGATORY),
    row("fetch.purgatory.purge.interval.requests", Int, Some("1000"), ReadOnly, reason::PURGATORY),
    row("producer.purgatory.purge.interval.requests", Int, Some("1000"), ReadOnly, reason::PURGATORY),
    row("controller.performance.always.log.threshold.ms", Long, Some("2000"), ReadOnly, reason::METRICS)
        .valid(AtLeast(0)),
    row("controller.performance.sample.period.ms", Long, Some("60000"), ReadOnly, reason::METRICS)
        .valid(AtLeast(100)),
    row("early.start.listeners", List, None, ReadOnly, reason::LISTENERS).valid(Distinct),
    row("internal.metadata.delete.delay.millis", Long, Some("60000"), ReadOnly, reason::SEGMENTS),
    row("internal.metadata.log.segment.bytes", Int, None, ReadOnly, reason::SEGMENTS),
    row("internal.metadata.max.batch.size.in.bytes", Int, Some("8388608"), ReadOnly, reason::BATCHES),
    row("metadata.log.dir", String, None, ReadOnly, reason::METADATA_DIR),
    row("metadata.log.segment.bytes", Int, Some("1073741824"), ReadOnly, reason::SEGMENTS)
        .valid(AtLeast(8388608)),
    row("metadata.log.segment.ms", Long, Some("604800000"), ReadOnly, reason::SEGMENTS),
    row("server.max.startup.time.ms", Long, Some("9223372036854775807"), ReadOnly, reason::STARTUP)
        .valid(AtLeast(0)),
    row("alter.log.dirs.replication.quota.window.num", Int, Some("11"), ReadOnly, reason::DIRECTORIES)
        .valid(AtLeast(1)),
    row(
        "alter.log.dirs.replication.quota.window.size.seconds",
        Int,
        Some("1"),
        ReadOnly,
        reason::DIRECTORIES,
    )
    .valid(AtLeast(1)),
    row("num.replica.alter.log.dirs.threads", Int, None, ReadOnly, reason::DIRECTORIES),
    row(
        "group.share.dlq.manager.class.name",
        String,
        Some("org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager"),
        ReadOnly,
        reason::JAVA,
    ),
    row(
        "group.share.persister.class.name",
        String,
        Some("org.apache.kafka.server.share.persister.DefaultStatePersister"),
        ReadOnly,
        reason::JAVA,
    ),
    row("share.coordinator.append.linger.ms", Int, Some("-1"), ReadOnly, reason::COORDINATOR)
        .valid(AtLeast(-1)),
    row("share.coordinator.cached.buffer.max.bytes", Int, Some("1048588"), ClusterWide, reason::COORDINATOR)
        .valid(AtLeast(524288)),
    row("share.coordinator.threads", Int, Some("1"), ReadOnly, reason::COORDINATOR).valid(AtLeast(1)),
    row("share.fetch.purgatory.purge.interval.requests", Int, Some("1000"), ReadOnly, reason::PURGATORY),
    row("background.threads", Int, Some("10"), ClusterWide, reason::THREADS).valid(AtLeast(1)),
    row("num.io.threads", Int, Some("8"), ClusterWide, reason::THREADS).valid(AtLeast(1)),
    row("num.network.threads", Int, Some("3"), ClusterWide, reason::THREADS).valid(AtLeast(1)),
    row("num.recovery.threads.per.data.dir", Int, Some("2"), ClusterWide, reason::THREADS).valid(AtLeast(1)),
    row(
        "remote.log.index.file.cache.total.size.bytes",
        Long,
        Some("1073741824"),
        ClusterWide,
        reason::TIERED,
    )
    .valid(AtLeast(1)),
    row("remote.log.index.file.cache.ttl.ms", Long, Some("900000"), ReadOnly, reason::TIERED)
        .valid(AtLeast(-1)),
    row("remote.log.manager.copier.thread.pool.size", Int, Some("10"), ClusterWide, reason::TIERED)
        .valid(AtLeast(1)),
    row("remote.log.manager.expiration.thread.pool.size", Int, Some("10"), ClusterWide, reason::TIERED)
        .valid(AtLeast(1)),
    row("remote.log.manager.follower.thread.pool.size", Int, Some("2"), ClusterWide, reason::TIERED)
        .valid(AtLeast(1)),
    row("remote.log.manager.task.retry.backoff.max.ms", Long, Some("30000"), ReadOnly, reason::TIERED)
        .valid(AtLeast(1)),
    row("remote.log.manager.task.retry.backoff.ms", Long, Some("500"), ReadOnly, reason::TIERED)
        .valid(AtLeast(1)),
    row("remote.log.manager.task.retry.jitter", Double, Some("0.2"), ReadOnly, reason::TIERED)
        .valid(Checked(check_jitter, "[0,...,0.5]")),
    row("remote.log.manager.thread.pool.size", Int, Some("2"), ReadOnly, reason::TIERED).valid(AtLeast(1)),
    row("remote.log.metadata.custom.metadata.max.bytes", Int, Some("128"), ReadOnly, reason::TIERED)
        .valid(AtLeast(0)),
    row("remote.log.metadata.manager.class.path", String, None, ReadOnly, reason::TIERED),
    row("remote.log.metadata.manager.listener.name", String, None, ReadOnly, reason::TIERED),
    row("remote.log.reader.max.pending.tasks", Int, Some("100"), ReadOnly, reason::TIERED).valid(AtLeast(1)),
    row("remote.log.reader.threads", Int, Some("10"), ClusterWide, reason::TIERED).valid(AtLeast(1)),
    row("remote.log.storage.manager.class.path", String, None, ReadOnly, reason::TIERED),
    row("transaction.state.log.load.buffer.size", Int, Some("5242880"), ReadOnly, reason::COORDINATOR)
        .valid(AtLeast(1)),
    row("transaction.two.phase.commit.enable", Boolean, Some("false"), ReadOnly, reason::UNSTABLE),
    row("unstable.api.versions.enable", Boolean, Some("false"), ReadOnly, reason::UNSTABLE),
    row("unstable.feature.versions.enable", Boolean, Some("false"), ReadOnly, reason::UNSTABLE),
    row("ssl.protocol", String, Some("TLSv1.3"), PerBroker, reason::TLS),
    row("ssl.provider", String, None, PerBroker, reason::TLS),
    row("ssl.secure.random.implementation", String, None, PerBroker, reason::TLS),
    row("ssl.keymanager.algorithm", String, Some("SunX509"), PerBroker, reason::TLS),
    row("ssl.trustmanager.algorithm", String, Some("PKIX"), PerBroker, reason::TLS),
    row("security.providers", String, None, ReadOnly, reason::TLS),
    row("sasl.kerberos.kinit.cmd", String, Some("/usr/bin/kinit"), PerBroker, reason::KERBEROS),
    row("sasl.kerberos.min.time.before.relogin", Long, Some("60000"), PerBroker, reason::KERBEROS),
    row("sasl.kerberos.ticket.renew.jitter", Double, Some("0.05"), PerBroker, reason::KERBEROS),
    row("sasl.kerberos.ticket.renew.window.factor", Double, Some("0.8"), PerBroker, reason::KERBEROS),
];

/// Broker keys that Kafka accepts only at run time (`QuotaConfig.brokerQuotaConfigs`): tools set them during a
/// reassignment.
static DYNAMIC_ONLY: &[ConfigKey] = &[
    ConfigKey { idle: None, ..row("leader.replication.throttled.rate", Long, None, ClusterWide, "") }
        .valid(AtLeast(0)),
    ConfigKey { idle: None, ..row("follower.replication.throttled.rate", Long, None, ClusterWide, "") }
        .valid(AtLeast(0)),
    row("replica.alter.log.dirs.io.max.bytes.per.second", Long, None, ClusterWide, reason::DIRECTORIES)
        .valid(AtLeast(0)),
];

/// Keys that restrict access. It is better not to start than to ignore them and grant access.
static REFUSED: &[ConfigKey] = &[
    row(
        "principal.builder.class",
        Class,
        Some("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"),
        PerBroker,
        reason::SECURITY,
    ),
    row("sasl.client.callback.handler.class", Class, None, ReadOnly, reason::SECURITY),
    row("sasl.login.class", Class, None, ReadOnly, reason::SECURITY),
    row("ssl.engine.factory.class", Class, None, PerBroker, reason::SECURITY),
    row("alter.config.policy.class.name", Class, None, ReadOnly, reason::POLICY),
    row("create.topic.policy.class.name", Class, None, ReadOnly, reason::POLICY),
];
