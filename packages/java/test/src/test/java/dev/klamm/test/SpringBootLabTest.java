package dev.klamm.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertSame;

import dev.klamm.junit.KafkaLab;
import dev.klamm.junit.KlammTest;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.messaging.handler.annotation.SendTo;

/** An application that stays connected while each test begins with empty topics. */
@SpringBootTest(properties = {
    "spring.kafka.consumer.auto-offset-reset=earliest", "spring.kafka.properties.schema.registry.url=${klamm.schema-registry-url}"})
@KlammTest(topics = {"orders", "invoices"})
class SpringBootLabTest {
    private static int applications;

    @Autowired
    private KafkaTemplate<String, String> template;

    @BeforeAll
    static void changesNothingForTheTests(KafkaLab kafka) {
        kafka.seed("orders.yaml");
        kafka.await("topic invoices has exactly 2 records");
        kafka.await("group invoicing has no lag");
    }

    private void order(KafkaLab kafka) throws Exception {
        assertEquals(0, template.send("orders", "apples").get().getRecordMetadata().offset());
        kafka.await("group invoicing has no lag");
        // The offset counts the invoices before it.
        assertEquals(1, template.send("invoices", "the last one").get().getRecordMetadata().offset());
        assertEquals(1, applications);
    }

    @RepeatedTest(3)
    void eachTestBeginsWithoutWhatTheLastOneDid(KafkaLab kafka) throws Exception {
        order(kafka);
        kafka.fault("Produce always error=NOT_LEADER_OR_FOLLOWER");
        kafka.clock().stop();
    }

    @Test
    void aLostAnswerIsNoSecondInvoice(KafkaLab kafka) throws Exception {
        var fault = kafka.fault("Produce topic=invoices after cut");
        order(kafka);
        assertEquals(1, fault.hits(1));
        assertEquals(kafka.schemaRegistryUrl(), template.getProducerFactory().getConfigurationProperties().get("schema.registry.url"));
        assertEquals("[]", Registry.subjects(kafka.schemaRegistryUrl()));
    }

    @Test
    @KlammTest
    void aMethodWithTheAnnotationHasAnotherCluster(KafkaLab own, @Autowired KafkaLab kafka) {
        assertNotEquals(kafka.bootstrapServers(), own.bootstrapServers());
    }

    @Nested
    class Inner {
        @Test
        void sharesTheApplication(KafkaLab kafka, @Autowired KafkaLab same) throws Exception {
            assertSame(same, kafka);
            order(kafka);
        }
    }

    @SpringBootConfiguration
    @EnableAutoConfiguration
    static class Application {
        Application() {
            applications++;
        }

        @KafkaListener(topics = "orders", groupId = "invoicing")
        @SendTo("invoices")
        String bill(String order) {
            return "for " + order;
        }
    }
}
