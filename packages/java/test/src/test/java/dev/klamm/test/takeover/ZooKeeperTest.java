package dev.klamm.test.takeover;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.ConnectException;
import java.net.Socket;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.kafka.test.EmbeddedKafkaZKBroker;
import org.springframework.kafka.test.core.BrokerAddress;

/** The broker class that only spring-kafka-test 3 has. */
class ZooKeeperTest {
    private static long append(String servers) throws Exception {
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", servers), new StringSerializer(), new StringSerializer())) {
            return producer.send(new ProducerRecord<>("orders", "apples")).get().offset();
        }
    }

    @ParameterizedTest
    @ValueSource(ints = {1, 3})
    void aBrokerRestartsWithItsPortAndData(int count) throws Exception {
        var broker = new EmbeddedKafkaZKBroker(count, true, 1, "orders").zkPort(0);
        broker.afterPropertiesSet();
        try {
            String servers = broker.getBrokersAsString();
            BrokerAddress first = broker.getBrokerAddress(0);
            long offset = 0;
            assertEquals(offset++, append(servers));
            broker.bounce(first);
            assertThrows(ConnectException.class, () -> new Socket(first.getHost(), first.getPort()).close());
            if (count > 1) {
                assertEquals(offset++, append(servers));
            }
            broker.restart(0);
            assertEquals(offset, append(first.toString()));
            var error = assertThrows(UnsupportedOperationException.class, broker::getZookeeperConnectionString);
            assertTrue(error.getMessage().contains("getZookeeperConnectionString()"), error.getMessage());
        } finally {
            broker.destroy();
        }
        assertNull(System.getProperty(EmbeddedKafkaZKBroker.SPRING_EMBEDDED_KAFKA_BROKERS));
    }
}
