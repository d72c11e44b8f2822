package dev.klamm.junit;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.PartitionInfo;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.context.ApplicationContext;
import org.springframework.context.Lifecycle;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.listener.AbstractMessageListenerContainer;
import org.springframework.kafka.listener.ContainerProperties;

/** Takes the {@code @KafkaListener}s of an application through a reset. This needs spring-kafka, which not every application has. */
final class Listeners {
    private static final String AUTO_CREATE = "allow.auto.create.topics";

    private Listeners() {
    }

    /**
     * Resets the cluster while the listeners are stopped: they would read on before they are back in their groups, and then handle the
     * same records again. Those of share groups have no position of their own, and stay connected.
     */
    static void reset(ApplicationContext application, KafkaLab cluster) {
        List<AbstractMessageListenerContainer<?, ?>> listeners = application.getBeanProvider(KafkaListenerEndpointRegistry.class).stream()
            .flatMap(registry -> registry.getAllListenerContainers().stream())
            .filter(listener -> listener instanceof AbstractMessageListenerContainer && listener.isRunning())
            .map(listener -> (AbstractMessageListenerContainer<?, ?>) listener)
            .collect(Collectors.toList());
        listeners.forEach(Lifecycle::stop);
        try {
            cluster.goBack();
            listeners.forEach(listener -> position(listener, cluster));
        } finally {
            listeners.forEach(Lifecycle::start);
        }
    }

    /** Commits the log end for a listener that would look it up only after joining its group, when the test may have produced already. */
    private static void position(AbstractMessageListenerContainer<?, ?> listener, KafkaLab cluster) {
        // The container has no getter for it.
        Object factory = new DirectFieldAccessor(listener).getPropertyValue("consumerFactory");
        if (!(factory instanceof DefaultKafkaConsumerFactory<?, ?> consumers) || listener.getGroupId() == null) {
            return;
        }
        Map<Object, Object> given = new HashMap<>(consumers.getConfigurationProperties());
        given.putAll(listener.getContainerProperties().getKafkaConsumerProperties());
        if (!given.getOrDefault("auto.offset.reset", "latest").toString().strip().equalsIgnoreCase("latest")) {
            return;
        }
        Map<String, Object> settings = Map.of("bootstrap.servers", cluster.bootstrapServers(), "group.id", listener.getGroupId(),
            "client.id", "klamm-lab", "enable.auto.commit", false, AUTO_CREATE, given.getOrDefault(AUTO_CREATE, true));
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            Set<TopicPartition> partitions = partitions(listener.getContainerProperties(), consumer);
            consumer.assign(partitions);
            // The committed offset where there is one, and else the log end.
            partitions.forEach(consumer::position);
            consumer.commitSync();
        } catch (CommitFailedException members) {
            System.err.println("klamm warning: the listener " + listener.getListenerId() + " may miss the test's first records, as its group "
                + listener.getGroupId() + " has other members: set auto.offset.reset=earliest");
        }
    }

    private static Set<TopicPartition> partitions(ContainerProperties listener, Consumer<?, ?> consumer) {
        List<String> topics = new ArrayList<>();
        if (listener.getTopics() != null) {
            topics.addAll(Arrays.asList(listener.getTopics()));
        } else if (listener.getTopicPattern() != null) {
            consumer.listTopics().keySet().stream().filter(listener.getTopicPattern().asMatchPredicate()).forEach(topics::add);
        } else {
            Arrays.stream(listener.getTopicPartitions()).forEach(partition -> topics.add(partition.getTopic()));
        }
        Set<TopicPartition> partitions = new HashSet<>();
        for (String topic : topics) {
            List<PartitionInfo> found = consumer.partitionsFor(topic);
            // Asking for a missing topic creates it, as the listener would.
            (found.isEmpty() ? consumer.partitionsFor(topic) : found).forEach(one -> partitions.add(new TopicPartition(topic, one.partition())));
        }
        return partitions;
    }
}
