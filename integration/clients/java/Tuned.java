import java.time.Duration;
import java.util.*;
import java.util.function.Function;
import java.util.zip.CRC32;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/** Workloads with the settings of tuning guides. Each prints "result NAME RECORDS CHECKSUM REQUESTS". */
public class Tuned {
    static final String BACKLOG = "java-backlog", WIDE = "java-wide.v1";
    static final int BACKLOG_RECORDS = 10_000, WIDE_RECORDS = 12_000;
    /** A fetch that waits although there are enough records outlasts the deadline. */
    static final String NEVER = "fetch.max.wait.ms=200000 request.timeout.ms=210000";
    static final long DEADLINE = System.nanoTime() + Duration.ofSeconds(150).toNanos();
    static String bootstrap;

    public static void main(String[] args) throws Exception {
        bootstrap = args[0];
        try (Admin admin = Admin.create(config(""))) {
            admin.createTopics(List.of(new NewTopic(BACKLOG, 1, (short) 1), new NewTopic(WIDE, 12, (short) 1))).all().get();
            produce("small-batches", BACKLOG, 1, BACKLOG_RECORDS, "batch.size=16384 acks=1 enable.idempotence=false");
            produce("large-batches", WIDE, 12, WIDE_RECORDS, "batch.size=200000 compression.type=lz4 buffer.memory=67108864");
            consume("min-bytes", BACKLOG, 7_000, "fetch.min.bytes=1048576 " + NEVER);
            consume("large-fetches", WIDE, WIDE_RECORDS, "fetch.max.bytes=104857600 max.partition.fetch.bytes=4194304"
                + " max.poll.records=2000 isolation.level=read_committed group.instance.id=one session.timeout.ms=60000"
                + " partition.assignment.strategy=" + CooperativeStickyAssignor.class.getName());
            consume("fetches-below-batch-size", WIDE, WIDE_RECORDS, "fetch.max.bytes=262144 max.partition.fetch.bytes=65536");
            consume("pattern", "java-wide[\\w-.]{1,240}", WIDE_RECORDS,
                "group.protocol=consumer group.remote.assignor=range fetch.min.bytes=100000");

            var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
            admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, "java-share"), List.of(earliest))).all().get();
            share("share-min-bytes", 0, "fetch.min.bytes=1048576 fetch.max.bytes=1048576 max.poll.records=200 " + NEVER);
            while (!admin.describeShareGroups(List.of("java-share")).all().get().get("java-share").members().isEmpty()) checkDeadline("leave");
            admin.alterShareGroupOffsets("java-share", Map.of(new TopicPartition(BACKLOG, 0), 100L)).all().get();
            share("share-after-reset", 100, "share.acknowledgement.mode=explicit share.acquire.mode=record_limit max.poll.records=100");
        }
    }

    static Map<String, Object> config(String settings) {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", bootstrap));
        for (String pair : settings.split(" ")) if (!pair.isEmpty()) config.put(pair.split("=")[0], pair.split("=")[1]);
        return config;
    }

    static void produce(String name, String topic, int partitions, int count, String settings) throws Exception {
        var bytes = new ByteArraySerializer();
        try (var producer = new KafkaProducer<>(config("linger.ms=1000 " + settings), bytes, bytes)) {
            // A first record for each partition waits until the broker leads it, so that no retry changes the order.
            var random = new Random(1);
            var sent = new ArrayList<java.util.concurrent.Future<RecordMetadata>>();
            for (int number = 0; number < count; number++) {
                byte[] value = new byte[1000];
                random.nextBytes(value);
                sent.add(producer.send(new ProducerRecord<>(topic, number % partitions, null, value)));
                if (number == partitions - 1) producer.flush();
            }
            producer.flush();
            long checksum = 0;
            for (int number = 0; number < count; number++) checksum += number * sent.get(number).get().offset();
            print(name, count, checksum, metric(producer.metrics(), "producer-metrics", "request-total"));
        }
    }

    static void consume(String name, String topic, int count, String settings) {
        var bytes = new ByteArrayDeserializer();
        var consumer = new KafkaConsumer<>(
            config("group.id=java-" + name + " auto.offset.reset=earliest enable.auto.commit=false " + settings), bytes, bytes);
        if (name.equals("pattern")) consumer.subscribe(new SubscriptionPattern(topic));
        else consumer.subscribe(List.of(topic));
        long checksum = read(name, count, consumer::poll);
        print(name, count, checksum, metric(consumer.metrics(), "consumer-fetch-manager-metrics", "fetch-total"));
        consumer.close(CloseOptions.timeout(Duration.ZERO));
    }

    static void share(String name, long firstOffset, String settings) {
        var bytes = new ByteArrayDeserializer();
        try (var consumer = new KafkaShareConsumer<>(config("group.id=java-share " + settings), bytes, bytes)) {
            consumer.subscribe(List.of(BACKLOG));
            long[] next = {firstOffset};
            long checksum = read(name, 3_000, timeout -> {
                var records = consumer.poll(timeout);
                for (var record : records) {
                    if (record.offset() != next[0]++) throw new AssertionError(name + ": unexpected offset " + record.offset());
                    if (settings.contains("explicit")) consumer.acknowledge(record);
                }
                return records;
            });
            consumer.commitSync();
            print(name, 3_000, checksum, metric(consumer.metrics(), "consumer-share-fetch-manager-metrics", "fetch-total"));
        }
    }

    /** Returns a checksum of the first records that does not depend on the order of partitions. */
    static long read(String name, int count, Function<Duration, ConsumerRecords<byte[], byte[]>> poll) {
        long checksum = 0;
        while (count > 0) {
            checkDeadline(name + ", " + count + " records left");
            for (var record : poll.apply(Duration.ofMillis(200))) {
                if (count-- <= 0) break;
                var crc = new CRC32();
                crc.update((record.partition() + "@" + record.offset()).getBytes());
                crc.update(record.value());
                checksum += crc.getValue();
            }
        }
        return checksum;
    }

    static void checkDeadline(String what) {
        if (System.nanoTime() - DEADLINE < 0) return;
        System.err.println("timed out: " + what);
        Runtime.getRuntime().halt(1);
    }

    static long metric(Map<MetricName, ? extends Metric> metrics, String group, String name) {
        var found = metrics.values().stream().filter(it -> it.metricName().group().equals(group) && it.metricName().name().equals(name));
        return ((Number) found.findFirst().orElseThrow().metricValue()).longValue();
    }

    static void print(String name, int records, long checksum, long requests) {
        System.out.println("result " + name + " " + records + " " + checksum + " " + requests);
    }
}
