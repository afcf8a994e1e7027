package org.supvisors.event;

/**
 * The results of a process's health checks. Existing codes never change, but a later release may
 * add states.
 */
public enum HealthState {
    /** The process is not alive on this host, or has no checks. */
    NONE(0),
    /** It has been spawned, but is not RUNNING yet or has not passed its readiness check yet. */
    WAITING(1),
    /** It is RUNNING and has passed its readiness check. */
    READY(2),
    /** It has not passed its readiness check in time. It keeps running and can become READY. */
    LATE(3),
    /** Its liveness check has failed, or it has exceeded its memory limit. */
    UNHEALTHY(4);

    private final int code;

    HealthState(int code) {
        this.code = code;
    }

    /** {@return the code of this state in the protocol} */
    public int getCode() {
        return code;
    }
}
