package dev.klamm.test;

import static org.junit.jupiter.api.Assertions.assertEquals;

import dev.klamm.junit.KafkaLab;
import dev.klamm.junit.KlammTest;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.RepeatedTest;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.TopicPartition;
import org.springframework.test.annotation.DirtiesContext;

/** Listeners with the default {@code auto.offset.reset} get what a test produces at once, and nothing that was there before. */
@SpringBootTest(classes = LatestListenerTest.Application.class)
@KlammTest(seed = "orders.yaml")
@DirtiesContext
class LatestListenerTest {
    private static final BlockingQueue<String> RECEIVED = new LinkedBlockingQueue<>();

    @RepeatedTest(2)
    void noListenerMissesARecord(KafkaLab kafka) throws Exception {
        kafka.produce("orders", "new");
        kafka.produce("created", "new");
        Set<String> received = new HashSet<>();
        for (int count = 0; count < 4; count++) {
            received.add(RECEIVED.poll(30, TimeUnit.SECONDS));
        }
        assertEquals(Set.of("name new", "pattern new", "partition new", "created new"), received);
    }

    @EnableAutoConfiguration
    static class Application {
        @KafkaListener(topics = "orders", groupId = "name")
        void byName(String order) {
            RECEIVED.add("name " + order);
        }

        @KafkaListener(topicPattern = "ord.*", groupId = "pattern")
        void byPattern(String order) {
            RECEIVED.add("pattern " + order);
        }

        @KafkaListener(topicPartitions = @TopicPartition(topic = "orders", partitions = "0"), groupId = "partition")
        void byPartition(String order) {
            RECEIVED.add("partition " + order);
        }

        @KafkaListener(topics = "created", groupId = "created")
        void ofAMissingTopic(String order) {
            RECEIVED.add("created " + order);
        }
    }
}
