package org.supvisors.event;

/**
 * The states of an application. Existing codes never change, but a later release may add states.
 */
public enum ApplicationState {
    /** None of its processes is running. */
    STOPPED(0),
    /** At least one of its processes is starting. */
    STARTING(1),
    /** At least one of its processes is running, and none is starting or stopping. */
    RUNNING(2),
    /** At least one of its processes is stopping. */
    STOPPING(3);

    private final int code;

    ApplicationState(int code) {
        this.code = code;
    }

    /** {@return the code of this state in the protocol} */
    public int getCode() {
        return code;
    }
}
