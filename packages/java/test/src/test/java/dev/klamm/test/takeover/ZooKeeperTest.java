package dev.klamm.test.takeover;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.ConnectException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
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

    @Test
    @Tag("sasl")
    void theJaasFileOfTheJvmAndTheAuthorizerOfKafka3Apply(@TempDir Path directory) throws Exception {
        String login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=ann password=\"it's secret\"";
        Path file = Files.writeString(directory.resolve("my jaas.conf"), "KafkaServer { " + login + " user_ann=\"${ann.password}\"; };");
        var properties = Map.of("java.security.auth.login.config", file.toUri().toString(), "ann.password", "it's secret");
        var broker = new EmbeddedKafkaZKBroker(1).brokerProperties(Map.of("listeners", "SASL_PLAINTEXT://localhost:0",
            "sasl.enabled.mechanisms", "PLAIN", "security.inter.broker.protocol", "SASL_PLAINTEXT",
            "sasl.mechanism.inter.broker.protocol", "PLAIN",
            "authorizer.class.name", "kafka.security.authorizer.AclAuthorizer", "super.users", "User:ann"));
        properties.forEach(System::setProperty);
        try {
            broker.afterPropertiesSet();
            Map<String, Object> client = Map.of("bootstrap.servers", broker.getBrokersAsString(), "security.protocol", "SASL_PLAINTEXT",
                "sasl.mechanism", "PLAIN", "sasl.jaas.config", login + ";");
            try (var producer = new KafkaProducer<>(client, new StringSerializer(), new StringSerializer())) {
                assertEquals(0, producer.send(new ProducerRecord<>("orders", "apples")).get().offset());
            }
        } finally {
            properties.keySet().forEach(System::clearProperty);
            broker.destroy();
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
