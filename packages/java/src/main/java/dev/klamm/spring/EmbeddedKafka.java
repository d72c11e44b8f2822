package dev.klamm.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.core.annotation.AliasFor;
import org.springframework.kafka.test.EmbeddedKafkaBroker;

/**
 * Starts klamm for a test class, in place of the annotation of the same name in spring-kafka-test: change the import.
 * With the artifact {@code dev.klamm:klamm-spring}, Spring's own annotation starts klamm, and this one is not needed.
 *
 * <p>The attributes, the properties {@code spring.kafka.bootstrap-servers} and {@code spring.embedded.kafka.brokers}, and the
 * {@link EmbeddedKafkaBroker} as a bean or a parameter are the same. The property {@code klamm.schema-registry-url} has the
 * URL of a schema registry.
 */
@ExtendWith(KlammExtension.class)
@Target(ElementType.TYPE)
@Retention(RetentionPolicy.RUNTIME)
@Documented
@Inherited
public @interface EmbeddedKafka {
    /** Number of brokers. */
    @AliasFor("count")
    int value() default 1;

    /** Number of brokers. */
    @AliasFor("value")
    int count() default 1;

    /** Has no effect: klamm always stops in a controlled way. */
    boolean controlledShutdown() default false;

    /** Port of each broker; 0 is a free one. */
    int[] ports() default {0};

    /** Partitions of each topic. */
    int partitions() default 2;

    /** Topics to create. */
    String[] topics() default {};

    /** Configuration of the brokers, as {@code key=value}. */
    String[] brokerProperties() default {};

    /** Resource with further configuration of the brokers. */
    String brokerPropertiesLocation() default "";

    /** System property that is set to the addresses of the brokers. */
    String bootstrapServersProperty() default "spring.kafka.bootstrap-servers";

    /** Seconds to wait for the creation of topics. */
    int adminTimeout() default EmbeddedKafkaBroker.DEFAULT_ADMIN_TIMEOUT;

    /** Has no effect: klamm stores its own metadata, as Kafka does with KRaft. */
    boolean kraft() default false;

    /** A port other than 0 gives a warning, as no ZooKeeper runs. */
    int zookeeperPort() default 0;

    /** Has no effect, as no ZooKeeper runs. */
    int zkConnectionTimeout() default 18_000;

    /** Has no effect, as no ZooKeeper runs. */
    int zkSessionTimeout() default 18_000;
}
