import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.function.Function;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.clients.admin.DescribeTopicsOptions;
import org.apache.kafka.clients.admin.GroupListing;
import org.apache.kafka.clients.admin.ListGroupsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StoreQueryParameters;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.InvalidStateStoreException;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.state.QueryableStoreTypes;
import org.apache.kafka.streams.state.ReadOnlyKeyValueStore;

/**
 * Makes the calls that ksqlDB makes of a broker, in its order: {@code KsqlCalls BOOTSTRAP FILE}.
 *
 * <p>The file gets a line for each answer or exception. {@code ksql-calls.txt} has those of Apache Kafka 4.4.0.
 */
public final class KsqlCalls {
    private static final String COMMANDS = "_confluent-ksql-default__command_topic";
    private static final String QUERY = "_confluent-ksql-default_query_CTAS_TOTALS_3";
    private static final TopicPartition COMMAND_LOG = new TopicPartition(COMMANDS, 0);
    private static final TopicPartition FIRST_ORDERS = new TopicPartition("orders", 0);
    private static final Duration PATIENCE = Duration.ofSeconds(120);

    private final String bootstrap;
    private final Admin admin;
    private final List<String> answers = new ArrayList<>();

    private KsqlCalls(String bootstrap) {
        this.bootstrap = bootstrap;
        this.admin = Admin.create(settings(Map.of()));
    }

    public static void main(String[] arguments) throws Exception {
        KsqlCalls calls = new KsqlCalls(arguments[0]);
        calls.start();
        calls.statements();
        calls.sources();
        calls.persistentQuery();
        calls.cleanUp();
        calls.admin.close();
        Files.write(Path.of(arguments[1]), calls.answers);
    }

    /** A server inspects the cluster and creates its command topic. */
    private void start() throws Exception {
        note("cluster has an id", () -> !admin.describeCluster().clusterId().get().isEmpty());
        String node = admin.describeCluster().nodes().get().iterator().next().idString();
        for (String key : List.of("authorizer.class.name", "default.replication.factor")) {
            note(key, () -> "'" + config(ConfigResource.Type.BROKER, node).get(key).value() + "'");
        }
        var withOperations = new DescribeClusterOptions().includeAuthorizedOperations(true);
        note("operations on the cluster", () -> new TreeSet<>(admin.describeCluster(withOperations).authorizedOperations().get()));
        note("command topic before", () -> describe(COMMANDS));
        var config = Map.of(
            "retention.ms", "-1", "cleanup.policy", "delete", "unclean.leader.election.enable", "false", "min.insync.replicas", "1");
        note("create it", () -> create(COMMANDS, 1, config));
        note("a second server creates it", () -> create(COMMANDS, 1, Map.of()));
        note("command topic", () -> describe(COMMANDS));
        note("its settings", () -> overrides(COMMANDS));
        var topic = new ConfigResource(ConfigResource.Type.TOPIC, COMMANDS);
        var change = new AlterConfigOp(new ConfigEntry("retention.ms", "-1"), AlterConfigOp.OpType.SET);
        note("set them again", () -> admin.incrementalAlterConfigs(Map.of(topic, List.of(change))).all().get());
    }

    /** Each statement has a new producer with the same transactional id, which is the lock among servers. */
    private void statements() throws Exception {
        try (var reader = consumer(Map.of("isolation.level", "read_committed", "auto.offset.reset", "none"))) {
            reader.assign(List.of(COMMAND_LOG));
            reader.seekToBeginning(List.of(COMMAND_LOG));
            note("restore nothing", () -> catchUp(reader));
            for (String statement : List.of("a", "b", "c")) {
                note("statement " + statement + " first sees", () -> execute(reader, statement));
            }
            note("invalid statement", () -> {
                try (var producer = begin()) {
                    List<String> seen = catchUp(reader);
                    producer.abortTransaction();
                    return seen;
                }
            });
            try (var loser = begin()) {
                loser.send(new ProducerRecord<>(COMMANDS, 0, "id", "lost")).get();
                note("another server takes over", () -> execute(reader, "d"));
                note("the first one commits", () -> {
                    loser.commitTransaction();
                    return "done";
                });
            }
            begin().close();
            reader.seekToBeginning(List.of(COMMAND_LOG));
            note("restore", () -> catchUp(reader));
        }
    }

