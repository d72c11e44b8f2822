package dev.klamm.junit;

import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.AbstractMap.SimpleImmutableEntry;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Map;

/** A record in a topic. Its key, its value and the values of its headers may be null. */
public final class StoredRecord {
    private final Map<?, ?> fields;

    StoredRecord(Map<?, ?> fields) {
        this.fields = fields;
    }

    /** Returns the partition. */
    public int partition() {
        return ((Long) fields.get("partition")).intValue();
    }

    /** Returns the offset. */
    public long offset() {
        return (Long) fields.get("offset");
    }

    /** Returns the timestamp. */
    public Instant time() {
        return Instant.ofEpochMilli((Long) fields.get("time"));
    }

    /** Returns the key as a text in UTF-8. */
    public String key() {
        return text(keyBytes());
    }

    /** Returns the key. */
    public byte[] keyBytes() {
        return bytes(fields.get("key"));
    }

    /** Returns the value as a text in UTF-8. */
    public String value() {
        return text(valueBytes());
    }

    /** Returns the value. */
    public byte[] valueBytes() {
        return bytes(fields.get("value"));
    }

    /** Returns the headers in their order. A name may occur more than once. */
    public List<Map.Entry<String, byte[]>> headers() {
        List<Map.Entry<String, byte[]>> headers = new ArrayList<>();
        for (Object header : fields.containsKey("headers") ? (List<?>) fields.get("headers") : List.of()) {
            List<?> pair = (List<?>) header;
            headers.add(new SimpleImmutableEntry<>((String) pair.get(0), bytes(pair.get(1))));
        }
        return headers;
    }

    @Override
    public String toString() {
        return Json.write(fields);
    }

    private static byte[] bytes(Object data) {
        if (data instanceof Map<?, ?> fields) {
            return Base64.getDecoder().decode((String) fields.get("base64"));
        }
        return data == null ? null : ((String) data).getBytes(StandardCharsets.UTF_8);
    }

    private static String text(byte[] bytes) {
        return bytes == null ? null : new String(bytes, StandardCharsets.UTF_8);
    }
}
