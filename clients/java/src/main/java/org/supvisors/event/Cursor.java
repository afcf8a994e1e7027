package org.supvisors.event;

import com.fasterxml.jackson.core.JsonGenerator;
import java.io.IOException;
import java.io.StringWriter;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * An opaque position in the stream of process events. Save the result of {@link #encode}, and pass
 * the decoded cursor to the next subscriber to resume without missing or repeating events.
 */
public final class Cursor {
    /** The highest number of one life of a supervisord. */
    record Life(String boot, long number) {}

    private final SyncMessage.Position position;
    private final long told;
    private final Map<String, List<Life>> high;

    /**
     * A cursor in a journal.
     *
     * @param position where to go on
     * @param told number up to which the client has everything; what is above the position may not
     *     be safe on disk yet
     * @param high which events it has, by their source
     */
    Cursor(SyncMessage.Position position, long told, Map<String, List<Life>> high) {
        this.position = position;
        this.told = Math.max(told, position.seq());
        Map<String, List<Life>> copy = new LinkedHashMap<>();
        high.forEach((address, lives) -> copy.put(address, List.copyOf(lives)));
        this.high = Collections.unmodifiableMap(copy);
    }

    SyncMessage.Position position() {
        return position;
    }

    /** Not below the number of the position. */
    long told() {
        return told;
    }

    Map<String, List<Life>> high() {
        return high;
    }

    /** {@return the cursor as a string that you can store in a file or a database} */
    public String encode() {
        StringWriter text = new StringWriter();
        try (JsonGenerator json = StrictJson.FACTORY.createGenerator(text)) {
            json.writeStartObject();
            json.writeStringField("journal", position.journal());
            json.writeNumberField("seq", position.seq());
            json.writeObjectFieldStart("high");
            for (Map.Entry<String, List<Life>> entry : high.entrySet()) {
                json.writeArrayFieldStart(entry.getKey());
                for (Life life : entry.getValue()) {
                    json.writeStartArray();
                    json.writeString(life.boot());
                    json.writeNumber(life.number());
                    json.writeEndArray();
                }
                json.writeEndArray();
            }
            json.writeEndObject();
            if (told > position.seq()) {
                json.writeNumberField("told", told);
            }
            json.writeEndObject();
        } catch (IOException error) {
            throw new UncheckedIOException(error); // a StringWriter has none
        }
        return text.toString();
    }

    /**
     * Parses a cursor that the Java, Python or C++ client has saved.
     *
     * @param text the result of {@link #encode}
     * @return the cursor
     * @throws IllegalArgumentException if the text is not a valid cursor; start without one then
     */
    public static Cursor decode(String text) {
        try {
            MetaFields.Refusal refusal =
                    detail ->
                            new WireException(WireException.Reason.BAD_CONTENT, "cursor", detail);
            Object value = StrictJson.value("cursor", text.getBytes(StandardCharsets.UTF_8));
            MetaFields fields = MetaFields.of(value, refusal);
            return new Cursor(
                    new SyncMessage.Position(fields.identity("journal"), fields.number("seq")),
                    fields.has("told") ? fields.number("told") : 0,
                    lives(fields.value("high"), refusal));
        } catch (WireException error) {
            throw new IllegalArgumentException(
                    "not a cursor; start without one: " + error.getMessage(), error);
        }
    }

    private static Map<String, List<Life>> lives(Object value, MetaFields.Refusal refusal)
            throws WireException {
        if (!(value instanceof Map<?, ?> map)) {
            throw refusal.of("high is not an object");
        }
        Map<String, List<Life>> high = new LinkedHashMap<>();
        for (Map.Entry<String, Object> entry : StrictJson.asObject(map).entrySet()) {
            if (!(entry.getValue() instanceof List<?> items)) {
                throw refusal.of("high must map each host to a list");
            }
            List<Life> lives = new ArrayList<>();
            for (Object item : items) {
                lives.add(life(item, refusal));
            }
            high.put(entry.getKey(), lives);
        }
        return high;
    }

    private static Life life(Object value, MetaFields.Refusal refusal) throws WireException {
        if (value instanceof List<?> pair
                && pair.size() == 2
                && pair.get(0) instanceof String boot
                && pair.get(1) instanceof Long number
                && number >= 0) {
            return new Life(boot, number);
        }
        throw refusal.of("expected [boot, number] in high, not " + value);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Cursor cursor
                && position.equals(cursor.position)
                && told == cursor.told
                && high.equals(cursor.high);
    }

    @Override
    public int hashCode() {
        return position.hashCode();
    }

    /**
     * {@return the same as {@link #encode}}
     */
    @Override
    public String toString() {
        return encode();
    }
}
