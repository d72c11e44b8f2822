package dev.klamm.test.takeover;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.test.context.EmbeddedKafka;
import org.springframework.test.annotation.DirtiesContext;

/** The usual test of a Spring Boot application, which names nothing of klamm. */
@SpringBootTest(classes = BootTest.Application.class, properties = "spring.kafka.consumer.auto-offset-reset=earliest")
@EmbeddedKafka(partitions = 1, topics = "orders")
@DirtiesContext
class BootTest {
    private static final CompletableFuture<String> RECEIVED = new CompletableFuture<>();

    @Test
    void theListenerGetsARecordFromTheChosenBroker(@Autowired KafkaTemplate<String, String> template) throws Exception {
        template.send("orders", "apples");
        assertEquals("apples", RECEIVED.get(1, TimeUnit.MINUTES));
        boolean runsKlamm = ProcessHandle.current().children().anyMatch(child -> child.info().commandLine().orElse("").contains("node.id=0"));
        assertEquals(!"false".equals(System.getenv("KLAMM_ENABLED")), runsKlamm);
    }

    @EnableAutoConfiguration
    static class Application {
        @KafkaListener(topics = "orders", groupId = "billing")
        void receive(String order) {
            RECEIVED.complete(order);
        }
    }
}
