// Writes crates/config/src/golden/definitions.tsv: the configuration keys of Apache Kafka's own classes, one per line with resource, name, type,
// default value, valid values, how it is changed, and whether it is internal.
//
// `make test` does not run it; its output is committed. To write it anew, with the jars of Apache Kafka 4.4.0 in KAFKA_LIBS:
//
//     javac -cp "$KAFKA_LIBS/*" -d /tmp/definitions Definitions.java
//     java -cp "/tmp/definitions:$KAFKA_LIBS/*" Definitions > ../../../crates/config/src/golden/definitions.tsv

import java.util.Map;
import java.util.TreeMap;
import java.util.function.UnaryOperator;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.ConfigKey;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.config.AbstractKafkaConfig;
import org.apache.kafka.server.config.DynamicBrokerConfig;
import org.apache.kafka.server.metrics.ClientMetricsConfigs;
import org.apache.kafka.storage.internals.log.LogConfig;

public final class Definitions {
    private Definitions() {
    }

    public static void main(String[] arguments) throws ReflectiveOperationException {
        Map<String, String> modes = DynamicBrokerConfig.dynamicConfigUpdateModes();
        print("broker", AbstractKafkaConfig.CONFIG_DEF.configKeys(), name -> modes.getOrDefault(name, "read-only"));
        print("topic", LogConfig.configKeys(), name -> "per-resource");
        var groups = GroupConfig.class.getDeclaredField("CONFIG_DEF");
        groups.setAccessible(true);
        print("group", ((ConfigDef) groups.get(null)).configKeys(), name -> "per-resource");
        print("metrics", ClientMetricsConfigs.configDef().configKeys(), name -> "per-resource");
    }

    private static void print(String resource, Map<String, ConfigKey> keys, UnaryOperator<String> mode) {
        for (ConfigKey key : new TreeMap<>(keys).values()) {
            String value = key.defaultValue == ConfigDef.NO_DEFAULT_VALUE ? "none"
                : String.valueOf(ConfigDef.convertToString(key.defaultValue, key.type));
            String valid = key.validator == null ? "" : key.validator.toString().replace("\n", " ");
            System.out.println(String.join("\t", resource, key.name, key.type.name(), value, valid, mode.apply(key.name),
                key.internalConfig ? "internal" : ""));
        }
    }
}
