package dev.klamm.junit;

import dev.klamm.Klamm;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.springframework.beans.factory.support.DefaultListableBeanFactory;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;
import org.springframework.test.context.junit.jupiter.SpringExtension;
import org.springframework.util.ClassUtils;

/** Adds a cluster to the application context of classes with {@link KlammTest}. Spring calls it for every test. */
final class SpringCluster implements ContextCustomizerFactory {
    private static final boolean HAS_LISTENERS =
        ClassUtils.isPresent("org.springframework.kafka.config.KafkaListenerEndpointRegistry", SpringCluster.class.getClassLoader());

    /** Puts the cluster back to the state that it had when the application context was ready. */
    static void begin(ExtensionContext test) {
        of(test).ifPresent(cluster -> {
            cluster.calm();
            if (HAS_LISTENERS) {
                Listeners.reset(SpringExtension.getApplicationContext(test), cluster);
            } else {
                cluster.goBack();
            }
        });
    }

    /** Returns the cluster of a test's application context, which has none if only methods have the annotation. */
    static Optional<KafkaLab> of(ExtensionContext test) {
        return Optional.ofNullable(SpringExtension.getApplicationContext(test).getBeanProvider(KafkaLab.class).getIfAvailable());
    }

    /** True for a parameter that Spring sets, such as one with {@code @Autowired}: JUnit allows only one to do so. */
    static boolean sets(ParameterContext parameter, ExtensionContext test) {
        return new SpringExtension().supportsParameter(parameter, test);
    }

    @Override
    public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
        KlammTest wishes = TestContextAnnotationUtils.findMergedAnnotation(test, KlammTest.class);
        return wishes == null ? null : new Customizer(wishes);
    }

    /** Contexts with equal customizers are shared between tests, and so is their cluster. */
    private static final class Customizer implements ContextCustomizer {
        private final KlammTest wishes;

        Customizer(KlammTest wishes) {
            this.wishes = wishes;
        }

        @Override
        public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
            KafkaLab cluster = Lab.cluster(wishes, configuration.getTestClass().getSimpleName());
            String name = KafkaLab.class.getName();
            context.getEnvironment().getPropertySources().addFirst(new MapPropertySource(name, Map.of(
                "spring.kafka.bootstrap-servers", cluster.bootstrapServers(), Klamm.SCHEMA_REGISTRY_URL, cluster.schemaRegistryUrl())));
            DefaultListableBeanFactory beans = (DefaultListableBeanFactory) context.getBeanFactory();
            beans.registerSingleton(name, cluster);
            // The first to be registered is closed last, after the beans that are connected to it.
            beans.registerDisposableBean(name, cluster::close);
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof Customizer customizer && wishes.equals(customizer.wishes);
        }

        @Override
        public int hashCode() {
            return wishes.hashCode();
        }
    }
}
