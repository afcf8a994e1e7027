package org.supvisors.event;

/** The states of a host. Existing codes never change, but a later release may add states. */
public enum AddressState {
    /** No message has been received from the host yet. */
    UNKNOWN(0),
    /** The host is reachable, and its process list is being loaded. */
    CHECKING(1),
    /** The host is an active part of the cluster. */
    RUNNING(2),
    /** The host has stopped responding. */
    SILENT(3),
    /** The host is being disconnected from the cluster. */
    ISOLATING(4),
    /** The host is ignored until an operator ends its isolation. */
    ISOLATED(5);

    private final int code;

    AddressState(int code) {
        this.code = code;
    }

    /** {@return the code of this state in the protocol} */
    public int getCode() {
        return code;
    }
}
