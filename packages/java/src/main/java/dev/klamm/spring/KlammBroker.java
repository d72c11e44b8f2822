package dev.klamm.spring;

import dev.klamm.Klamm;
import java.io.IOException;
import java.io.StringReader;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.springframework.core.io.Resource;
import org.springframework.core.io.support.PathMatchingResourcePatternResolver;
import org.springframework.core.io.support.PropertiesLoaderUtils;
import org.springframework.kafka.test.EmbeddedKafkaBroker;

/** One or several brokers behind the interface that tests with spring-kafka-test use. Their ids start at 0. */
public class KlammBroker implements EmbeddedKafkaBroker {
    private static final Duration ASSIGNMENT_TIMEOUT = Duration.ofMinutes(1);

    private final int count;
    private final int partitions;
    private final Set<String> topics;
    private final Map<String, Object> config = new LinkedHashMap<>();
    private final Map<String, String> published = new HashMap<>();
    private final List<Klamm> brokers = new CopyOnWriteArrayList<>();
    private int[] ports = {};
    private int adminTimeoutSeconds = DEFAULT_ADMIN_TIMEOUT;
    private String brokerListProperty = "spring.kafka.bootstrap-servers";

    /** Describes brokers that {@link #afterPropertiesSet} starts, and topics that it creates. */
    public KlammBroker(int count, int partitions, String... topics) {
        this.count = count;
        this.partitions = partitions;
        this.topics = new HashSet<>(topics == null ? List.of() : Arrays.asList(topics));
    }

    static KlammBroker start(EmbeddedKafka settings, Function<String, String> placeholders) {
        String[] topics = Arrays.stream(settings.topics()).map(placeholders).toArray(String[]::new);
        KlammBroker broker = new KlammBroker(settings.count(), settings.partitions(), topics);
        try {
            if (!settings.brokerPropertiesLocation().isBlank()) {
                Resource resource = new PathMatchingResourcePatternResolver()
                    .getResource(placeholders.apply(settings.brokerPropertiesLocation()));
                broker.configure(PropertiesLoaderUtils.loadProperties(resource), placeholders);
            }
            Properties properties = new Properties();
            for (String property : settings.brokerProperties()) {
                properties.load(new StringReader(placeholders.apply(property)));
            }
            broker.configure(properties, Function.identity());
        } catch (IOException error) {
            throw new UncheckedIOException("cannot read the broker properties of @EmbeddedKafka", error);
        }
        warnOfZooKeeper(settings.zookeeperPort());
        broker.kafkaPorts(settings.ports()).adminTimeout(settings.adminTimeout());
        if (!settings.bootstrapServersProperty().isBlank()) {
            broker.brokerListProperty(settings.bootstrapServersProperty());
        }
        broker.afterPropertiesSet();
        return broker;
    }

    private void configure(Properties properties, Function<String, String> placeholders) {
        properties.stringPropertyNames().forEach(key -> config.put(key, placeholders.apply(properties.getProperty(key))));
    }

    @Override
    public synchronized void afterPropertiesSet() {
        if (isStarted()) {
            return;
        }
        if (ports.length > count) {
            throw new IllegalArgumentException("there are more ports than brokers: " + Arrays.toString(ports) + " for " + count);
        }
        try {
            startAll();
            if (!topics.isEmpty()) {
                addTopics(topics.toArray(String[]::new));
            }
        } catch (RuntimeException error) {
            destroy();
            throw error;
        }
        System.err.println("klamm: the embedded broker is klamm, at " + getBrokersAsString());
        published.put(SPRING_EMBEDDED_KAFKA_BROKERS, getBrokersAsString());
        published.put(Klamm.SCHEMA_REGISTRY_URL, getSchemaRegistryUrl());
        String property = brokerListProperty == null ? System.getProperty(BROKER_LIST_PROPERTY) : brokerListProperty;
        if (property != null) {
            published.put(property, getBrokersAsString());
        }
        published.forEach(System::setProperty);
    }

    private void startAll() {
        if (count > 1 && Arrays.stream(ports).allMatch(port -> port == 0) && mayUseFreePorts() && useFreePorts()) {
            System.err.println("klamm warning: " + count + " brokers cannot share the port of listeners, so they get free ports: set ports");
        }
        try {
            for (int index = 0; index < count; index++) {
                brokers.add(builder(index).start());
            }
        } catch (IllegalStateException error) {
            String message = String.valueOf(error.getMessage());
            if (message.contains("contradicts listeners") && ports.length > 0 && config.containsKey("listeners")) {
                System.err.println("klamm warning: the ports " + Arrays.toString(ports) + " contradict listeners, so only "
                    + (prefersListeners() ? "listeners" : "the ports") + " apply");
                if (prefersListeners()) {
                    ports = new int[0];
                } else {
                    config.keySet().removeAll(List.of("listeners", "advertised.listeners"));
                }
            } else if (message.contains("already in use") && mayUseFreePorts() && useFreePorts()) {
                System.err.println("klamm warning: a fixed port is in use, by another process or another embedded broker, so this one gets "
                    + "a free port: take the address from ${" + SPRING_EMBEDDED_KAFKA_BROKERS + "}, or use @DirtiesContext");
            } else {
                throw error;
            }
            brokers.forEach(Klamm::close);
            brokers.clear();
            startAll();
        }
    }