    /** CREATE STREAM and CREATE TABLE, and the offsets at which pull and push queries start. */
    private void sources() throws Exception {
        note("dry run", () -> validate(new NewTopic("orders", 2, (short) 1).configs(Map.of("retention.ms", "604800000"))));
        note("after the dry run", () -> describe("orders"));
        note("too many replicas", () -> validate(new NewTopic("orders", 2, (short) 9)));
        create("orders", 2, Map.of("cleanup.policy", "delete"));
        create("customers", 2, Map.of("cleanup.policy", "compact"));
        create("WINDOWS", 2, Map.of("cleanup.policy", "compact,delete", "retention.ms", "86400000"));
        note("windowed sink", () -> overrides("WINDOWS"));
        note("retention of a source", () -> config(ConfigResource.Type.TOPIC, "orders").get("retention.ms").value());
        long now = System.currentTimeMillis();
        try (var producer = producer(Map.of())) {
            for (int customer = 0; customer < 4; customer++) {
                producer.send(new ProducerRecord<>("customers", "c" + customer, "land" + customer % 2));
            }
            for (int order = 0; order < 100; order++) {
                producer.send(new ProducerRecord<>("orders", null, now + order, "o" + order, "c" + order % 4));
            }
        }
        for (OffsetSpec spec : List.of(OffsetSpec.earliest(), OffsetSpec.latest())) {
            note(spec.getClass().getSimpleName(), () -> offset(spec));
        }
        try (var consumer = consumer(Map.of())) {
            note("offset by time", () -> consumer.offsetsForTimes(Map.of(FIRST_ORDERS, now + 50)).get(FIRST_ORDERS).offset());
            note("offset after the last time", () -> consumer.offsetsForTimes(Map.of(FIRST_ORDERS, now + 5000)).get(FIRST_ORDERS));
        }
    }

    /** A query with a foreign-key join and a window, and DESCRIBE EXTENDED while it runs. */
    private void persistentQuery() throws Exception {
        try (KafkaStreams query = query()) {
            query.start();
            note("pull query has 50 and 50", () -> until(() -> {
                ReadOnlyKeyValueStore<String, Long> store =
                    query.store(StoreQueryParameters.fromNameAndType("totals", QueryableStoreTypes.keyValueStore()));
                return Objects.equals(store.get("land0"), 50L) && Objects.equals(store.get("land1"), 50L);
            }));
            note("groups", () ->
                admin.listGroups(ListGroupsOptions.forConsumerGroups()).all().get().stream().map(GroupListing::groupId).toList());
            note("four members", () ->
                until(() -> admin.describeConsumerGroups(List.of(QUERY)).all().get().get(QUERY).members().size() == 4));
            long end = offset(OffsetSpec.latest());
            until(() -> committed(QUERY).getOrDefault(FIRST_ORDERS, new OffsetAndMetadata(0)).offset() == end);
            note("committed", () -> committed(QUERY).get(FIRST_ORDERS).offset());
            note("offsets of an unknown group", () -> committed("none"));
            for (String topic : internalTopics()) {
                note(topic.substring(QUERY.length()), () -> overrides(topic));
            }
            note("delete the running group", this::deleteGroup);
        }
    }

    /** TERMINATE and DROP. The group is not empty until the sessions of its members have expired. */
    private void cleanUp() throws Exception {
        note("delete its topics", () -> admin.deleteTopics(internalTopics()).all().get());
        note("delete the group", () -> until(() -> deleteGroup() == null));
        note("delete it again", this::deleteGroup);
        note("delete an unknown topic", () -> admin.deleteTopics(List.of("none")).all().get());
        note("topics left", this::internalTopics);
    }

