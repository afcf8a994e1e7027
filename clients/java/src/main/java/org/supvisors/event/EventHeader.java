package org.supvisors.event;

import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * The message types of the event interface. Each corresponds to one subclass of {@link
 * SupvisorsMessage}.
 */
public enum EventHeader {
    /** The state of the whole cluster: {@link SupvisorsStatus}. */
    SUPVISORS("supvisors", SupvisorsStatus::new, "statecode", "statename"),
    /** The state of a host: {@link SupvisorsAddressInfo}. */
    ADDRESS(
            "address",
            SupvisorsAddressInfo::new,
            "address_name",
            "statecode",
            "statename",
            "remote_time",
            "local_time",
            "loading"),
    /** The state of an application: {@link SupvisorsApplicationInfo}. */
    APPLICATION(
            "application",
            SupvisorsApplicationInfo::new,
            "application_name",
            "statecode",
            "statename",
            "major_failure",
            "minor_failure"),
    /** The state of a process across all hosts: {@link SupvisorsProcessInfo}. */
    PROCESS(
            "process",
            SupvisorsProcessInfo::new,
            "application_name",
            "process_name",
            "statecode",
            "statename",
            "expected_exit",
            "last_event_time",
            "addresses"),
    /** A state change of a process on one host: {@link SupvisorsProcessEvent}. */
    EVENT(
            "event",
            SupvisorsProcessEvent::new,
            "group",
            "name",
            "state",
            "expected",
            "now",
            "pid",
            "address"),
    /** The health of a process on one host: {@link SupvisorsHealthInfo}. */
    HEALTH(
            "health",
            SupvisorsHealthInfo::new,
            "application_name",
            "process_name",
            "address",
            "statecode",
            "statename",
            "reason"),
    /** The failure or recovery of an application: {@link SupvisorsAlarmInfo}. */
    ALARM("alarm", SupvisorsAlarmInfo::new, "application_name", "statecode", "statename");

    /** Builds a message from the fields of its body. */
    @FunctionalInterface
    interface Factory {
        SupvisorsMessage of(Fields fields) throws WireException;
    }

    private final String text;
    private final Factory factory;
    private final List<String> keys;

    EventHeader(String text, Factory factory, String... keys) {
        this.text = text;
        this.factory = factory;
        this.keys = List.of(keys);
    }

    /** {@return the header as it appears in the first frame of a message} */
    public String getText() {
        return text;
    }

    /** {@return an unmodifiable list of the body's keys, in the order of the protocol} */
    public List<String> getKeys() {
        return keys;
    }

    /** Returns the ZeroMQ topic for messages with this header. */
    byte[] topic() {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    /** Validates the values of a JSON body and builds the message. */
    SupvisorsMessage message(Map<String, Object> values) throws WireException {
        return factory.of(new Fields(this, values));
    }

    /** Returns a map from this header's keys to the values, which must be in the same order. */
    Map<String, Object> body(Object... values) {
        Map<String, Object> body = new LinkedHashMap<>();
        for (int i = 0; i < values.length; i++) {
            body.put(keys.get(i), values[i]);
        }
        return Collections.unmodifiableMap(body);
    }
}
