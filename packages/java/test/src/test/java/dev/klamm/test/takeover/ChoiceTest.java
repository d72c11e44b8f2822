package dev.klamm.test.takeover;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.klamm.takeover.Takeover;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.SpringApplication;

/** Which broker runs, and what the output says about it. Each choice needs a JVM of its own. */
class ChoiceTest {
    private static final String BROKER = "org.springframework.kafka.test.EmbeddedKafkaKraftBroker";

    public static void main(String[] arguments) throws ClassNotFoundException {
        ClassLoader loader = ChoiceTest.class.getClassLoader();
        if (Boolean.getBoolean("early")) {
            loader.loadClass(BROKER);
        }
        Takeover.install();
        System.err.println("extends " + loader.loadClass(BROKER).getSuperclass().getSimpleName());
    }

    @Test
    void aSwitchAmongTheApplicationsPropertiesIsRefused() {
        var error = assertThrows(IllegalStateException.class, () -> SpringApplication.run(ChoiceTest.class, "--klamm.enabled=false"));
        assertTrue(error.getMessage().contains("set it as a system property"), error.getMessage());
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', textBlock = """
        -Dklamm.enabled=true                 | extends KraftBroker
        -Dklamm.enabled=false                | is Apache Kafka, as klamm.enabled is false.*extends Object
        -Dklamm.enabled=off                  | set it to true or false
        -Dos.arch=sparc                      | warning: .* is Apache Kafka, as .* no klamm program .* sparc.*extends Object
        -Dos.arch=sparc -Dklamm.enabled=true | IllegalStateException: klamm.enabled is true, but .* no klamm program
        -Dearly=true                         | warning: .* is Apache Kafka, as .* was loaded before.*extends Object
        """)
    void theOutputNamesTheBroker(String options, String expected) throws Exception {
        List<String> command = new ArrayList<>(List.of("java", "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path")));
        command.addAll(List.of(options.split(" ")));
        command.add(ChoiceTest.class.getName());
        String said = new String(new ProcessBuilder(command).start().getErrorStream().readAllBytes(), StandardCharsets.UTF_8);
        assertTrue(said.matches("(?s).*" + expected + ".*"), said);
    }
}
