package org.supvisors.event;

import java.io.StringWriter;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import tools.jackson.core.JsonGenerator;

/** Outputs of the synchroniser as transcripts write them. */
final class OutputJson {
    private OutputJson() {}

    static Map<String, Object> output(SyncOutput output) {
        Map<String, Object> delivered = new LinkedHashMap<>();
        switch (output) {
            case SyncOutput.Subscribe(var topic) -> delivered.put("subscribe", topic);
            case SyncOutput.Unsubscribe(var topic) -> delivered.put("unsubscribe", topic);
            case SyncOutput.Joined() -> delivered.put("joined", true);
            case SyncOutput.Stale() -> delivered.put("stale", true);
            case SyncOutput.Current() -> delivered.put("current", true);
            case SyncOutput.ForeignCursor() -> delivered.put("foreign_cursor", true);
            case SyncOutput.Status status -> {
                delivered.put("status", status.body().getHeader().getText());
                delivered.put("body", status.body().asMap());
                delivered.put("facts", facts(status.facts()));
                delivered.put("t", status.timeMs());
            }
            case SyncOutput.Event event -> {
                String kind = event.isSurvival() ? "survived" : "event";
                delivered.put(event.isLoss() ? "lost" : kind, event.body().asMap());
                delivered.put("id", source(event.source()));
                delivered.put("facts", facts(event.facts()));
                delivered.put("t", event.timeMs());
            }
            case SyncOutput.Removed gone -> {
                Map<String, Object> names = new LinkedHashMap<>();
                names.put("application", gone.application());
                names.put("process", gone.process());
                delivered.put("removed", names);
            }
            case Gap gap -> delivered.put("gap", List.of(gap.header(), gap.first(), gap.last()));
            case Missed missed -> {
                Map<String, Object> numbers = new LinkedHashMap<>();
                numbers.put("address", missed.address());
                numbers.put("boot", missed.boot());
                numbers.put("first", missed.first());
                numbers.put("last", missed.last());
                delivered.put("missed", numbers);
            }
        }
        return delivered;
    }

    static List<Object> source(EventSource source) {
        return Arrays.asList(source.address(), source.boot(), source.number());
    }

    static Map<String, Object> facts(ProcessFacts facts) {
        if (facts == null) {
            return null;
        }
        Map<String, Object> delivered = new LinkedHashMap<>();
        delivered.put("exit_code", facts.exitCode());
        delivered.put("signal", facts.signal());
        delivered.put("run_time_ms", facts.runTimeMs());
        delivered.put("spawn_error", facts.spawnError());
        delivered.put("restarts", facts.restarts());
        delivered.put("reason", facts.reason());
        delivered.put("cause", facts.cause());
        delivered.put("previous_address", facts.previousAddress());
        return delivered;
    }

    /** The text of a value that {@link StrictJson} read. */
    static String json(Object value) {
        StringWriter text = new StringWriter();
        try (JsonGenerator json = StrictJson.generator(text)) {
            write(json, value);
        }
        return text.toString();
    }

    private static void write(JsonGenerator json, Object value) {
        switch (value) {
            case Map<?, ?> map -> {
                json.writeStartObject();
                map.forEach((key, item) -> write(json.writeName((String) key), item));
                json.writeEndObject();
            }
            case List<?> items -> {
                json.writeStartArray();
                items.forEach(item -> write(json, item));
                json.writeEndArray();
            }
            case String text -> json.writeString(text);
            case StrictJson.HugeInteger(var digits) -> json.writeRawValue(digits);
            case null -> json.writeNull();
            default -> json.writeRawValue(value.toString()); // numbers and booleans
        }
    }
}
