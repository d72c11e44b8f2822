import java.io.IOException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.exceptions.RestClientException;
import org.apache.flink.avro.shaded.org.apache.avro.Schema;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericDatumReader;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericRecord;
import org.apache.flink.avro.shaded.org.apache.avro.io.DecoderFactory;
import org.apache.flink.formats.avro.registry.confluent.ConfluentRegistryAvroDeserializationSchema;
import org.apache.flink.formats.avro.registry.confluent.ConfluentRegistryAvroSerializationSchema;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Apache Flink's Avro serde for Confluent's registry, with Kafka's Java clients. ../setup describes the arguments. */
public final class Client {
    private Client() {}

    public static void main(String[] arguments) throws Exception {
        if (!arguments[1].equals("avsc")) throw new IllegalArgumentException("Flink's serde supports only Avro");
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[2], "fetch.max.wait.ms", 100);
        var rest = List.of(arguments).subList(5, arguments.length);
        switch (arguments[0]) {
            case "write" -> write(settings, arguments[3], arguments[4], rest);
            case "read" -> read(settings, arguments[3], Integer.parseInt(arguments[4]), rest);
            default -> throw new IllegalArgumentException("no action " + arguments[0]);
        }
    }

    /** The serde resolves references when it reads, but registers its own schema with all types inline. */
    private static Schema schema(String version) throws IOException {
        var parser = new Schema.Parser();
        parser.parse(Files.readString(Path.of("customer.avsc")));
        return parser.parse(Files.readString(Path.of("order-" + version + ".avsc")));
    }

    private static void write(Map<String, Object> settings, String url, String topic, List<String> records) throws Exception {
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            for (int i = 0; i < records.size(); i += 2) {
                var schema = schema(records.get(i));
                var json = DecoderFactory.get().jsonDecoder(schema, records.get(i + 1));
                var record = new GenericDatumReader<GenericRecord>(schema).read(null, json);
                var serializer = ConfluentRegistryAvroSerializationSchema.forGeneric(topic + "-value", schema, url);
                try {
                    producer.send(new ProducerRecord<>(topic, serializer.serialize(record))).get();
                    System.out.println("written");
                } catch (RuntimeException error) {
                    Throwable cause = error;
                    while (cause.getCause() != null) cause = cause.getCause();
                    if (!(cause instanceof RestClientException refusal)) throw error;
                    System.out.println("refused " + refusal.getStatus());
                }
            }
        }
    }

    private static void read(Map<String, Object> settings, String url, int count, List<String> topics) throws IOException {
        var deserializer = ConfluentRegistryAvroDeserializationSchema.forGeneric(schema("2"), url);
        var output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(topics.stream().map(topic -> new TopicPartition(topic, 0)).toList());
            consumer.seekToBeginning(consumer.assignment());
            while (count > 0) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    output.println(deserializer.deserialize(record.value()));
                    count--;
                }
            }
        }
    }
}
