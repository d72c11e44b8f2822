package dev.klamm.takeover;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;

/** A directory that is removed even if this JVM is killed: a shell does so when its standard input, a pipe from here, is closed. */
final class TemporaryDirectory {
    /** A broker that ends with the same JVM may still be writing at the first attempt. */
    private static final String REMOVER = "trap '' HUP INT QUIT TERM; read -r line; rm -rf \"$0\" || { sleep 1; rm -rf \"$0\"; }";

    private final Path path;
    private final Process remover;

    TemporaryDirectory() {
        try {
            path = Files.createTempDirectory("klamm-spring");
            remover = new ProcessBuilder("/bin/sh", "-c", REMOVER, path.toString()).redirectError(ProcessBuilder.Redirect.DISCARD).start();
        } catch (IOException error) {
            throw new UncheckedIOException("cannot make a directory for klamm in " + System.getProperty("java.io.tmpdir"), error);
        }
    }

    Path path() {
        return path;
    }

    void remove() {
        try {
            remover.getOutputStream().close();
        } catch (IOException error) {
            throw new UncheckedIOException("cannot remove " + path, error);
        }
        remover.onExit().join();
    }
}
