package dev.klamm.test.takeover;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.Node;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.EmbeddedKafkaKraftBroker;
import org.springframework.kafka.test.condition.EmbeddedKafkaCondition;
import org.springframework.kafka.test.context.EmbeddedKafka;

/** Spring's annotation without an application context, and the broker class that all its versions have. */
@EmbeddedKafka(count = 2, topics = "orders")
class KraftTest {
    private static int freePort() throws IOException {
        try (var socket = new ServerSocket(0)) {
            return socket.getLocalPort();
        }
    }

    private static List<Node> nodes(EmbeddedKafkaBroker broker) throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", broker.getBrokersAsString()))) {
            return List.copyOf(admin.describeCluster().nodes().get());
        }
    }

    @Test
    void idsStartAtZero(EmbeddedKafkaBroker broker) throws Exception {
        assertSame(broker, EmbeddedKafkaCondition.getBroker());
        assertEquals(List.of(0, 1), nodes(broker).stream().map(Node::id).sorted().toList());
        assertThrows(IllegalArgumentException.class, () -> broker.addTopics(new NewTopic("orders", 1, (short) 1)));
    }

    @ParameterizedTest
    @ValueSource(strings = {
        "listeners=PLAINTEXT://localhost:%d",
        "listeners=PLAINTEXT://:%d",
        "listeners=CONTROLLER://localhost:0, EXTERNAL://localhost:%d",
        "listeners=OTHER://localhost:0,PLAINTEXT://localhost:%d;listener.security.protocol.map=OTHER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
        "advertised.listeners=EXTERNAL://localhost:%d;ports",
        "broker.id=7;ports"})
    void aFixedPortIsServed(String settings) throws Exception {
        int port = freePort();
        var broker = new EmbeddedKafkaKraftBroker(1, 1, "orders");
        for (String setting : settings.formatted(port).split(";")) {
            if (setting.equals("ports")) {
                assertSame(broker, broker.kafkaPorts(port));
            } else {
                broker.brokerProperty(setting.split("=")[0], setting.split("=")[1]);
            }
        }
        broker.afterPropertiesSet();
        try {
            assertEquals("localhost:" + port, broker.getBrokersAsString());
            assertEquals(port, nodes(broker).get(0).port());
        } finally {
            broker.destroy();
        }
    }

    @Test
    void klammsOwnBrokerSurvivesAListenerInUse() throws Exception {
        try (var taken = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            var broker = new dev.klamm.spring.KlammBroker(1, 1);
            broker.brokerProperty("listeners", "PLAINTEXT://127.0.0.1:" + taken.getLocalPort());
            broker.afterPropertiesSet();
            try {
                assertNotEquals(taken.getLocalPort(), nodes(broker).get(0).port());
            } finally {
                broker.destroy();
            }
        }
    }

    @Test
    void portsThatContradictListenersWinOnlyInKlammsOwnBroker() throws Exception {
        int port;
        try (var free = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            port = free.getLocalPort();
        }
        var own = new dev.klamm.spring.KlammBroker(1, 1).brokerProperty("listeners", "PLAINTEXT://127.0.0.1:1").kafkaPorts(port);
        var springs = new EmbeddedKafkaKraftBroker(1, 1).brokerProperty("listeners", "PLAINTEXT://127.0.0.1:" + port).kafkaPorts(1);
        for (EmbeddedKafkaBroker broker : List.of(own, springs)) {
            broker.afterPropertiesSet();
            try {
                assertEquals(port, nodes(broker).get(0).port());
            } finally {
                broker.destroy();
            }
        }
    }

    @Test
    void aPortInUseIsNoErrorAsSpringIgnoresPorts() throws Exception {
        try (var taken = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            var broker = new EmbeddedKafkaKraftBroker(1, 1).kafkaPorts(taken.getLocalPort());
            broker.brokerProperty("listeners", "PLAINTEXT://127.0.0.1:" + taken.getLocalPort());
            broker.afterPropertiesSet();
            try {
                assertNotEquals(taken.getLocalPort(), nodes(broker).get(0).port());
            } finally {
                broker.destroy();
            }
        }
    }

    @Test
    void whatNeedsKafkasServerFailsByName() {
        var error = assertThrows(UnsupportedOperationException.class, () -> new EmbeddedKafkaKraftBroker(1, 1).getCluster());
        assertTrue(error.getMessage().contains("EmbeddedKafkaKraftBroker.getCluster()"), error.getMessage());
    }
}
