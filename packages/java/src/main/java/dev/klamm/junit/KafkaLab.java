package dev.klamm.junit;

import dev.klamm.Klamm;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.Socket;
import java.net.URI;
import java.net.URL;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** A Kafka cluster for one test, which can be broken and questioned. */
public final class KafkaLab implements AutoCloseable {
    private static final Duration TIMEOUT = Duration.ofSeconds(30);
    private static final Pattern STATUS = Pattern.compile("HTTP/1.1 (\\d+)");
    private static final Pattern LENGTH = Pattern.compile("(?i)content-length: *(\\d+)");
    private static final Pattern WARNING = Pattern.compile("(?im)^klamm-warning: *(.+)");

    private final URI lab;
    /** The cluster ends when this connection closes, however that comes. */
    private final Socket connection;
    private final String name;
    private final String bootstrapServers;
    private final String schemaRegistryUrl;
    private final boolean isKept;
    private boolean hasBase;

    KafkaLab(String url, KlammTest wishes, boolean isKept) {
        lab = URI.create(url.contains("://") ? url : "http://" + url);
        this.isKept = isKept;
        Map<String, String> config = new LinkedHashMap<>();
        for (String pair : wishes.config()) {
            String[] parts = pair.split("=", 2);
            if (parts.length < 2) {
                throw new IllegalArgumentException("config \"" + pair + "\" of @KlammTest has no value: write key=value");
            }
            config.put(parts[0].strip(), parts[1].strip());
        }
        Map<String, Object> plan = new LinkedHashMap<>(Map.of("topics", List.of(wishes.topics()), "config", config, "keep", isKept));
        if (wishes.nodes() != 0) {
            plan.put("nodes", wishes.nodes());
        }
        if (!wishes.from().isEmpty()) {
            plan.put("from", wishes.from());
        }
        try {
            connection = connect();
            String made = send(connection, "POST", "/lab/clusters", Json.write(plan));
            name = field(made, "name");
            bootstrapServers = field(made, "bootstrap_servers");
            schemaRegistryUrl = field(made, "schema_registry_url");
            ((List<?>) Json.field(made, "warnings")).forEach(warning -> System.err.println("klamm warning: " + warning));
        } catch (IOException error) {
            throw new UncheckedIOException("cannot use the lab at " + url, error);
        }
    }

    String name() {
        return name;
    }

    /** Removes all rules, and lets the clock run. */
    void calm() {
        ask("DELETE", "/faults", null);
        clock().go();
    }

    /** Keeps the state of the cluster at the first call, and puts the cluster back to it at each further one. */
    void goBack() {
        ask("POST", hasBase ? "/reset" : "/snapshots", null);
        hasBase = true;
    }

    /** Returns the address for Kafka clients. */
    public String bootstrapServers() {
        return bootstrapServers;
    }

    /** Returns the URL of the cluster's schema registry, which starts when its first client connects. */
    public String schemaRegistryUrl() {
        return schemaRegistryUrl;
    }

    /** Fills the cluster with the topics, schemas, records, offsets and ACLs of a YAML file: on the class path, or in the working directory. */
    public void seed(String file) {
        URL resource = Thread.currentThread().getContextClassLoader().getResource(file);
        boolean isFile = resource != null && resource.getProtocol().equals("file");
        Klamm.seed(bootstrapServers, isFile ? Path.of(URI.create(resource.toString())) : Path.of(file), clock().now());
    }

    /** Appends a record with a text and no key to a topic that exists, and returns when it is acknowledged. */
    public void produce(String topic, String value) {
        produce(topic, new NewRecord().value(value));
    }

    /** Appends records to a topic that exists, and returns when they are acknowledged. */
    public void produce(String topic, NewRecord... records) {
        List<Object> lines = Arrays.stream(records).map(NewRecord::fields).collect(Collectors.toList());
        ask("POST", recordsOf(topic), Json.write(Map.of("records", lines)));
    }

    /** Returns the records that a read_committed consumer gets, by partition and offset. */
    public List<StoredRecord> records(String topic) {
        List<?> lines = (List<?>) Json.parse(ask("GET", recordsOf(topic), null));
        return lines.stream().map(line -> new StoredRecord((Map<?, ?>) line)).collect(Collectors.toList());
    }

    /** Keeps the state of the cluster under a name. */
    public void snapshot(String name) {
        ask("POST", "/snapshots", name);
    }

    /** Puts the cluster back into the state of a snapshot. Clients go on. */
    public void reset(String snapshot) {
        ask("POST", "/reset", snapshot);
    }

    /** Does the same as the restore of a backup, after which clients meet ids and epochs that they do not expect. */
    public void resetLikeARestore(String snapshot) {
        ask("POST", "/reset", Json.write(Map.of("snapshot", snapshot, "like_a_restore", true)));
    }

    /** Returns the clock of the cluster. */
    public Clock clock() {
        return new Clock();
    }

    /** Adds a rule such as {@code Produce topic=orders after cut}. */
    public Fault fault(String rule) {
        return new Fault(field(ask("POST", "/faults", rule), "id"));
    }

