package org.supvisors.event;

/**
 * The health status of an application in an alarm. Existing codes never change, but a later release
 * may add states.
 */
public enum AlarmState {
    /** The failure is over: the application runs again, or was stopped or removed. */
    HEALTHY(0),
    /** A process or one of its copies has failed, and the rest of the application runs. */
    DEGRADED(1),
    /** A required process is down, or a process is down and nothing else of the application runs. */
    DOWN(2);

    private final int code;

    AlarmState(int code) {
        this.code = code;
    }

    /** {@return the code of this state in the protocol} */
    public int getCode() {
        return code;
    }
}
