package dev.klamm.takeover;

import java.util.List;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;

/** Takes over where Spring runs without the JUnit Platform, such as in TestNG or a main method. */
final class SpringHook implements ContextCustomizerFactory, ApplicationContextInitializer<ConfigurableApplicationContext> {
    @Override
    public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
        Takeover.install();
        return null;
    }

    /** Also refuses a switch in the application's properties, which are read too late to take effect. */
    @Override
    public void initialize(ConfigurableApplicationContext context) {
        boolean isKlamm = Takeover.install();
        if (context.getEnvironment().getProperty(Takeover.PROPERTY, Boolean.class, isKlamm) != isKlamm) {
            throw new IllegalStateException(Takeover.PROPERTY + " has no effect among the application's properties, as it holds for the whole "
                + "JVM: set it as a system property, or set the environment variable " + Takeover.VARIABLE);
        }
    }
}