    /** Returns true if {@code listeners} take precedence over ports that contradict them. */
    protected boolean prefersListeners() {
        return false;
    }

    /** Returns true if a fixed port that is in use is no error. Spring caches contexts, so a suite may name it for several brokers. */
    protected boolean mayUseFreePorts() {
        return config.containsKey("listeners");
    }

    /** Returns the keys that hold unless the test sets them. */
    protected Map<String, Object> defaults() {
        int replicas = Math.min(3, count);
        return new LinkedHashMap<>(Map.of("num.partitions", partitions, "group.initial.rebalance.delay.ms", 0, "default.replication.factor", 1,
            "offsets.topic.replication.factor", replicas, "transaction.state.log.replication.factor", replicas));
    }

    /** Returns the settings of a broker, whose id is its index unless the configuration has one. */
    protected Klamm.Builder builder(int index) {
        Map<String, Object> own = defaults();
        own.putAll(config);
        if (!own.containsKey("node.id") && !own.containsKey("broker.id")) {
            own.put("node.id", index);
        } else if (count > 1) {
            throw new IllegalArgumentException(count + " brokers cannot have the same id: remove node.id and broker.id");
        }
        ListenerDefaults.apply(own, port(index));
        Klamm.Builder builder = Klamm.with().config(own).port(port(index));
        SecurityProperties.of(ListenerDefaults.protocols(own)).forEach(builder::systemProperty);
        return index == 0 ? builder : builder.join(brokers.get(0));
    }

    /** Returns the port that a broker has had since its first start, or else the one that it is to get. */
    protected final int port(int index) {
        if (index < brokers.size()) {
            String address = brokers.get(index).bootstrapServers();
            return Integer.parseInt(address.substring(address.lastIndexOf(':') + 1));
        }
        return index < ports.length ? ports[index] : 0;
    }

    /** Replaces the fixed ports with free ones. Returns false if there were none. */
    private boolean useFreePorts() {
        Object before = config.get("listeners");
        boolean hadPorts = Arrays.stream(ports).anyMatch(port -> port != 0);
        ports = new int[0];
        config.computeIfPresent("listeners", (key, listeners) -> listeners.toString().replaceAll(":\\d+\\s*(,|$)", ":0$1"));
        hadPorts |= before != null && !before.toString().equals(config.get("listeners"));
        if (hadPorts) {
            config.remove("advertised.listeners");
        }
        return hadPorts;
    }

    /** Returns the number of brokers. */
    protected final int count() {
        return count;
    }

    /** Returns true between {@link #afterPropertiesSet} and {@link #destroy}. */
    protected final boolean isStarted() {
        return !brokers.isEmpty();
    }

    /** Stops a broker in a controlled way, so that the others take over its partitions at once. */
    protected final synchronized void stopBroker(int index) {
        brokers.get(index).shutDown();
    }

    /** Starts a broker again at its port, unless it is running. It has its data only if {@link #builder} sets a directory. */
    protected final synchronized void startBroker(int index) {
        if (!brokers.get(index).isRunning()) {
            brokers.set(index, builder(index).start());
        }
    }

    /** Removes the system properties with the addresses, unless a later broker has set them to its own. */
    protected final void clearSystemProperties() {
        published.forEach(System.getProperties()::remove);
    }

    /** Warns that nothing listens on this port, unless it is 0. */
    protected static void warnOfZooKeeper(int port) {
        if (port != 0) {
            System.err.println("klamm warning: nothing listens on the ZooKeeper port " + port + ", as klamm stores its own metadata");
        }
    }

    @Override
    public synchronized void destroy() {
        brokers.forEach(Klamm::close);
        brokers.clear();
    }

    @Override
    public EmbeddedKafkaBroker kafkaPorts(int... ports) {
        this.ports = ports.clone();
        return this;
    }

    @Override
    public EmbeddedKafkaBroker brokerProperties(Map<String, String> properties) {
        config.putAll(properties);
        return this;
    }

    /** Sets one key of the brokers' configuration. */
    public EmbeddedKafkaBroker brokerProperty(String property, Object value) {
        config.put(property, value);
        return this;
    }

    @Override
    public EmbeddedKafkaBroker brokerListProperty(String brokerListProperty) {
        this.brokerListProperty = brokerListProperty;
        return this;
    }

