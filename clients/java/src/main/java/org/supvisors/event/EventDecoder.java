package org.supvisors.event;

import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Decodes the frames of a dialect 1 message. This class has no state and uses no sockets.
 *
 * <p>Any input either yields a message or throws a {@link WireException}.
 */
public final class EventDecoder {
    private static final Map<String, EventHeader> HEADERS =
            Stream.of(EventHeader.values())
                    .collect(
                            Collectors.toUnmodifiableMap(
                                    EventHeader::getText, Function.identity()));

    private EventDecoder() {}

    /**
     * Decodes one message.
     *
     * @param frames all frames of the message, in the order in which they were received
     * @return the decoded message
     * @throws WireException if the frames are not exactly one valid dialect 1 message
     */
    public static SupvisorsMessage decode(List<byte[]> frames) throws WireException {
        // Invalid UTF-8 becomes U+FFFD, which matches no header.
        String header = frames.isEmpty() ? "" : new String(frames.get(0), StandardCharsets.UTF_8);
        if (frames.size() != 2) {
            throw new WireException(
                    WireException.Reason.FRAME_COUNT, header, frames.size() + " frames, not 2");
        }
        return decodeBody(header, frames.get(1));
    }

    /**
     * Decodes one message from strings, for example to test a listener.
     *
     * @param header the first frame
     * @param json the second frame
     * @return the decoded message
     * @throws WireException if the strings are not a valid dialect 1 message
     */
    public static SupvisorsMessage decode(String header, String json) throws WireException {
        return decodeBody(header, json.getBytes(StandardCharsets.UTF_8));
    }

    static SupvisorsMessage decodeBody(String header, byte[] json) throws WireException {
        EventHeader row = HEADERS.get(header);
        if (row == null) {
            throw new WireException(
                    WireException.Reason.UNKNOWN_HEADER, header, "not one of " + HEADERS.keySet());
        }
        return row.message(StrictJson.object(header, json));
    }
}
