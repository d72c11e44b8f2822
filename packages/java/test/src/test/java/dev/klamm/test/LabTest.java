package dev.klamm.test;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.klamm.junit.KafkaLab;
import dev.klamm.junit.KlammTest;
import dev.klamm.junit.NewRecord;
import dev.klamm.junit.StoredRecord;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;

@KlammTest(topics = "orders", config = "num.partitions=2")
class LabTest {
    @Test
    void aLostAnswerChangesNothingForAnIdempotentProducer(KafkaLab kafka) throws Exception {
        var fault = kafka.fault("Produce topic=orders after cut");
        Map<String, Object> settings = Map.of("bootstrap.servers", kafka.bootstrapServers(), "reconnect.backoff.ms", 10);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            assertEquals(0, producer.send(new ProducerRecord<>("orders", "a")).get().offset());
            assertEquals(1, producer.send(new ProducerRecord<>("orders", "b")).get().offset());
        }
        assertEquals(1, fault.hits(1));
        kafka.await("topic orders has exactly 2 records");
        assertTrue(kafka.requests().contains("\"Produce\""));
    }

    @Test
    @KlammTest(seed = "orders.yaml")
    void aClusterBeginsWithTheContentsOfAFile(KafkaLab kafka) {
        kafka.await("topic orders has exactly 2 records");
        var missing = assertThrows(IllegalStateException.class, () -> kafka.seed("missing.yaml"));
        assertTrue(missing.getMessage().startsWith("cannot read missing.yaml"), missing.getMessage());
    }

    @Test
    @KlammTest(seed = "orders.yaml")
    void aWeekPassesAtOnce(KafkaLab kafka) {
        var clock = kafka.clock();
        clock.stop();
        var began = clock.now();
        var happened = clock.forward("8d");
        assertTrue(happened.contains("group billing removed with its offsets"), happened.toString());
        var later = began.plus(Duration.ofDays(9));
        clock.to(later.toString());
        assertEquals(later, clock.now());
        clock.go();
    }

    @Test
    @KlammTest(topics = {"orders:2", "prices:1:compact"})
    void recordsComeBackAsTheyWereWritten(KafkaLab kafka) {
        var time = Instant.ofEpochMilli(1_700_000_000_000L);
        var text = "{\"a\": [\\, \n, \u0001, \u00fc]}";
        kafka.produce("orders", new NewRecord().key(new byte[] {-1}).value(text).header("a", "b").partition(1).time(time));
        var found = kafka.records("orders").get(0);
        assertEquals(List.of(1, 0L, time, text), List.of(found.partition(), found.offset(), found.time(), found.value()));
        assertArrayEquals(new byte[] {-1}, found.keyBytes());
        assertArrayEquals(new byte[] {'b'}, found.headers().get(0).getValue());
        kafka.produce("prices", new NewRecord().key("a").value("1"), new NewRecord().key("a").value("2"));
        kafka.run("compact topic=prices");
        assertEquals(List.of("2"), kafka.records("prices").stream().map(StoredRecord::value).toList());
        assertThrows(IllegalStateException.class, () -> kafka.produce("missing", "a"));
    }

    @Test
    void aRuleThatNoRequestCanReachGivesAWarning(KafkaLab kafka) {
        var original = System.err;
        var printed = new ByteArrayOutputStream();
        System.setErr(new PrintStream(printed, true));
        try {
            kafka.fault("Produce always delay=1ms");
            kafka.fault("Produce cut");
        } finally {
            System.setErr(original);
        }
        assertTrue(printed.toString().contains("klamm warning: rule 2 has no effect"), printed.toString());
    }

    @Test
    void eachTestHasAnEmptyClusterAndErrorsSayWhatToWrite(KafkaLab kafka) {
        var missing = assertThrows(IllegalStateException.class, () -> kafka.await("topic orders has exactly 1 record", Duration.ofMillis(50)));
        assertEquals("topic orders has 0 records", missing.getMessage());
        var wrong = assertThrows(IllegalStateException.class, () -> kafka.run("explode"));
        assertTrue(wrong.getMessage().startsWith("unknown event explode"), wrong.getMessage());
    }
}
