package dev.klamm.takeover;

import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;

/** Takes over in a Spring Boot application that a main method starts, and refuses a switch among its properties, which come too late. */
final class BootHook implements ApplicationContextInitializer<ConfigurableApplicationContext> {
    @Override
    public void initialize(ConfigurableApplicationContext context) {
        boolean isKlamm = Takeover.install();
        if (context.getEnvironment().getProperty(Takeover.PROPERTY, Boolean.class, isKlamm) != isKlamm) {
            throw new IllegalStateException(Takeover.PROPERTY + " has no effect among the application's properties, as it holds for the whole "
                + "JVM: set it as a system property, or set the environment variable " + Takeover.VARIABLE);
        }
    }
}
