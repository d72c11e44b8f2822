import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.context.EmbeddedKafka;
import org.springframework.kafka.test.utils.KafkaTestUtils;

@EmbeddedKafka(topics = "orders")
class OrdersTest {
    @Test
    void aRecordComesBack(EmbeddedKafkaBroker broker) throws Exception {
        assertTrue(ProcessHandle.current().children().anyMatch(child -> child.info().command().orElse("").endsWith("/klamm")));
        try (var producer = new KafkaProducer<Integer, String>(KafkaTestUtils.producerProps(broker));
                var consumer = new KafkaConsumer<Integer, String>(KafkaTestUtils.consumerProps(broker, "group", false))) {
            producer.send(new ProducerRecord<>("orders", "hello")).get();
            broker.consumeFromAnEmbeddedTopic(consumer, "orders");
            assertEquals("hello", KafkaTestUtils.getSingleRecord(consumer, "orders").value());
        }
        System.out.println("the record came back");
    }
}
