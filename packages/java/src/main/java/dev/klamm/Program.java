package dev.klamm;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Locale;

/** The klamm program: KLAMM_BIN if that is set, otherwise a copy of the one on the class path. */
final class Program {
    private static final String NAMED = System.getenv().getOrDefault("KLAMM_BIN", "");
    private static Path unpacked;

    private Program() {
    }

    static boolean exists() {
        return !NAMED.isEmpty() || resource() != null;
    }

    static synchronized Path path() {
        if (!NAMED.isEmpty()) {
            return Path.of(NAMED);
        }
        if (unpacked == null) {
            unpacked = unpack();
        }
        return unpacked;
    }

    private static String platform() {
        String system = System.getProperty("os.name").startsWith("Mac") ? "macos" : System.getProperty("os.name").toLowerCase(Locale.ROOT);
        return system + "-" + System.getProperty("os.arch").replace("amd64", "x86_64").replace("arm64", "aarch64");
    }

    /** Asks the class loader, as the program may be in a jar of its own, which is another module. */
    private static URL resource() {
        return Program.class.getClassLoader().getResource("dev/klamm/" + platform() + "/klamm");
    }

    private static Path unpack() {
        URL resource = resource();
        if (resource == null) {
            throw new IllegalStateException("the class path has no klamm program for " + platform()
                + ": set the environment variable KLAMM_BIN to one");
        }
        try (InputStream program = resource.openStream()) {
            Path directory = Files.createTempDirectory("klamm");
            Path file = directory.resolve("klamm");
            // Deleted in the reverse order.
            directory.toFile().deleteOnExit();
            file.toFile().deleteOnExit();
            Files.copy(program, file);
            Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rwx------"));
            return file;
        } catch (IOException error) {
            throw new UncheckedIOException("cannot write the klamm program to " + System.getProperty("java.io.tmpdir"), error);
        }
    }
}
