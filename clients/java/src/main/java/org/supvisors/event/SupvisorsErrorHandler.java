package org.supvisors.event;

import java.lang.System.Logger.Level;

/**
 * Handles an error with one message, after which the subscriber continues with the next message. By
 * default, a warning is logged to the {@link System.Logger} {@code org.supvisors.event}.
 *
 * <p>The methods are called in the thread that runs the subscriber.
 */
public interface SupvisorsErrorHandler {
    /**
     * Called when a malformed message has been dropped.
     *
     * @param error describes how the message violates the protocol
     */
    default void onRefused(WireException error) {
        System.getLogger("org.supvisors.event")
                .log(Level.WARNING, "dropped a malformed message: {0}", error.getMessage());
    }

    /**
     * Called when a method of the listener has thrown an exception.
     *
     * @param error the exception
     */
    default void onListenerError(RuntimeException error) {
        System.getLogger("org.supvisors.event").log(Level.WARNING, "the listener failed", error);
    }

    /**
     * Called when the cursor of a {@link SupvisorsSyncSubscriber} belongs to another cluster. The
     * subscriber then stops, and its method {@code run} throws the same exception.
     *
     * @param error the exception
     */
    default void onCursorError(CursorException error) {}
}
