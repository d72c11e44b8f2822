package dev.klamm.takeover;

/** The implementation of {@code EmbeddedKafkaKraftBroker}. */
public class KraftBroker extends SpringBroker {
    /** Describes brokers, and topics with this number of partitions. */
    public KraftBroker(int count, int partitions, String... topics) {
        super(count, partitions, topics);
    }

    /** Returns true, as Spring's class ignores {@code ports}, and in version 3 {@code listeners} too. */
    @Override
    protected boolean mayUseFreePorts() {
        return true;
    }

    /** Returns the addresses with the host name that Spring's class gives. */
    @Override
    public String getBrokersAsString() {
        return super.getBrokersAsString().replace(LOOPBACK + ":", "localhost:");
    }
}