    private KafkaStreams query() {
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> orders = builder.stream("orders");
        KTable<String, String> customers = builder.table("customers");
        orders.toTable()
            .join(customers, Function.<String>identity(), (order, country) -> country)
            .groupBy((order, country) -> KeyValue.pair(country, order))
            .count(Materialized.as("totals"));
        orders.groupBy((order, customer) -> customer)
            .windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofHours(1)))
            .count()
            .toStream((window, count) -> window.key())
            .mapValues(count -> Long.toString(count))
            .to("WINDOWS");
        Properties properties = new Properties();
        properties.putAll(settings(Map.of(
            "application.id", QUERY,
            "topology.optimization", "all",
            "num.stream.threads", 4,
            "commit.interval.ms", 2000,
            "application.server", "localhost:1",
            "state.dir", "state",
            "default.key.serde", Serdes.StringSerde.class,
            "default.value.serde", Serdes.StringSerde.class,
            "session.timeout.ms", 6000,
            "heartbeat.interval.ms", 1000)));
        return new KafkaStreams(builder.build(properties), properties);
    }

    /** Keeps the result of a call, or the class of its root cause. */
    private void note(String what, Callable<Object> call) {
        Object answer;
        try {
            answer = call.call();
        } catch (Exception exception) {
            Throwable cause = exception;
            while (cause.getCause() != null) {
                cause = cause.getCause();
            }
            answer = cause.getClass().getSimpleName();
        }
        answers.add(what + ": " + answer);
        System.out.println(what + ": " + answer);
    }

    /** Polls until the condition holds. A refused call, or a store that is not ready, counts as false. */
    private static boolean until(Callable<Boolean> condition) throws Exception {
        Exception last = null;
        for (long began = System.nanoTime(); System.nanoTime() - began < PATIENCE.toNanos(); Thread.sleep(50)) {
            try {
                if (condition.call()) {
                    return true;
                }
            } catch (ExecutionException | InvalidStateStoreException exception) {
                last = exception;
            }
        }
        throw new IllegalStateException("the condition does not hold after " + PATIENCE, last);
    }

    private Map<String, Object> settings(Map<String, Object> more) {
        Map<String, Object> all = new HashMap<>(more);
        all.put("bootstrap.servers", bootstrap);
        return all;
    }

    private KafkaProducer<String, String> producer(Map<String, Object> more) {
        return new KafkaProducer<>(settings(more), new StringSerializer(), new StringSerializer());
    }

    private KafkaConsumer<String, String> consumer(Map<String, Object> more) {
        return new KafkaConsumer<>(settings(more), new StringDeserializer(), new StringDeserializer());
    }

    private KafkaProducer<String, String> begin() {
        var producer = producer(Map.of("transactional.id", "default_", "acks", "all"));
        producer.initTransactions();
        producer.beginTransaction();
        return producer;
    }

    /** Appends a statement to the command topic, and returns the earlier ones that the reader had not seen. */
    private List<String> execute(KafkaConsumer<String, String> reader, String statement) throws Exception {
        try (var producer = begin()) {
            List<String> seen = catchUp(reader);
            producer.send(new ProducerRecord<>(COMMANDS, 0, "id", statement)).get();
            producer.commitTransaction();
            return seen;
        }
    }

    /** Reads to the end of the command topic, past its transaction markers. */
    private List<String> catchUp(KafkaConsumer<String, String> reader) throws Exception {
        long end;
        try (var other = consumer(Map.of("isolation.level", "read_committed"))) {
            end = other.endOffsets(List.of(COMMAND_LOG)).get(COMMAND_LOG);
        }
        List<String> read = new ArrayList<>();
        until(() -> {
            reader.poll(Duration.ofMillis(50)).forEach(command -> read.add(command.offset() + "=" + command.value()));
            return reader.position(COMMAND_LOG) >= end;
        });
        return read;
    }

    private String create(String topic, int partitions, Map<String, String> config) throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 1).configs(config))).all().get();
        // A broker learns of the topic after the controller has answered.
        until(() -> admin.listTopics().names().get().contains(topic));
        return "done";
    }

    private String validate(NewTopic topic) throws Exception {
        admin.createTopics(List.of(topic), new CreateTopicsOptions().validateOnly(true)).all().get();
        return "done";
    }

    private String describe(String topic) throws Exception {
        var withOperations = new DescribeTopicsOptions().includeAuthorizedOperations(true);
        var found = admin.describeTopics(List.of(topic), withOperations).allTopicNames().get().get(topic);
        return found.partitions().size() + " partitions, internal " + found.isInternal() + ", " + new TreeSet<>(found.authorizedOperations());
    }

    private Config config(ConfigResource.Type type, String name) throws Exception {
        var resource = new ConfigResource(type, name);
        return admin.describeConfigs(List.of(resource)).all().get().get(resource);
    }

    private Map<String, String> overrides(String topic) throws Exception {
        Map<String, String> overrides = new TreeMap<>();
        for (ConfigEntry entry : config(ConfigResource.Type.TOPIC, topic).entries()) {
            if (entry.source() == ConfigEntry.ConfigSource.DYNAMIC_TOPIC_CONFIG) {
                overrides.put(entry.name(), entry.value());
            }
        }
        return overrides;
    }

    private long offset(OffsetSpec spec) throws Exception {
        return admin.listOffsets(Map.of(FIRST_ORDERS, spec)).all().get().get(FIRST_ORDERS).offset();
    }

    private Map<TopicPartition, OffsetAndMetadata> committed(String group) throws Exception {
        return admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get();
    }

    private Void deleteGroup() throws Exception {
        return admin.deleteConsumerGroups(List.of(QUERY)).all().get();
    }

    private List<String> internalTopics() throws Exception {
        return admin.listTopics().names().get().stream().filter(name -> name.startsWith(QUERY)).sorted().toList();
    }
}
