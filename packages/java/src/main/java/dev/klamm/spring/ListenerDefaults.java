package dev.klamm.spring;

import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;

/**
 * Completes the listeners of a test's configuration. Tests rely on the defaults of Spring's brokers: the listener for clients is PLAINTEXT
 * with ZooKeeper, and EXTERNAL next to CONTROLLER with KRaft.
 */
final class ListenerDefaults {
    private static final String PROTOCOLS =
        "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT";

    private ListenerDefaults() {
    }

    /** Puts the listener for clients first, as the broker reports that one, and gives it the port if it has none. */
    static void apply(Map<String, Object> config, int port) {
        boolean namesExternal = config.entrySet().stream().map(entry -> entry.toString().toUpperCase(Locale.ROOT))
            .anyMatch(entry -> entry.contains("LISTENER") && entry.contains("EXTERNAL"));
        Object given = config.getOrDefault("listeners", (namesExternal ? "EXTERNAL" : "PLAINTEXT") + "://127.0.0.1:0");
        List<String> listeners = Arrays.stream(given.toString().split(",")).map(String::strip)
            .sorted(Comparator.comparing(ListenerDefaults::rank)).collect(Collectors.toList());
        if (listeners.stream().noneMatch(listener -> listener.endsWith(":" + port))) {
            listeners.set(0, listeners.get(0).replaceFirst(":0$", ":" + port));
        }
        config.put("listeners", listeners);
        config.putIfAbsent("listener.security.protocol.map", PROTOCOLS);
        if (listeners.stream().anyMatch(listener -> listener.startsWith("CONTROLLER:"))) {
            config.putIfAbsent("controller.listener.names", "CONTROLLER");
        }
    }

    /** Returns the security protocols of the listeners, after {@link #apply}. */
    static Set<String> protocols(Map<String, Object> config) {
        Set<String> names = ((List<?>) config.get("listeners")).stream()
            .map(listener -> listener.toString().split(":")[0].toUpperCase(Locale.ROOT)).collect(Collectors.toSet());
        String map = config.get("listener.security.protocol.map").toString().toUpperCase(Locale.ROOT).replaceAll("[\\s\\[\\]]", "");
        return Arrays.stream(map.split(",")).map(pair -> pair.split(":")).filter(pair -> pair.length == 2 && names.contains(pair[0]))
            .map(pair -> pair[1]).collect(Collectors.toSet());
    }

    private static int rank(String listener) {
        if (listener.startsWith("CONTROLLER:")) {
            return 2;
        }
        return listener.startsWith("PLAINTEXT:") || listener.startsWith("EXTERNAL:") ? 0 : 1;
    }
}
