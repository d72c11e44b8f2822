package dev.klamm.takeover;

import dev.klamm.Klamm;
import java.util.Arrays;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.core.BrokerAddress;

/** The implementation of {@code EmbeddedKafkaZKBroker}. No ZooKeeper runs, and brokers always stop in a controlled way. */
public class ZooKeeperBroker extends SpringBroker {
    private static final int DEFAULT_PARTITIONS = 2;

    /** Holds the data, which must outlive a broker's process for {@link #restart}. */
    private TemporaryDirectory data;

    /** Describes brokers without topics. */
    public ZooKeeperBroker(int count) {
        this(count, false);
    }

    /** Describes brokers, and topics with two partitions. */
    public ZooKeeperBroker(int count, boolean controlledShutdown, String... topics) {
        this(count, controlledShutdown, DEFAULT_PARTITIONS, topics);
    }

    /** Describes brokers, and topics with this number of partitions. */
    public ZooKeeperBroker(int count, boolean controlledShutdown, int partitions, String... topics) {
        super(count, partitions, topics);
    }

    @Override
    protected Map<String, Object> defaults() {
        Map<String, Object> defaults = super.defaults();
        defaults.put("default.replication.factor", count());
        return defaults;
    }

    /** Returns false: Spring's class fails too, and the addresses are known before the start. */
    @Override
    protected boolean mayUseFreePorts() {
        return false;
    }

    @Override
    protected Klamm.Builder builder(int index) {
        if (data == null) {
            data = new TemporaryDirectory();
        }
        return super.builder(index).dataDirectory(data.path().resolve(String.valueOf(index)));
    }

    @Override
    public synchronized void destroy() {
        clearSystemProperties();
        super.destroy();
        if (data != null) {
            data.remove();
            data = null;
        }
    }

    /** Warns of a port other than 0, on which nothing will listen. */
    public EmbeddedKafkaBroker zkPort(int port) {
        warnOfZooKeeper(port);
        return this;
    }

    /** Does the same as {@link #zkPort}. */
    public void setZkPort(int port) {
        zkPort(port);
    }

    /** Has no effect. Spring calls it for every {@code @EmbeddedKafka}. */
    public EmbeddedKafkaBroker zkConnectionTimeout(int timeout) {
        return this;
    }

    /** Has no effect. Spring calls it for every {@code @EmbeddedKafka}. */
    public EmbeddedKafkaBroker zkSessionTimeout(int timeout) {
        return this;
    }

    /** Returns the addresses, also before the start, as Spring's class does. */
    @Override
    public String getBrokersAsString() {
        return Arrays.stream(getBrokerAddresses()).map(BrokerAddress::toString).collect(Collectors.joining(","));
    }

    /** Returns the address of the broker with this index. */
    public BrokerAddress getBrokerAddress(int index) {
        return getBrokerAddresses()[index];
    }

    /** Returns the addresses of all brokers. */
    public BrokerAddress[] getBrokerAddresses() {
        return IntStream.range(0, count()).mapToObj(index -> new BrokerAddress(LOOPBACK, port(index))).toArray(BrokerAddress[]::new);
    }

    /** Stops the broker with this port. Partitions change their leaders only while a majority of the brokers runs. */
    public void bounce(BrokerAddress address) {
        stopBroker(IntStream.range(0, count()).filter(index -> port(index) == address.getPort()).findFirst()
            .orElseThrow(() -> new IllegalArgumentException(address + " is none of the brokers " + getBrokersAsString())));
    }

    /** Starts a stopped broker again, with its port and data. */
    public void restart(int index) {
        startBroker(index);
    }
}
