package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.quarkus.test.junit.QuarkusTest;
import io.smallrye.mutiny.Multi;
import java.time.Duration;
import org.eclipse.microprofile.reactive.messaging.Channel;
import org.eclipse.microprofile.reactive.messaging.Emitter;
import org.junit.jupiter.api.Test;

@QuarkusTest
class RoundTripTest {
    @Channel("sent")
    Emitter<String> sent;

    @Channel("received")
    Multi<String> received;

    @Test
    void aChannelGetsWhatAnEmitterSends() {
        sent.send("apples");
        assertEquals("apples", received.toUni().await().atMost(Duration.ofMinutes(2)));
    }
}
