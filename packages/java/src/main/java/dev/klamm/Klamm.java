package dev.klamm;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * A Kafka broker in a process of its own. It exits with this JVM, even if that is killed.
 *
 * <pre>{@code
 * try (var kafka = Klamm.start()) {
 *     properties.put("bootstrap.servers", kafka.bootstrapServers());
 * }
 * }</pre>
 */
public final class Klamm implements AutoCloseable {
    /** Name of the Spring property that has the URL of the schema registry. */
    public static final String SCHEMA_REGISTRY_URL = "klamm.schema-registry-url";

    private static final Pattern READY = Pattern.compile("klamm ready: kafka=(\\S+)(?: admin=(\\S+))?(?: schema-registry=(\\S+))?.*");
    private static final String WARNING = "klamm warning: ";
    private static final long START_TIMEOUT_SECONDS = 60;
    private static final long STOP_TIMEOUT_SECONDS = 30;

    private final Process process;
    private final LastLines log;
    private final String bootstrapServers;
    private final String adminUrl;
    private final String schemaRegistryUrl;

    private Klamm(Process process, LastLines log, Matcher ready) {
        this.process = process;
        this.log = log;
        bootstrapServers = ready.group(1);
        adminUrl = ready.group(2);
        schemaRegistryUrl = Objects.requireNonNullElse(ready.group(3), "");
    }

    /** Starts a broker on a free port, with data that is removed when it stops. */
    public static Klamm start() {
        return with().start();
    }

    /** Returns false if the class path has no klamm program for this platform, and KLAMM_BIN names none. */
    public static boolean hasProgram() {
        return Program.exists();
    }

    /** Returns a builder for a broker with other settings than the defaults. */
    public static Builder with() {
        return new Builder();
    }

    /**
     * Fills a cluster with the topics, schemas, records, offsets and ACLs of a YAML file.
     *
     * @throws IllegalStateException with the reason, if the file is wrong or the cluster does not take it
     */
    public static void seed(String bootstrapServers, Path file) {
        seed(bootstrapServers, file, Instant.now());
    }

