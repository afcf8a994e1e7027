package org.supvisors.event;

/** The states of a process, with the same names and codes as in Supervisor. */
public enum ProcessState {
    /** Stopped by request, or never started. */
    STOPPED(0),
    /** Started, but not yet for long enough to count as running. */
    STARTING(10),
    /** Running. */
    RUNNING(20),
    /** Exited too soon after its start, and waiting for the next attempt. */
    BACKOFF(30),
    /** Asked to stop, but not exited yet. */
    STOPPING(40),
    /** Exited without a request to stop. */
    EXITED(100),
    /** Could not be started. */
    FATAL(200),
    /** The state is unknown, or the process was removed. */
    UNKNOWN(1000);

    private final int code;

    ProcessState(int code) {
        this.code = code;
    }

    /** {@return the code of this state in the protocol} */
    public int getCode() {
        return code;
    }

    /** Returns whether a process in this state has a PID. */
    boolean hasPid() {
        return this == RUNNING || this == STOPPING;
    }
}