    /** Lets the requests go that a rule with {@code hold=NAME} holds. */
    public void release(String name) {
        ask("POST", "/release", name);
    }

    /** Does something to the cluster, such as {@code delete-records topic=orders before=100}. */
    public void run(String event) {
        ask("POST", "/events", event);
    }

    /** Waits half a minute at most until something is true, such as {@code group billing has no lag}. */
    public void await(String condition) {
        await(condition, TIMEOUT);
    }

    /** Waits until something is true. The exception says what is missing when the time is over. */
    public void await(String condition, Duration timeout) {
        ask("POST", "/wait?timeout=" + timeout.toMillis() + "ms", condition);
    }

    /** Returns the last requests of clients as JSON, the oldest first. */
    public String requests() {
        return ask("GET", "/requests", null);
    }

    /** Deletes the cluster with its data. */
    @Override
    public void close() {
        try {
            if (!isKept && !connection.isClosed()) {
                ask("DELETE", "", null);
            }
        } catch (IllegalStateException | UncheckedIOException gone) {
            // The cluster or its broker has ended already.
        }
        try {
            connection.close();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** A rule about requests. */
    public final class Fault {
        private final String id;

        private Fault(String id) {
            this.id = id;
        }

        /** Waits until the rule has changed so many requests, and returns their number. Throws if an event of the rule has failed. */
        public long hits(long atLeast) {
            String query = "/hits?atleast=" + atLeast + "&timeout=" + TIMEOUT.toMillis() + "ms";
            return Long.parseLong(field(ask("GET", "/faults/" + id + query, null), "hits"));
        }

        /** Removes the rule. Requests that it holds go on. */
        public void remove() {
            ask("DELETE", "/faults/" + id, null);
        }
    }

    /** The time of the cluster, which decides about retention, sessions and transactions. */
    public final class Clock {
        private Clock() {
        }

        /** Returns the time. */
        public Instant now() {
            return Instant.parse(field(ask("GET", "/clock", null), "now"));
        }

        /** Stops the clock. */
        public void stop() {
            ask("POST", "/clock", "stop");
        }

        /** Lets the clock run again. */
        public void go() {
            ask("POST", "/clock", "go");
        }

        /**
         * Puts the clock forward, such as by {@code 7d}, and returns what was removed or expired.
         * Members of groups stay, unless {@code 7d sessions=expire} says otherwise.
         */
        public List<String> forward(String by) {
            return happened(ask("POST", "/clock", "forward " + by));
        }

        /** Puts the clock forward to a time such as {@code 2027-01-01T00:00:00Z}, and returns what was removed or expired. */
        public List<String> to(String time) {
            return happened(ask("POST", "/clock", "to " + time));
        }
    }

    private Socket connect() throws IOException {
        return new Socket(lab.getHost(), lab.getPort() < 0 ? 80 : lab.getPort());
    }

    private String ask(String method, String rest, String body) {
        try (Socket socket = connect()) {
            return send(socket, method, "/lab/clusters/" + name + rest, body);
        } catch (IOException error) {
            throw new UncheckedIOException("cannot use the lab at " + lab, error);
        }
    }

    private String send(Socket socket, String method, String target, String body) throws IOException {
        byte[] content = body == null ? new byte[0] : body.getBytes(StandardCharsets.UTF_8);
        String head = method + " " + target + " HTTP/1.1\r\nHost: " + lab.getHost() + "\r\nContent-Length: " + content.length + "\r\n\r\n";
        socket.getOutputStream().write(head.getBytes(StandardCharsets.US_ASCII));
        socket.getOutputStream().write(content);
        InputStream input = socket.getInputStream();
        ByteArrayOutputStream read = new ByteArrayOutputStream();
        while (!read.toString(StandardCharsets.US_ASCII).endsWith("\r\n\r\n")) {
            int next = input.read();
            if (next < 0) {
                throw new IOException("the lab closed the connection");
            }
            read.write(next);
        }
        String headers = read.toString(StandardCharsets.US_ASCII);
        Matcher length = LENGTH.matcher(headers);
        String answer = new String(input.readNBytes(length.find() ? Integer.parseInt(length.group(1)) : 0), StandardCharsets.UTF_8);
        Matcher status = STATUS.matcher(headers);
        if (!status.find() || Integer.parseInt(status.group(1)) >= 400) {
            throw new IllegalStateException(answer.contains("\"error\"") ? field(answer, "error") : "start klamm with --lab");
        }
        WARNING.matcher(headers).results().forEach(warning -> System.err.println("klamm warning: " + warning.group(1)));
        return answer;
    }

    private static String recordsOf(String topic) {
        return "/topics/" + URLEncoder.encode(topic, StandardCharsets.UTF_8) + "/records";
    }

    /** Returns a text or number of a JSON object. */
    private static String field(String json, String name) {
        return Json.field(json, name).toString();
    }

    /** Returns what a change of the clock removed or expired. */
    private static List<String> happened(String json) {
        return ((List<?>) Json.field(json, "happened")).stream().map(Object::toString).collect(Collectors.toList());
    }
}
