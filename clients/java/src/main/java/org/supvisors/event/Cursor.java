package org.supvisors.event;

import java.io.StringWriter;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import tools.jackson.core.JsonGenerator;

/**
 * An opaque position in the stream of process events. Save the result of {@link #encode}, and pass
 * the decoded cursor to the next subscriber to resume without missing or repeating events.
 */
public final class Cursor {
    /** The ID of one run of a supervisord, and the highest event number received from it. */
    record Run(String boot, long number) {}

    private final SyncMessage.Position position;
    private final long delivered;
    private final Map<String, List<Run>> high;
    private final long timeMs;
    private final String cluster;

    /**
     * Creates a cursor.
     *
     * @param position the journal record after which to resume
     * @param delivered the last delivered record, which may not be on the agent's disk yet
     * @param high the highest received event numbers, by host
     * @param timeMs the publisher's time at the position, or 0 if it is unknown
     * @param cluster the ID of the cluster, or an empty string if it is unknown
     */
    Cursor(
            SyncMessage.Position position,
            long delivered,
            Map<String, List<Run>> high,
            long timeMs,
            String cluster) {
        this.timeMs = timeMs;
        this.cluster = cluster;
        this.position = position;
        this.delivered = Math.max(delivered, position.seq());
        Map<String, List<Run>> copy = new LinkedHashMap<>();
        high.forEach((address, runs) -> copy.put(address, List.copyOf(runs)));
        this.high = Collections.unmodifiableMap(copy);
    }

    SyncMessage.Position position() {
        return position;
    }

    /** Returns the last delivered record number, which is never below the position. */
    long delivered() {
        return delivered;
    }

    Map<String, List<Run>> high() {
        return high;
    }

    long timeMs() {
        return timeMs;
    }

    String cluster() {
        return cluster;
    }

    /** {@return the cursor as a string that you can store in a file or a database} */
    public String encode() {
        StringWriter text = new StringWriter();
        try (JsonGenerator json = StrictJson.generator(text)) {
            json.writeStartObject();
            json.writeStringProperty("journal", position.journal());
            json.writeNumberProperty("seq", position.seq());
            json.writeObjectPropertyStart("high");
            for (Map.Entry<String, List<Run>> entry : high.entrySet()) {
                json.writeArrayPropertyStart(entry.getKey());
                for (Run run : entry.getValue()) {
                    json.writeStartArray();
                    json.writeString(run.boot());
                    json.writeNumber(run.number());
                    json.writeEndArray();
                }
                json.writeEndArray();
            }
            json.writeEndObject();
            if (delivered > position.seq()) {
                json.writeNumberProperty("told", delivered);
            }
            if (timeMs > 0) {
                json.writeNumberProperty("t", timeMs);
            }
            if (!cluster.isEmpty()) {
                json.writeStringProperty("cluster", cluster);
            }
            json.writeEndObject();
        }
        return text.toString();
    }

    /**
     * Parses a cursor that the Java, Python or C++ client has saved.
     *
     * @param text the result of {@link #encode}
     * @return the cursor
     * @throws CursorException if the text is not a valid cursor; start without one then
     */
    public static Cursor decode(String text) {
        try {
            MetaFields.ErrorFactory errors =
                    detail ->
                            new WireException(WireException.Reason.BAD_CONTENT, "cursor", detail);
            Object value = StrictJson.value("cursor", text.getBytes(StandardCharsets.UTF_8));
            MetaFields fields = MetaFields.of(value, errors);
            return new Cursor(
                    new SyncMessage.Position(fields.identity("journal"), fields.number("seq")),
                    fields.has("told") ? fields.number("told") : 0,
                    runs(fields.value("high"), errors),
                    fields.has("t") ? fields.number("t") : 0,
                    fields.textOrEmpty("cluster"));
        } catch (WireException error) {
            throw new CursorException(
                    "the saved position is damaged (" + error.getMessage() + ")", error);
        }
    }

    private static Map<String, List<Run>> runs(Object value, MetaFields.ErrorFactory errors)
            throws WireException {
        if (!(value instanceof Map<?, ?> map)) {
            throw errors.of("high is not an object");
        }
        Map<String, List<Run>> high = new LinkedHashMap<>();
        for (Map.Entry<String, Object> entry : StrictJson.asObject(map).entrySet()) {
            if (!(entry.getValue() instanceof List<?> items)) {
                throw errors.of("high must map each host to a list");
            }
            List<Run> runs = new ArrayList<>();
            for (Object item : items) {
                runs.add(run(item, errors));
            }
            high.put(entry.getKey(), runs);
        }
        return high;
    }

    private static Run run(Object value, MetaFields.ErrorFactory errors) throws WireException {
        if (value instanceof List<?> pair
                && pair.size() == 2
                && pair.get(0) instanceof String boot
                && pair.get(1) instanceof Long number
                && number >= 0) {
            return new Run(boot, number);
        }
        throw errors.of("expected [boot, number] in high, not " + value);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Cursor cursor
                && position.equals(cursor.position)
                && delivered == cursor.delivered
                && timeMs == cursor.timeMs
                && cluster.equals(cursor.cluster)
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
