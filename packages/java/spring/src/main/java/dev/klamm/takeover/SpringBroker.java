package dev.klamm.takeover;

import dev.klamm.spring.KlammBroker;
import java.util.Arrays;
import java.util.Map;
import org.apache.kafka.clients.admin.NewTopic;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.util.Assert;

/** What Spring's two broker classes have in common, beyond their interface. */
public abstract class SpringBroker extends KlammBroker {
    SpringBroker(int count, int partitions, String... topics) {
        super(count, partitions, topics);
    }

    @Override
    public EmbeddedKafkaBroker kafkaPorts(int... ports) {
        Assert.isTrue(ports.length == count(),
            () -> count() + " brokers need as many ports, not " + Arrays.toString(ports) + ": use 0 for a free port");
        return super.kafkaPorts(ports);
    }

    /** Sets the seconds to wait for the creation of topics. */
    public void setAdminTimeout(int adminTimeout) {
        adminTimeout(adminTimeout);
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(NewTopic... topicsToAdd) {
        for (NewTopic topic : topicsToAdd) {
            Assert.isTrue(!getTopics().contains(topic.name()), () -> "topic already exists: " + topic);
            Assert.isTrue(topic.replicationFactor() <= count(), () -> "more replicas than the " + count() + " brokers: " + topic);
        }
        return super.addTopicsWithResults(topicsToAdd);
    }

    @Override
    protected final boolean prefersListeners() {
        return true;
    }
}
