package org.supvisors.event;

/** The states of the cluster. Existing codes never change, but a later release may add states. */
public enum SupvisorsState {
    /** The agents are connecting to each other. */
    INITIALIZATION(0),
    /** Applications are being started. */
    DEPLOYMENT(1),
    /** Normal operation: the deployment has finished, and failures are handled as they occur. */
    OPERATION(2),
    /** A process runs on more hosts than its rule allows. */
    CONCILIATION(3),
    /** The whole cluster is restarting. */
    RESTARTING(4),
    /** The whole cluster is shutting down. */
    SHUTTING_DOWN(5),
    /** The whole cluster has shut down. */
    SHUTDOWN(6);

    private final int code;

    SupvisorsState(int code) {
        this.code = code;
    }

    /** {@return the code of this state in the protocol} */
    public int getCode() {
        return code;
    }
}
