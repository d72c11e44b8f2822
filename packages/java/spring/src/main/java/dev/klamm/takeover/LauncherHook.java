package dev.klamm.takeover;

import org.junit.platform.launcher.LauncherSession;
import org.junit.platform.launcher.LauncherSessionListener;

/** Takes over before the JUnit Platform looks at any test class. */
public final class LauncherHook implements LauncherSessionListener {
    /** For the service loader. */
    public LauncherHook() {
    }

    @Override
    public void launcherSessionOpened(LauncherSession session) {
        Takeover.install();
    }
}
