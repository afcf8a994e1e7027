package org.supvisors.event;

import java.io.Writer;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.core.ObjectReadContext;
import tools.jackson.core.ObjectWriteContext;
import tools.jackson.core.StreamReadConstraints;
import tools.jackson.core.json.JsonFactory;

/**
 * Parses exactly one JSON value, or throws a {@link WireException}.
 *
 * <p>This class also rejects invalid input that Jackson accepts: encodings other than UTF-8,
 * unpaired surrogates, duplicate keys, and trailing content.
 */
final class StrictJson {
    /** An integer too long for any valid range. It is kept as text and never converted. */
    record HugeInteger(String digits) {
        @Override
        public String toString() {
            return digits.length() + " digits";
        }
    }

    /** A number with a fraction or an exponent, which is not valid for any key. */
    record Decimal(String text) {
        @Override
        public String toString() {
            return text;
        }
    }

    /** An object or list that is still being parsed, and the container that encloses it. */
    private record Open(Object value, Open outer) {
        boolean has(String key) {
            return value instanceof LinkedHashMap<?, ?> members && members.containsKey(key);
        }

        /** Adds an item. The key is ignored for a list. */
        @SuppressWarnings("unchecked")
        void add(String key, Object item) {
            if (value instanceof LinkedHashMap<?, ?> members) {
                asObject(members).put(key, item);
            } else {
                ((ArrayList<Object>) value).add(item);
            }
        }
    }

    private static final JsonFactory FACTORY =
            JsonFactory.builder()
                    // Do not cache keys from untrusted input.
                    .disable(JsonFactory.Feature.INTERN_PROPERTY_NAMES)
                    .disable(JsonFactory.Feature.CANONICALIZE_PROPERTY_NAMES)
                    // Long numbers are safe: only short ones are converted.
                    .streamReadConstraints(
                            StreamReadConstraints.builder()
                                    .maxNumberLength(Integer.MAX_VALUE)
                                    .maxStringLength(Integer.MAX_VALUE)
                                    .build())
                    .build();

    private static final char REPLACEMENT = '\uFFFD';

    private final String header;

    private StrictJson(String header) {
        this.header = header;
    }

    /**
     * Parses one JSON object.
     *
     * @param header the header to name in an exception
     * @return the keys in input order, with values as in {@link #value(String, byte[])}
     */
    static Map<String, Object> object(String header, byte[] bytes) throws WireException {
        if (value(header, bytes) instanceof Map<?, ?> found) {
            return asObject(found);
        }
        throw new WireException(WireException.Reason.NOT_AN_OBJECT, header, "expected an object");
    }

    /**
     * Reads one value.
     *
     * @param header named in the exception
     * @return a {@link String}, {@link Long}, {@link HugeInteger}, {@link Decimal}, {@link
     *     Boolean}, {@link List}, {@link Map} or null
     */
    static Object value(String header, byte[] bytes) throws WireException {
        return new StrictJson(header).read(bytes);
    }

    /** Returns a generator that writes compact JSON. */
    static JsonGenerator generator(Writer output) {
        return FACTORY.createGenerator(ObjectWriteContext.empty(), output);
    }

    /** Casts a map that this class has parsed, whose keys are always strings. */
    @SuppressWarnings("unchecked")
    static Map<String, Object> asObject(Map<?, ?> read) {
        return (Map<String, Object>) read;
    }

    private Object read(byte[] bytes) throws WireException {
        String text = utf8(bytes);
        try (JsonParser parser = FACTORY.createParser(ObjectReadContext.empty(), text)) {
            Object value = value(parser);
            if (parser.nextToken() != null) {
                throw wireError(WireException.Reason.BAD_JSON, "more than one value");
            }
            return value;
        } catch (JacksonException error) {
            throw wireError(WireException.Reason.BAD_JSON, error.getMessage());
        }
    }

    private String utf8(byte[] bytes) throws WireException {
        // This is faster than a decoder, and replaces invalid UTF-8 with U+FFFD.
        String text = new String(bytes, StandardCharsets.UTF_8);
        if (text.indexOf(REPLACEMENT) < 0) {
            return text;
        }
        try {
            return StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString();
        } catch (CharacterCodingException error) {
            throw wireError(WireException.Reason.NOT_UTF8, error.getMessage());
        }
    }

    /** Parses iteratively, because the JIT compiler would spend a second inlining recursion. */
    private Object value(JsonParser parser) throws WireException {
        Open open = null;
        Object root = null;
        String key = null;
        do {
            JsonToken token = parser.nextToken();
            if (token == null) {
                throw wireError(WireException.Reason.BAD_JSON, "nothing");
            } else if (token == JsonToken.PROPERTY_NAME) {
                key = newKey(parser.currentName(), open);
            } else if (token.isStructEnd()) {
                open = open.outer();
            } else {
                Object value = begin(parser, token);
                if (open == null) {
                    root = value;
                } else {
                    open.add(key, value);
                }
                open = token.isStructStart() ? new Open(value, open) : open;
            }
        } while (open != null);
        return root;
    }

    /** Returns the value that starts at this token. An object or list is returned empty. */
    private Object begin(JsonParser parser, JsonToken token) throws WireException {
        return switch (token) {
            case START_OBJECT -> new LinkedHashMap<String, Object>();
            case START_ARRAY -> new ArrayList<Object>();
            case VALUE_STRING -> wellFormed(parser.getString());
            case VALUE_NUMBER_INT -> integer(parser);
            case VALUE_NUMBER_FLOAT -> new Decimal(parser.getString());
            case VALUE_TRUE -> Boolean.TRUE;
            case VALUE_FALSE -> Boolean.FALSE;
            case VALUE_NULL -> null;
            default -> throw new AssertionError("no value begins with " + token);
        };
    }

    private String newKey(String key, Open object) throws WireException {
        if (object.has(wellFormed(key))) {
            throw wireError(WireException.Reason.DUPLICATE_KEY, key);
        }
        return key;
    }

    private static Object integer(JsonParser parser) {
        // 18 characters, with or without a sign, always fit into a long
        return parser.getStringLength() <= 18
                ? (Object) parser.getLongValue()
                : new HugeInteger(parser.getString());
    }

    private String wellFormed(String text) throws WireException {
        for (int i = 0; i < text.length(); i++) {
            char unit = text.charAt(i);
            if (!Character.isSurrogate(unit)) {
                continue;
            }
            boolean isPair =
                    Character.isHighSurrogate(unit)
                            && i + 1 < text.length()
                            && Character.isLowSurrogate(text.charAt(i + 1));
            if (!isPair) {
                throw wireError(WireException.Reason.BAD_JSON, "unpaired surrogate");
            }
            i++;
        }
        return text;
    }

    private WireException wireError(WireException.Reason reason, String detail) {
        return new WireException(reason, header, detail);
    }
}
