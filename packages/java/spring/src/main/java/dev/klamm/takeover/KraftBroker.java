package dev.klamm.takeover;

/** The implementation of {@code EmbeddedKafkaKraftBroker}. */
public class KraftBroker extends SpringBroker {
    /** Describes brokers, and topics with this number of partitions. */
    public KraftBroker(int count, int partitions, String... topics) {
        super(count, partitions, topics);
    }

    /**
     * Starts the brokers, on free ports if a fixed one is in use. Spring's class ignores {@code ports}, and in version 3 {@code listeners}
     * too, so a suite may name the same port for several brokers that run at once.
     */
    @Override
    public synchronized void afterPropertiesSet() {
        try {
            super.afterPropertiesSet();
        } catch (IllegalStateException error) {
            if (!String.valueOf(error.getMessage()).contains("already in use")) {
                throw error;
            }
            useFreePorts();
            super.afterPropertiesSet();
            System.err.println("klamm warning: a fixed port of the embedded broker is in use, so it is at " + getBrokersAsString()
                + " instead: take the address from ${" + SPRING_EMBEDDED_KAFKA_BROKERS + "}, or free the port, such as with @DirtiesContext");
        }
    }

    /** Returns the addresses with the host name that Spring's class gives. */
    @Override
    public String getBrokersAsString() {
        return super.getBrokersAsString().replace(LOOPBACK + ":", "localhost:");
    }
}
