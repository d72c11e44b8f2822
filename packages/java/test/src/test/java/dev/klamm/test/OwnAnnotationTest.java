package dev.klamm.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;

import dev.klamm.spring.EmbeddedKafka;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.NewTopic;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.condition.EmbeddedKafkaCondition;

/** klamm's annotation without an application context. */
@EmbeddedKafka(kraft = true, zookeeperPort = 0, zkConnectionTimeout = 9000, zkSessionTimeout = 9000)
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
class OwnAnnotationTest {
    private final EmbeddedKafkaBroker ofCondition = EmbeddedKafkaCondition.getBroker();
    private final EmbeddedKafkaBroker broker;

    OwnAnnotationTest(EmbeddedKafkaBroker broker) {
        this.broker = broker;
    }

    @Test
    void theConditionHasTheBroker() {
        assertSame(broker, ofCondition);
    }

    @Test
    void theFirstIdIsZero() {
        assertEquals(null, broker.addTopicsWithResults(new NewTopic("placed", Map.of(0, List.of(0)))).get("placed"));
    }
}
