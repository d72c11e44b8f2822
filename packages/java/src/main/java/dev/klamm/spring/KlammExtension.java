package dev.klamm.spring;

import java.lang.reflect.Field;
import java.util.Arrays;
import java.util.function.Function;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ExtensionContext.Store;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.TestInstanceFactoryContext;
import org.junit.jupiter.api.extension.TestInstancePreConstructCallback;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.condition.EmbeddedKafkaCondition;
import org.springframework.test.context.junit.jupiter.SpringExtension;

/** Starts the broker of {@link EmbeddedKafka} for tests without an application context, and passes it to their methods. */
final class KlammExtension implements BeforeAllCallback, TestInstancePreConstructCallback, ParameterResolver {
    /** Offers a broker through {@link EmbeddedKafkaCondition#getBroker}, and stops it after its class. */
    private static final class Held implements Store.CloseableResource, AutoCloseable {
        private final ThreadLocal<EmbeddedKafkaBroker> offered = brokersOfCondition();
        private final KlammBroker broker;

        Held(EmbeddedKafka settings) {
            broker = KlammBroker.start(settings, Function.identity());
            offered.set(broker);
        }

        @Override
        public void close() {
            offered.remove();
            broker.destroy();
        }

        /** The condition has no setter, and fills this field only for Spring's own annotation. */
        @SuppressWarnings("unchecked")
        private static ThreadLocal<EmbeddedKafkaBroker> brokersOfCondition() {
            try {
                Field field = EmbeddedKafkaCondition.class.getDeclaredField("BROKERS");
                field.setAccessible(true);
                return (ThreadLocal<EmbeddedKafkaBroker>) field.get(null);
            } catch (ReflectiveOperationException error) {
                throw new IllegalStateException("klamm's @EmbeddedKafka does not support this version of spring-kafka-test: "
                    + "use Spring's annotation with dev.klamm:klamm-spring", error);
            }
        }
    }

    /** With {@code @TestInstance(PER_CLASS)}, the instance is made before {@link #beforeAll}. */
    @Override
    public void preConstructTestInstance(TestInstanceFactoryContext factory, ExtensionContext context) {
        beforeAll(context);
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        Class<?> test = context.getRequiredTestClass();
        boolean hasApplicationContext = AnnotatedElementUtils.findAllMergedAnnotations(test, ExtendWith.class).stream()
            .flatMap(extended -> Arrays.stream(extended.value()))
            .anyMatch(SpringExtension.class::isAssignableFrom);
        EmbeddedKafka settings = AnnotatedElementUtils.findMergedAnnotation(test, EmbeddedKafka.class);
        // A nested class uses the broker of the class around it.
        if (!hasApplicationContext && settings != null && held(context) == null) {
            store(context).put(Held.class, new Held(settings));
        }
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        Class<?> type = parameter.getParameter().getType();
        return (type == EmbeddedKafkaBroker.class || type == KlammBroker.class) && held(context) != null;
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        return held(context).broker;
    }

    private static Held held(ExtensionContext context) {
        return store(context).get(Held.class, Held.class);
    }

    private static Store store(ExtensionContext context) {
        return context.getStore(Namespace.create(KlammExtension.class));
    }
}
