package dev.klamm.spring;

import java.io.IOException;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The system properties about security that Spring's brokers read from the JVM of the test, and that klamm's process has to be given. */
final class SecurityProperties {
    private static final String LOGIN_CONFIG = "java.security.auth.login.config";
    private static final String TRUST_STORE = "javax.net.ssl.trustStore";
    private static final Pattern PLACEHOLDER = Pattern.compile("\\$\\{([^}]+)}");

    private SecurityProperties() {
    }

    /** Returns the properties for listeners with these protocols. Without TLS and SASL, they belong to the application alone. */
    static Map<String, String> of(Set<String> protocols) {
        List<String> prefixes = new ArrayList<>();
        String referring = "";
        if (protocols.stream().anyMatch(protocol -> !protocol.equals("PLAINTEXT"))) {
            prefixes.add(TRUST_STORE);
        }
        if (protocols.stream().anyMatch(protocol -> protocol.startsWith("SASL"))) {
            prefixes.addAll(List.of("java.security.krb5.", "org.apache.kafka.sasl."));
            String location = System.getProperty(LOGIN_CONFIG, "");
            String text = read(location);
            // A file without a section for brokers belongs to the application's clients.
            if (text.isEmpty() || text.contains("KafkaServer")) {
                prefixes.add(LOGIN_CONFIG);
                referring = location + text;
            }
        }
        Map<String, String> properties = new TreeMap<>();
        for (String name : System.getProperties().stringPropertyNames()) {
            if (prefixes.stream().anyMatch(name::startsWith) || referring.contains("${" + name + "}")) {
                properties.put(name, System.getProperty(name));
            }
        }
        return properties;
    }

    /** Returns the text of a JAAS file. Its location is a path or a URL, after an optional "=". */
    private static String read(String location) {
        String path = PLACEHOLDER.matcher(location.replaceFirst("^=", "").replace("${/}", "/"))
            .replaceAll(found -> Matcher.quoteReplacement(System.getProperty(found.group(1), "")));
        try {
            if (path.startsWith("file:")) {
                path = URLDecoder.decode(path.substring("file:".length()).replace("+", "%2B"), StandardCharsets.UTF_8);
            }
            return new String(Files.readAllBytes(Path.of(path)), StandardCharsets.UTF_8);
        } catch (IOException | IllegalArgumentException unreadable) {
            // The broker reports this if it needs the file.
            return "";
        }
    }
}
