package org.supvisors.event;

import java.lang.System.Logger.Level;

/** Calls user code and catches its exceptions, so that they do not stop the receiving thread. */
final class Callbacks {
    private Callbacks() {}

    /** Calls a listener, and passes any exception to the error handler. */
    static void call(Runnable listener, SupvisorsErrorHandler handler) {
        try {
            listener.run();
        } catch (RuntimeException error) {
            call(() -> handler.onListenerError(error));
        }
    }

    /** Calls an error handler, and logs any exception. */
    static void call(Runnable handler) {
        try {
            handler.run();
        } catch (RuntimeException error) {
            System.getLogger("org.supvisors.event")
                    .log(Level.ERROR, "the error handler failed", error);
        }
    }
}
