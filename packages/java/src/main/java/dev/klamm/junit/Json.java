package dev.klamm.junit;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** The JSON of the lab, whose numbers are integers. A library would put its version on the class path of every user's tests. */
final class Json {
    private final String text;
    private int at;

    private Json(String text) {
        this.text = text;
    }

    /** Returns a Map, List, String, Long, Boolean or null. */
    static Object parse(String text) {
        return new Json(text).value();
    }

    /** Returns a field of an object. */
    static Object field(String text, String name) {
        Object value = ((Map<?, ?>) parse(text)).get(name);
        if (value == null) {
            throw new IllegalStateException("the lab's answer lacks " + name + ": " + text);
        }
        return value;
    }

    /** Writes a Map, List, String, Number, Boolean or null. */
    static String write(Object value) {
        return switch (value) {
            case Map<?, ?> fields -> fields.entrySet().stream()
                .map(field -> write(field.getKey()) + ":" + write(field.getValue()))
                .collect(Collectors.joining(",", "{", "}"));
            case List<?> items -> items.stream().map(Json::write).collect(Collectors.joining(",", "[", "]"));
            case String string -> quoted(string);
            case null, default -> String.valueOf(value);
        };
    }

    private static String quoted(String text) {
        StringBuilder quoted = new StringBuilder("\"");
        for (char character : text.toCharArray()) {
            if (character == '"' || character == '\\') {
                quoted.append('\\').append(character);
            } else if (character < ' ') {
                quoted.append(String.format("\\u%04x", (int) character));
            } else {
                quoted.append(character);
            }
        }
        return quoted.append('"').toString();
    }

    private Object value() {
        if (takes("{")) {
            Map<Object, Object> fields = new LinkedHashMap<>();
            while (!takes("}")) {
                Object name = value();
                takes(":");
                fields.put(name, value());
                takes(",");
            }
            return fields;
        }
        if (takes("[")) {
            List<Object> items = new ArrayList<>();
            while (!takes("]")) {
                items.add(value());
                takes(",");
            }
            return items;
        }
        if (takes("\"")) {
            return string();
        }
        int start = at;
        while (at < text.length() && (Character.isLetterOrDigit(text.charAt(at)) || text.charAt(at) == '-')) {
            at++;
        }
        String word = text.substring(start, at);
        if (word.equals("true") || word.equals("false")) {
            return Boolean.valueOf(word);
        }
        return word.equals("null") ? null : Long.valueOf(word);
    }

    private String string() {
        StringBuilder string = new StringBuilder();
        for (char next = text.charAt(at++); next != '"'; next = text.charAt(at++)) {
            if (next != '\\') {
                string.append(next);
            } else if (text.charAt(at) == 'u') {
                string.append((char) Integer.parseInt(text.substring(at + 1, at + 5), 16));
                at += 5;
            } else {
                string.append("\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(text.charAt(at++))));
            }
        }
        return string.toString();
    }

    private boolean takes(String token) {
        while (at < text.length() && Character.isWhitespace(text.charAt(at))) {
            at++;
        }
        boolean isNext = text.startsWith(token, at);
        at += isNext ? token.length() : 0;
        return isNext;
    }
}
