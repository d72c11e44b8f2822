package dev.klamm.spring;

import java.util.List;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;
import org.springframework.util.ClassUtils;

/** Adds a broker to the application context of tests with {@link EmbeddedKafka}. Spring calls it for every test. */
final class KlammContextCustomizerFactory implements ContextCustomizerFactory {
    private static final boolean HAS_KAFKA =
        ClassUtils.isPresent("org.springframework.kafka.test.EmbeddedKafkaBroker", KlammContextCustomizerFactory.class.getClassLoader());

    @Override
    public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
        if (!HAS_KAFKA) {
            return null;
        }
        EmbeddedKafka settings = TestContextAnnotationUtils.findMergedAnnotation(test, EmbeddedKafka.class);
        return settings == null ? null : new Customizer(settings);
    }

    /** Contexts with equal customizers are shared between tests, and so is their broker. */
    private static final class Customizer implements ContextCustomizer {
        private final EmbeddedKafka settings;

        Customizer(EmbeddedKafka settings) {
            this.settings = settings;
        }

        @Override
        public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
            EmbeddedKafkaBroker broker = KlammBroker.start(settings, context.getEnvironment()::resolvePlaceholders);
            ((GenericApplicationContext) context)
                .registerBean(EmbeddedKafkaBroker.BEAN_NAME, EmbeddedKafkaBroker.class, () -> broker);
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof Customizer customizer && settings.equals(customizer.settings);
        }

        @Override
        public int hashCode() {
            return settings.hashCode();
        }
    }
}
