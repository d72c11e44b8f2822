package dev.klamm.takeover;

import java.util.List;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;

/** Takes over where Spring's tests run without the JUnit Platform, such as in JUnit 4 or TestNG. */
final class TestContextHook implements ContextCustomizerFactory {
    @Override
    public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
        Takeover.install();
        return null;
    }
}
