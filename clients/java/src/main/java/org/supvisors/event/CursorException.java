package org.supvisors.event;

/** A saved position in the event stream is damaged, or belongs to another cluster. */
public final class CursorException extends IllegalArgumentException {
    private static final long serialVersionUID = 1L;

    CursorException(String problem, Throwable cause) {
        super("invalid cursor: " + problem + ". Hint: start without a cursor", cause);
    }
}
