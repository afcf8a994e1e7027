package org.supvisors.event;

import java.util.Locale;

/** A received message violates the protocol. The cause is in the sender, not in your program. */
public final class WireException extends Exception {
    private static final long serialVersionUID = 1L;

    private static final int DETAIL_MAX = 200;

    /** The kinds of protocol violation. wire/README.md explains each of them. */
    public enum Reason {
        /** The message has the wrong number of frames. */
        FRAME_COUNT,
        /** The first frame is not a known header. */
        UNKNOWN_HEADER,
        /** The second frame is not UTF-8. */
        NOT_UTF8,
        /** The body is not exactly one valid JSON value. */
        BAD_JSON,
        /** The body is valid JSON, but not an object. */
        NOT_AN_OBJECT,
        /** A key occurs twice. */
        DUPLICATE_KEY,
        /** A key is missing. */
        MISSING_KEY,
        /** The body has an unexpected key. */
        EXTRA_KEY,
        /** A value has the wrong type. */
        WRONG_TYPE,
        /** An integer is outside its range. */
        OUT_OF_RANGE,
        /** A state code is unknown. */
        UNKNOWN_CODE,
        /** The values of two keys contradict each other. */
        CONTRADICTION,
        /** The second frame of a dialect 2 message is invalid for its topic. */
        BAD_META,
        /** The third frame of a dialect 2 message is invalid for its topic. */
        BAD_CONTENT;

        /** {@return the name of the reason as it appears in the test vectors} */
        public String getText() {
            return name().toLowerCase(Locale.ROOT);
        }
    }

    /** The kind of violation. */
    private final Reason reason;

    /** The first frame. */
    private final String header;

    WireException(Reason reason, String header, String detail) {
        super(truncate(header) + ": " + reason.getText() + ": " + truncate(detail));
        this.reason = reason;
        this.header = header;
    }

    /** Truncates untrusted text so that it fits in a log line. */
    private static String truncate(String text) {
        return text.length() <= DETAIL_MAX ? text : text.substring(0, DETAIL_MAX) + "...";
    }

    /** {@return the reason why the message was rejected} */
    public Reason getReason() {
        return reason;
    }

    /** {@return the first frame as unescaped text, or an empty string if there was none} */
    public String getHeader() {
        return header;
    }
}
