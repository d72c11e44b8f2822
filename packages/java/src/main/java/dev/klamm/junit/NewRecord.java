package dev.klamm.junit;

import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** A record to write: {@code new NewRecord().key("o-1").value("apples")}. Key and value are null unless they are set. */
public final class NewRecord {
    private final Map<String, Object> fields = new LinkedHashMap<>();
    private final List<Object> headers = new ArrayList<>();

    /** Creates a record without key, value and headers. */
    public NewRecord() {
        fields.put("headers", headers);
    }

    /** Sets the key to a text in UTF-8. */
    public NewRecord key(String key) {
        return with("key", key);
    }

    /** Sets the key. */
    public NewRecord key(byte[] key) {
        return with("key", encoded(key));
    }

    /** Sets the value to a text in UTF-8. */
    public NewRecord value(String value) {
        return with("value", value);
    }

    /** Sets the value. */
    public NewRecord value(byte[] value) {
        return with("value", encoded(value));
    }

    /** Adds a header with a text in UTF-8. */
    public NewRecord header(String name, String value) {
        headers.add(Arrays.asList(name, value));
        return this;
    }

    /** Adds a header. */
    public NewRecord header(String name, byte[] value) {
        headers.add(Arrays.asList(name, encoded(value)));
        return this;
    }

    /** Sets the partition. By default it is that of the key, as a KafkaProducer chooses it. */
    public NewRecord partition(int partition) {
        return with("partition", partition);
    }

    /** Sets the timestamp. By default it is the time of the cluster's clock. */
    public NewRecord time(Instant time) {
        return with("time", time.toEpochMilli());
    }

    Map<String, Object> fields() {
        return fields;
    }

    private NewRecord with(String field, Object value) {
        fields.put(field, value);
        return this;
    }

    private static Object encoded(byte[] bytes) {
        return bytes == null ? null : Map.of("base64", Base64.getEncoder().encodeToString(bytes));
    }
}
