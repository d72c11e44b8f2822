package dev.klamm.takeover;

import dev.klamm.Klamm;
import java.io.IOException;
import java.io.InputStream;
import java.lang.invoke.MethodHandles;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import org.springframework.kafka.test.EmbeddedKafkaBroker;

/**
 * Makes the broker classes of spring-kafka-test start klamm, and so everything that uses them, such as {@code @EmbeddedKafka}.
 *
 * <p>It defines stand-ins under the names of these classes before their class loader reads them, so the order of the class path does not
 * matter. The system property {@code klamm.enabled}, or else the environment variable {@code KLAMM_ENABLED}, is {@code false} to keep
 * Apache Kafka, and {@code true} to fail where klamm cannot run instead of falling back to Kafka.
 */
public final class Takeover {
    static final String PROPERTY = "klamm.enabled";
    static final String VARIABLE = "KLAMM_ENABLED";
    private static final String PACKAGE = "org/springframework/kafka/test/";
    private static Boolean isKlamm;

    private Takeover() {
    }

    /**
     * Takes over, once for each JVM. The JUnit Platform and Spring call this; any other program must do so before it uses a broker class.
     *
     * @return true if Spring's classes start klamm, and false if they start Apache Kafka
     */
    public static synchronized boolean install() {
        if (isKlamm == null) {
            isKlamm = decide();
        }
        return isKlamm;
    }

    private static boolean decide() {
        String wish = System.getProperty(PROPERTY, System.getenv().getOrDefault(VARIABLE, "")).toLowerCase(Locale.ROOT);
        String source = System.getProperty(PROPERTY) == null ? VARIABLE : PROPERTY;
        if (!List.of("", "true", "false").contains(wish)) {
            throw new IllegalArgumentException(source + " is \"" + wish + "\": set it to true or false");
        }
        if (wish.equals("false")) {
            System.err.println("klamm: Spring's embedded broker is Apache Kafka, as " + source + " is false");
            return false;
        }
        if (Takeover.class.getClassLoader().getResource(PACKAGE + "EmbeddedKafkaBroker.class") == null) {
            // No broker can start. A parent POM may give the dependency to modules without Kafka.
            return !wish.isEmpty();
        }
        String obstacle = defineStandIns();
        if (obstacle == null) {
            return true;
        }
        if (wish.equals("true")) {
            throw new IllegalStateException(source + " is true, but " + obstacle);
        }
        System.err.println("klamm warning: Spring's embedded broker is Apache Kafka, as " + obstacle);
        return false;
    }

    /** Returns null, or the reason why Spring's classes stay as they are. */
    private static String defineStandIns() {
        if (!EmbeddedKafkaBroker.class.isInterface()) {
            return "spring-kafka-test is older than 3.1: upgrade it";
        }
        if (!Klamm.hasProgram()) {
            return "the class path has no klamm program for " + System.getProperty("os.name") + " on " + System.getProperty("os.arch")
                + ": add its jar if there is one, or set the environment variable KLAMM_BIN";
        }
        try {
            MethodHandles.Lookup spring = MethodHandles.privateLookupIn(EmbeddedKafkaBroker.class, MethodHandles.lookup());
            List<String> loaded = new ArrayList<>();
            int defined = define(spring, "EmbeddedKafkaKraftBroker", KraftBroker.class, loaded)
                + define(spring, "EmbeddedKafkaZKBroker", ZooKeeperBroker.class, loaded);
            if (loaded.isEmpty()) {
                return null;
            }
            return loaded.get(0) + " was loaded before klamm could replace it"
                + (defined == 0 ? "" : " (Spring's other broker class starts klamm)")
                + ": run the tests on the JUnit Platform, or first call " + Takeover.class.getName() + ".install()";
        } catch (IOException | IllegalAccessException error) {
            throw new IllegalStateException("cannot replace Spring's broker classes: set " + VARIABLE + "=false to keep them", error);
        }
    }

    /** Returns the number of classes that it has defined, and adds the name to {@code loaded} if it comes too late. */
    private static int define(MethodHandles.Lookup spring, String name, Class<?> base, List<String> loaded)
            throws IOException, IllegalAccessException {
        try (InputStream original = EmbeddedKafkaBroker.class.getResourceAsStream(name + ".class")) {
            // Version 4 has no class for ZooKeeper.
            if (original == null) {
                return 0;
            }
            spring.defineClass(StandIn.write(original, base));
            return 1;
        } catch (LinkageError error) {
            // A second definition gives exactly this class, and every other fault a subclass.
            if (error.getClass() != LinkageError.class) {
                throw error;
            }
            loaded.add(name);
            return 0;
        }
    }
}
