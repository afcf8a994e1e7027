package org.supvisors.event;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/**
 * Reads the values of a dialect 2 JSON object other than a message body. Unknown keys are ignored
 * so that later versions can add keys.
 */
final class MetaFields {
    private static final long VERSION = 2;

    /** Creates the exception for an invalid frame from a description of the problem. */
    @FunctionalInterface
    interface ErrorFactory {
        WireException of(String detail);
    }

    private final Map<String, Object> values;
    private final ErrorFactory errors;

    private MetaFields(Map<String, Object> values, ErrorFactory errors) {
        this.values = values;
        this.errors = errors;
    }

    /** Wraps a JSON value, or throws if it is not an object. */
    static MetaFields of(Object value, ErrorFactory errors) throws WireException {
        if (value instanceof Map<?, ?> map) {
            return new MetaFields(StrictJson.asObject(map), errors);
        }
        throw errors.of("not an object: " + value);
    }

    void checkVersion() throws WireException {
        if (number("v") != VERSION) {
            throw errors.of("unsupported version " + values.get("v") + ", expected " + VERSION);
        }
    }

    boolean has(String key) {
        return values.get(key) != null;
    }

    Object value(String key) throws WireException {
        Object value = values.get(key);
        if (value == null && !values.containsKey(key)) {
            throw errors.of(key + " is missing");
        }
        return value;
    }

    long number(String key) throws WireException {
        return asNumber(key, value(key));
    }

    Long numberOrNull(String key) throws WireException {
        return has(key) ? (Long) number(key) : null;
    }

    private long asNumber(String key, Object value) throws WireException {
        if (value instanceof Long number && number >= 0 && number <= Fields.NUMBER_MAX) {
            return number;
        }
        throw errors.of(key + " is not an integer from 0 to 2^53-1: " + value);
    }

    private Integer codeOrNull(String key) throws WireException {
        if (!has(key)) {
            return null;
        }
        if (values.get(key) instanceof Long code && code.intValue() == code) {
            return code.intValue();
        }
        throw errors.of(key + " is not a valid code: " + values.get(key));
    }

    String text(String key) throws WireException {
        if (value(key) instanceof String text) {
            return text;
        }
        throw errors.of(key + " is not a string: " + values.get(key));
    }

    String textOrEmpty(String key) throws WireException {
        return values.containsKey(key) ? text(key) : "";
    }

    String identityOrEmpty(String key) throws WireException {
        return values.containsKey(key) ? identity(key) : "";
    }

    /** Returns the boolean under a key, or false if the key is missing. */
    boolean flag(String key) throws WireException {
        if (values.getOrDefault(key, false) instanceof Boolean flag) {
            return flag;
        }
        throw errors.of(key + " is not a boolean: " + values.get(key));
    }

    String identity(String key) throws WireException {
        String text = text(key);
        if (!Topics.isIdentity(text)) {
            throw errors.of(key + " is not a valid ID: " + text);
        }
        return text;
    }

    MetaFields object(String key) throws WireException {
        return of(value(key), detail -> errors.of(key + ": " + detail));
    }

    /** Returns the list under a key, or an empty list if the key is missing. */
    List<?> items(String key) throws WireException {
        if (!values.containsKey(key)) {
            return List.of();
        }
        if (values.get(key) instanceof List<?> items) {
            return items;
        }
        throw errors.of(key + " is not a list: " + values.get(key));
    }

    SyncMessage.Position positionOrNull(String key) throws WireException {
        if (!has(key)) {
            return null;
        }
        MetaFields position = object(key);
        return new SyncMessage.Position(position.identity("id"), position.number("seq"));
    }

    EventSource source(String key) throws WireException {
        if (value(key) instanceof List<?> items
                && items.size() == 3
                && items.get(0) instanceof String address
                && items.get(1) instanceof String boot) {
            return new EventSource(address, boot, asNumber(key, items.get(2)));
        }
        throw errors.of(key + " is not an address, a boot and a number: " + values.get(key));
    }

    /** Returns the last event ID of each host, or an empty list if the key is missing. */
    List<EventSource> sources(String key) throws WireException {
        List<EventSource> found = new ArrayList<>();
        if (!values.containsKey(key)) {
            return found;
        }
        MetaFields sources = object(key);
        for (String address : sources.values.keySet().stream().sorted(Names.ORDER).toList()) {
            if (!(sources.values.get(address) instanceof List<?> items
                    && items.size() == 2
                    && items.get(0) instanceof String boot)) {
                throw errors.of(key + " has no boot and number for " + address);
            }
            found.add(new EventSource(address, boot, asNumber(key, items.get(1))));
        }
        return found;
    }

    /** Returns the index of a journal in the order of the hosts, or null if the key is missing. */
    Map<String, List<SyncMessage.Boot>> bootsOrNull(String key) throws WireException {
        if (!values.containsKey(key)) {
            return null;
        }
        MetaFields hosts = object(key);
        Map<String, List<SyncMessage.Boot>> found = new TreeMap<>(Names.ORDER);
        for (String address : hosts.values.keySet()) {
            List<SyncMessage.Boot> runs = new ArrayList<>();
            for (Object run : hosts.items(address)) {
                runs.add(boot(key, run));
            }
            found.put(address, runs);
        }
        return found;
    }

    private SyncMessage.Boot boot(String key, Object value) throws WireException {
        if (value instanceof List<?> items
                && items.size() == 4
                && items.get(0) instanceof String id) {
            return new SyncMessage.Boot(
                    id,
                    asNumber(key, items.get(1)),
                    asNumber(key, items.get(2)),
                    asNumber(key, items.get(3)));
        }
        throw errors.of(key + " has a run that is not a boot ID and three numbers: " + value);
    }

    Map<String, Long> seqs(String key) throws WireException {
        MetaFields seqs = object(key);
        Map<String, Long> found = new HashMap<>();
        for (String name : seqs.values.keySet()) {
            found.put(name, seqs.number(name));
        }
        for (String name : Topics.ALWAYS_SEQUENCED) {
            seqs.value(name); // throws if the key is missing
        }
        return Map.copyOf(found);
    }

    ProcessFacts factsOrNull(String key) throws WireException {
        if (!has(key)) {
            return null;
        }
        MetaFields facts = object(key);
        return new ProcessFacts(
                facts.codeOrNull("exit_code"),
                facts.codeOrNull("signal"),
                facts.numberOrNull("run_time_ms"),
                facts.textOrEmpty("spawn_error"),
                facts.values.containsKey("restarts") ? facts.number("restarts") : 0,
                facts.textOrEmpty("reason"),
                facts.textOrEmpty("cause"),
                facts.textOrEmpty("previous_address"));
    }
}
