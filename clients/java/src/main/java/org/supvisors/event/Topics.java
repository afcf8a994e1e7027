package org.supvisors.event;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** The topics of dialect 2, as ISO 8859-1 strings so that they can hold any bytes. */
final class Topics {
    /** First byte of every topic. */
    static final String MARK = "\u0001";

    static final String REMOVED_NAME = "removed";
    static final String REMOVED = MARK + REMOVED_NAME;
    static final String HEARTBEAT = MARK + "beat";

    /** The message types of every position. The others appear with their first message. */
    static final List<String> ALWAYS_SEQUENCED =
            Stream.concat(
                            Stream.of(EventHeader.values()).map(EventHeader::getText),
                            Stream.of(REMOVED_NAME))
                    .filter(name -> !name.equals(EventHeader.HEALTH.getText()))
                    .filter(name -> !name.equals(EventHeader.ALARM.getText()))
                    .toList();

    /** The number of request slots, which a client uses in rotation. */
    static final int SLOTS = 8;

    private static final Map<String, EventHeader> LIVE =
            Stream.of(EventHeader.values())
                    .collect(Collectors.toUnmodifiableMap(Topics::live, Function.identity()));

    private static final int IDENTITY_MAX = 32;
    private static final String CLIENT = "[A-Za-z0-9_-]{1," + IDENTITY_MAX + "}";
    private static final String ANY_JOURNAL = "*";
    private static final int BYTES_MAX = 200;
    private static final Pattern SNAPSHOT =
            Pattern.compile(MARK + "snap\\|" + CLIENT + "\\|[0-7]\\|([a-z,]+)");
    private static final Pattern REPLAY =
            Pattern.compile(
                    MARK
                            + "replay\\|"
                            + CLIENT
                            + "\\|[0-7]\\|("
                            + CLIENT
                            + "|\\*)\\|(t?)(0|[1-9][0-9]{0,15})");

    private Topics() {}

    static String read(byte[] frame) {
        return new String(frame, StandardCharsets.ISO_8859_1);
    }

    static byte[] bytes(String topic) {
        return topic.getBytes(StandardCharsets.ISO_8859_1);
    }

    static String live(EventHeader header) {
        return MARK + header.getText();
    }

    /** The header of the live messages that have this topic; null for any other topic. */
    static EventHeader headerOf(String topic) {
        return LIVE.get(topic);
    }

    /** Returns whether a text matches {@link #CLIENT}. A regex is too slow for every message. */
    static boolean isIdentity(String text) {
        for (int i = 0; i < text.length(); i++) {
            char unit = text.charAt(i);
            boolean isLetter = unit >= 'a' && unit <= 'z' || unit >= 'A' && unit <= 'Z';
            if (!(isLetter || unit >= '0' && unit <= '9' || unit == '_' || unit == '-')) {
                return false;
            }
        }
        return !text.isEmpty() && text.length() <= IDENTITY_MAX;
    }

    static String snapshot(String client, int slot, List<EventHeader> headers) {
        List<String> names = headers.stream().map(EventHeader::getText).toList();
        return MARK + "snap|" + client + "|" + slot + "|" + String.join(",", names);
    }

    /** Returns the topic that requests the records after a journal position. */
    static String replayAfter(String client, int slot, SyncMessage.Position position) {
        return replay(client, slot, position.journal(), Long.toString(position.seq()));
    }

    /** Returns the topic that requests the records since a Unix time. */
    static String replaySince(String client, int slot, long sinceMs) {
        return replay(client, slot, ANY_JOURNAL, "t" + sinceMs);
    }

    private static String replay(String client, int slot, String journal, String from) {
        return MARK + "replay|" + client + "|" + slot + "|" + journal + "|" + from;
    }

    static boolean isSnapshot(String topic) {
        Matcher match = SNAPSHOT.matcher(topic);
        if (topic.length() > BYTES_MAX || !match.matches()) {
            return false;
        }
        List<String> names = Arrays.asList(match.group(1).split(",", -1));
        List<String> canonical = new ArrayList<>();
        for (EventHeader header : EventHeader.values()) {
            if (names.contains(header.getText())) {
                canonical.add(header.getText());
            }
        }
        return names.equals(canonical);
    }

    static boolean isReplay(String topic) {
        Matcher match = REPLAY.matcher(topic);
        return topic.length() <= BYTES_MAX
                && match.matches()
                && match.group(1).equals(ANY_JOURNAL) == match.group(2).equals("t")
                && Long.parseLong(match.group(3)) <= Fields.NUMBER_MAX;
    }
}