    /**
     * Fills a cluster whose clock shows this time, from which times such as {@code -2h} count.
     *
     * @throws IllegalStateException with the reason, if the file is wrong or the cluster does not take it
     */
    public static void seed(String bootstrapServers, Path file, Instant now) {
        Process seeding = run(List.of(
            Program.path().toString(), "seed", file.toString(), "--bootstrap-server", bootstrapServers, "--now", now.toString()), "");
        try (InputStream errors = seeding.getErrorStream()) {
            String reason = new String(errors.readAllBytes(), StandardCharsets.UTF_8);
            if (seeding.onExit().join().exitValue() != 0) {
                throw new IllegalStateException(reason.trim());
            }
            if (!reason.isEmpty()) {
                System.err.println("klamm seed: " + reason.trim());
            }
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Returns the address for Kafka clients, as HOST:PORT. */
    public String bootstrapServers() {
        return bootstrapServers;
    }

    /** Returns the URL of the schema registry, which starts when its first client connects. */
    public String schemaRegistryUrl() {
        return schemaRegistryUrl;
    }

    /** Returns the base URL of /metrics, /healthz and /readyz. */
    public String adminUrl() {
        return adminUrl;
    }

    /** Returns the process ID of the broker. */
    public long pid() {
        return process.pid();
    }

    /** Returns the last log lines of the broker. */
    public String log() {
        return log.text();
    }

    /** Returns true until the process of the broker has exited. */
    public boolean isRunning() {
        return process.isAlive();
    }

    /** Stops the broker after it has handed its partitions to the other nodes of its cluster. */
    public void shutDown() {
        // Process.destroy also closes standard input, at which the broker exits at once.
        process.toHandle().destroy();
        process.onExit().join();
        close();
    }

    /** Stops the broker. */
    @Override
    public void close() {
        terminate(process);
    }

    private static Process run(List<String> command, String javaOptions) {
        ProcessBuilder builder = new ProcessBuilder(command);
        if (!javaOptions.isEmpty()) {
            // Of the variables with system properties, this one takes precedence.
            builder.environment().merge("_JAVA_OPTIONS", javaOptions, String::concat);
        }
        // The broker then ignores the KAFKA_* variables of the application under test.
        builder.environment().merge("KLAMM_SHARED_ENVIRONMENT", "1", (given, on) -> given.isEmpty() ? on : given);
        builder.environment().merge("KLAMM_SCHEMA_REGISTRY", "on-demand", (given, usual) -> given.isEmpty() ? usual : given);
        // The broker then prefers `listeners` to --listen, prints warnings about its settings, and leaves the process group that gets Ctrl-C.
        builder.environment().put("KLAMM_TEST_HELPER", "1");
        try {
            return builder.start();
        } catch (IOException error) {
            throw new UncheckedIOException("cannot run klamm; if the file system of java.io.tmpdir forbids programs, "
                + "choose another directory", error);
        }
    }

    private static void terminate(Process process) {
        process.destroy();
        try {
            if (!process.waitFor(STOP_TIMEOUT_SECONDS, TimeUnit.SECONDS)) {
                process.destroyForcibly().waitFor();
            }
        } catch (InterruptedException interrupted) {
            process.destroyForcibly();
            Thread.currentThread().interrupt();
        }
    }

    /** Settings of a broker. */
    public static final class Builder {
        private final List<String> arguments = new ArrayList<>();
        private final StringBuilder javaOptions = new StringBuilder();
        private Path dataDirectory;
        private int port;
        private boolean isKept;

        private Builder() {
        }

        /** Creates a topic: {@code orders}, {@code orders:3}, {@code orders:3:compact}. */
        public Builder topic(String topic) {
            return argument("--topic", topic);
        }

        /**
         * Sets a key of the broker's configuration, such as {@code log.retention.ms} or {@code listeners}. A collection is a list
         * of values. An unknown key gives a warning on standard error.
         */
        public Builder config(String key, Object value) {
            Object text = value instanceof Collection<?> values
                ? values.stream().map(String::valueOf).collect(Collectors.joining(",")) : value;
            return argument("--override", key + "=" + text);
        }

        /** Sets several keys of the broker's configuration. */
        public Builder config(Map<String, ?> values) {
            values.forEach(this::config);
            return this;
        }

        /** Sets a system property that Kafka would read from its JVM, such as {@code java.security.auth.login.config}. */
        public Builder systemProperty(String name, String value) {
            // The variable has no escapes, so a single quote goes between double ones.
            javaOptions.append(" '-D").append((name + "=" + value).replace("'", "'\"'\"'")).append('\'');
            return this;
        }

        /** Keeps the data in a directory after the broker has stopped. */
        public Builder dataDirectory(Path directory) {
            dataDirectory = directory;
            return this;
        }

        /** Sets the port for clients; the default is a free one. If {@code listeners} is set, one of them must have it. */
        public Builder port(int port) {
            this.port = port;
            return this;
        }

        /** Makes the broker a further node of the cluster that another broker is in. */
        public Builder join(Klamm other) {
            return argument("--join", other.bootstrapServers());
        }

        /** Serves the lab at {@link Klamm#adminUrl}, with a cluster for each test. */
        public Builder lab() {
            arguments.add("--lab");
            return this;
        }

        /** Lets the broker run on after this JVM, until it is killed. */
        public Builder keep(boolean isKept) {
            this.isKept = isKept;
            return this;
        }

        private Builder argument(String option, String value) {
            arguments.add(option);
            arguments.add(value);
            return this;
        }

        /**
         * Starts the broker and returns when it is ready.
         *
         * @throws IllegalStateException with the last log lines, if the broker does not become ready
         */
        public Klamm start() {
            List<String> command = new ArrayList<>(List.of(Program.path().toString(), "--listen", "127.0.0.1:" + port,
                "--admin-listen", "127.0.0.1:0"));
            if (!isKept) {
                // The broker exits when its standard input, a pipe from this JVM, is closed.
                command.add("--end-with-stdin");
            }
            command.addAll(dataDirectory == null ? List.of("--ephemeral") : List.of("--data-dir", dataDirectory.toString()));
            command.addAll(arguments);
            Process process = run(command, javaOptions.toString());
            LastLines log = new LastLines();
            CompletableFuture<Matcher> ready = new CompletableFuture<>();
            Lines.read(process.getErrorStream(), log::add).thenRun(() ->
                ready.completeExceptionally(new IllegalStateException("klamm exited")));
            Lines.read(process.getInputStream(), line -> {
                Matcher matcher = READY.matcher(line);
                if (matcher.matches()) {
                    ready.complete(matcher);
                } else if (line.startsWith(WARNING)) {
                    System.err.println(line);
                }
            });
            try {
                return new Klamm(process, log, ready.get(START_TIMEOUT_SECONDS, TimeUnit.SECONDS));
            } catch (ExecutionException exited) {
                terminate(process);
                throw new IllegalStateException("klamm exited with code " + process.exitValue() + ":\n" + log.text());
            } catch (TimeoutException late) {
                terminate(process);
                throw new IllegalStateException("klamm was not ready within " + START_TIMEOUT_SECONDS + " s:\n" + log.text());
            } catch (InterruptedException interrupted) {
                terminate(process);
                Thread.currentThread().interrupt();
                throw new IllegalStateException("interrupted while klamm was starting", interrupted);
            }
        }
    }
}
