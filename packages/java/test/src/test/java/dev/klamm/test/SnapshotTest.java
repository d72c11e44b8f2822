package dev.klamm.test;

import static org.junit.jupiter.api.Assertions.assertNotEquals;

import dev.klamm.junit.KafkaLab;
import dev.klamm.junit.KlammTest;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** A cluster that is filled once for all tests of a class. */
@KlammTest(seed = "orders.yaml")
class SnapshotTest {
    private static String filled;

    @BeforeAll
    static void fill(KafkaLab kafka) {
        kafka.snapshot("base");
        filled = kafka.bootstrapServers();
    }

    @Test
    void theClusterIsPutBack(KafkaLab kafka) {
        kafka.run("recreate-topic topic=orders");
        kafka.await("topic orders has exactly 0 records");
        kafka.reset("base");
        kafka.await("topic orders has exactly 2 records");
        kafka.resetLikeARestore("base");
        kafka.await("topic orders has exactly 2 records");
    }

    @Test
    @KlammTest(from = "base")
    void anotherBeginsWithTheSame(KafkaLab kafka) {
        assertNotEquals(filled, kafka.bootstrapServers());
        kafka.await("topic orders has exactly 2 records");
    }
}