    @Override
    public EmbeddedKafkaBroker adminTimeout(int adminTimeout) {
        adminTimeoutSeconds = adminTimeout;
        return this;
    }

    @Override
    public String getBrokersAsString() {
        if (brokers.isEmpty()) {
            throw new IllegalStateException(BROKER_NEEDED);
        }
        return brokers.stream().map(Klamm::bootstrapServers).collect(Collectors.joining(","));
    }

    /** Returns the URL of the first broker's schema registry, which starts when its first client connects. */
    public String getSchemaRegistryUrl() {
        if (brokers.isEmpty()) {
            throw new IllegalStateException(BROKER_NEEDED);
        }
        return brokers.get(0).schemaRegistryUrl();
    }

    @Override
    public Set<String> getTopics() {
        return new HashSet<>(topics);
    }

    @Override
    public int getPartitionsPerTopic() {
        return partitions;
    }

    @Override
    public void addTopics(String... topicsToAdd) {
        check(create(withDefaults(topicsToAdd)));
    }

    @Override
    public void addTopics(NewTopic... topicsToAdd) {
        check(addTopicsWithResults(topicsToAdd));
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(String... topicsToAdd) {
        return create(withDefaults(topicsToAdd));
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(NewTopic... topicsToAdd) {
        return create(topicsToAdd);
    }

    /** Calls back with an admin client, and closes it afterwards. */
    public void doWithAdmin(java.util.function.Consumer<AdminClient> callback) {
        doWithAdminFunction(admin -> {
            callback.accept(admin);
            return null;
        });
    }

    /** Calls back with an admin client, closes it, and returns the result. */
    public <T> T doWithAdminFunction(Function<AdminClient, T> callback) {
        try (AdminClient admin = AdminClient.create(Map.of("bootstrap.servers", getBrokersAsString()))) {
            return callback.apply(admin);
        }
    }

    private Map<String, Exception> create(NewTopic... topicsToAdd) {
        Map<String, Exception> results = new HashMap<>();
        doWithAdmin(admin -> admin.createTopics(Arrays.asList(topicsToAdd)).values()
            .forEach((topic, created) -> results.put(topic, errorOf(created))));
        topics.addAll(results.keySet());
        return results;
    }

    private static void check(Map<String, Exception> results) {
        results.forEach((topic, error) -> {
            if (error != null) {
                throw new KafkaException("cannot create the topic " + topic + ": " + error, error);
            }
        });
    }

    private NewTopic[] withDefaults(String... names) {
        return Stream.of(names).distinct().map(name -> new NewTopic(name, partitions, (short) count)).toArray(NewTopic[]::new);
    }

    private Exception errorOf(KafkaFuture<?> result) {
        try {
            result.get(adminTimeoutSeconds, TimeUnit.SECONDS);
            return null;
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
            return interrupted;
        } catch (ExecutionException | TimeoutException error) {
            return error;
        }
    }

    @Override
    public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer) {
        consumeFromAllEmbeddedTopics(consumer, false);
    }

    @Override
    public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd) {
        consumeFromEmbeddedTopics(consumer, seekToEnd, topics.toArray(String[]::new));
    }

    @Override
    public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, String topic) {
        consumeFromEmbeddedTopics(consumer, false, topic);
    }

    @Override
    public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, boolean seekToEnd, String topic) {
        consumeFromEmbeddedTopics(consumer, seekToEnd, topic);
    }

    @Override
    public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, String... topicsToConsume) {
        consumeFromEmbeddedTopics(consumer, false, topicsToConsume);
    }

    /** Subscribes, waits for the assignment, and moves to the beginning or the end of each partition. */
    @Override
    public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd, String... topicsToConsume) {
        List<String> names = Arrays.asList(topicsToConsume);
        if (!topics.containsAll(names)) {
            throw new IllegalStateException("not all of the topics " + names + " were created by this broker: " + topics);
        }
        boolean[] assigned = {false};
        consumer.subscribe(names, new ConsumerRebalanceListener() {
            @Override
            public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
            }

            @Override
            public void onPartitionsAssigned(Collection<TopicPartition> added) {
                assigned[0] = true;
            }
        });
        long deadline = System.nanoTime() + ASSIGNMENT_TIMEOUT.toNanos();
        while (!assigned[0]) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException("no partitions of " + names + " were assigned within " + ASSIGNMENT_TIMEOUT);
            }
            consumer.poll(Duration.ofMillis(100));
        }
        if (seekToEnd) {
            consumer.seekToEnd(consumer.assignment());
            // A seek to the end takes effect when the position is needed.
            consumer.assignment().forEach(consumer::position);
        } else {
            consumer.seekToBeginning(consumer.assignment());
        }
    }
}
