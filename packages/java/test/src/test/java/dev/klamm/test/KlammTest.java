package dev.klamm.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.klamm.Klamm;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;

class KlammTest {
    @Test
    void producesAndConsumesARecord() throws Exception {
        try (Klamm kafka = Klamm.with().topic("orders:3").start()) {
            assertEquals("[]", Registry.subjects(kafka.schemaRegistryUrl()));
            Map<String, Object> producing = Map.of("bootstrap.servers", kafka.bootstrapServers());
            try (var producer = new KafkaProducer<>(producing, new StringSerializer(), new StringSerializer())) {
                producer.send(new ProducerRecord<>("orders", "hello")).get();
            }
            Map<String, Object> consuming =
                Map.of("bootstrap.servers", kafka.bootstrapServers(), "group.id", "g", "auto.offset.reset", "earliest");
            try (var consumer = new KafkaConsumer<>(consuming, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of("orders"));
                assertEquals("hello", consumer.poll(Duration.ofMinutes(1)).iterator().next().value());
            }
        }
    }

    @Test
    void aPortThatContradictsTheListenersIsRefused() {
        var error = assertThrows(IllegalStateException.class,
            () -> Klamm.with().config("listeners", List.of("PLAINTEXT://127.0.0.1:2", "SSL://127.0.0.1:3")).port(1).start());
        assertTrue(error.getMessage().contains("contradicts"), error.getMessage());
    }

    @Test
    void anErrorShowsTheLog() {
        var error = assertThrows(IllegalStateException.class, () -> Klamm.with().config("num.partitions", "many").start());
        assertTrue(error.getMessage().contains("num.partitions"), error.getMessage());
        assertTrue(error.getMessage().startsWith("klamm exited with code 1:"), error.getMessage());
    }
}
