import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Import;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

// Only the service connection can replace this invalid address.
@SpringBootTest({"spring.kafka.bootstrap-servers=none", "spring.kafka.consumer.auto-offset-reset=earliest"})
@Import(KlammConfiguration.class)
class RoundTripTest {
    @SpringBootConfiguration
    @EnableAutoConfiguration
    static class Application {
        static final CompletableFuture<String> RECEIVED = new CompletableFuture<>();

        @KafkaListener(topics = "orders", groupId = "shop")
        void receive(String order) {
            RECEIVED.complete(order);
        }
    }

    @Test
    void aListenerGetsWhatTheTemplateSends(@Autowired KafkaTemplate<String, String> template) throws Exception {
        template.send("orders", "apples");
        assertEquals("apples", Application.RECEIVED.get(2, TimeUnit.MINUTES));
    }
}
