package dev.klamm.junit;

import java.util.Arrays;
import java.util.Optional;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ExtensionContext.Store.CloseableResource;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;

/** Passes the clusters of {@link KlammTest} to tests, and prints the last requests of a test that failed. */
final class LabExtension implements ParameterResolver, BeforeEachCallback, AfterEachCallback {
    private static final Namespace NAMESPACE = Namespace.create(LabExtension.class);
    /** Name of a class that is there only for those who use it. */
    private static final String SPRING = "org.springframework.test.context.junit.jupiter.SpringExtension";

    /** Ends a cluster after its test. JUnit 5.13 and newer expect the second interface. */
    private static final class Held implements CloseableResource, AutoCloseable {
        private final KafkaLab cluster;

        Held(KafkaLab cluster) {
            this.cluster = cluster;
        }

        @Override
        public void close() {
            cluster.close();
        }
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        if (hasSpring(context)) {
            SpringCluster.begin(context);
        }
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == KafkaLab.class
            && !(hasSpring(context) && SpringCluster.sets(parameter, context));
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        if (context.getTestMethod().isEmpty()) {
            // What @BeforeAll does must not become part of the state that all classes with the same application context begin with.
            beforeEach(context);
        }
        return cluster(context).orElseGet(() -> {
            KlammTest wishes = wishes(context)
                .orElseThrow(() -> new IllegalStateException("KafkaLab needs @KlammTest at the class or the method"));
            KafkaLab cluster = Lab.cluster(wishes, context.getDisplayName());
            context.getStore(NAMESPACE).put(wishes, new Held(cluster));
            return cluster;
        });
    }

    @Override
    public void afterEach(ExtensionContext context) {
        if (context.getExecutionException().isPresent()) {
            cluster(context).ifPresent(cluster ->
                System.err.println("last requests to " + cluster.bootstrapServers() + ": " + cluster.requests()));
        }
    }

    /** Returns the cluster that a test has already. One of @BeforeAll is also that of the tests, except those with wishes of their own. */
    private static Optional<KafkaLab> cluster(ExtensionContext context) {
        return wishes(context).map(wishes -> context.getStore(NAMESPACE).get(wishes, Held.class)).map(held -> held.cluster)
            .or(() -> hasSpring(context) && !AnnotationSupport.isAnnotated(context.getTestMethod(), KlammTest.class)
                ? SpringCluster.of(context) : Optional.empty());
    }

    /** Returns the annotation at the method, its class, or one around that. */
    private static Optional<KlammTest> wishes(ExtensionContext context) {
        return AnnotationSupport.findAnnotation(context.getElement(), KlammTest.class)
            .or(() -> context.getParent().flatMap(LabExtension::wishes));
    }

    private static boolean hasSpring(ExtensionContext context) {
        return AnnotationSupport.findRepeatableAnnotations(context.getElement(), ExtendWith.class).stream()
            .flatMap(extended -> Arrays.stream(extended.value()))
            .anyMatch(extension -> extension.getName().equals(SPRING))
            || context.getParent().filter(LabExtension::hasSpring).isPresent();
    }
}
