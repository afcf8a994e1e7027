package org.supvisors.event;

/**
 * Receives the messages of a subscriber. Override the methods that you need; the others do nothing.
 *
 * <p>The thread that runs the subscriber calls the methods one at a time, in the order in which the
 * messages were published. A slow method delays the next message. A {@link RuntimeException} is
 * passed to the {@link SupvisorsErrorHandler}, and the subscriber continues.
 */
public interface SupvisorsEventListener {
    /**
     * Called when the state of the whole cluster has changed.
     *
     * @param status the new state
     */
    default void onSupvisorsStatus(SupvisorsStatus status) {}

    /**
     * Called when the state of a host has changed, or its heartbeat times have been updated.
     *
     * @param status the new state
     */
    default void onAddressStatus(SupvisorsAddressInfo status) {}

    /**
     * Called when the state of an application has changed.
     *
     * @param status the new state
     */
    default void onApplicationStatus(SupvisorsApplicationInfo status) {}

    /**
     * Called when the state of a process across all hosts has changed.
     *
     * @param status the new state
     */
    default void onProcessStatus(SupvisorsProcessInfo status) {}

    /**
     * Called when a process has changed state on one host.
     *
     * @param event the state change
     */
    default void onProcessEvent(SupvisorsProcessEvent event) {}

    /**
     * Called when the health of a process has changed on one host.
     *
     * @param status the new health
     */
    default void onHealthStatus(SupvisorsHealthInfo status) {}

    /**
     * Called when an application has failed or recovered.
     *
     * @param status the new health status of the application
     */
    default void onAlarmStatus(SupvisorsAlarmInfo status) {}
}
