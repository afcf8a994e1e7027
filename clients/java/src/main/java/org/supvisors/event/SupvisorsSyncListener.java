package org.supvisors.event;

import java.util.Optional;

/**
 * Receives the notifications of a {@link SupvisorsSyncSubscriber}. The thread that runs the
 * subscriber calls the methods one at a time. When a method is called, the {@link SupvisorsCluster}
 * already contains the change.
 */
public interface SupvisorsSyncListener extends SupvisorsEventListener {
    /**
     * Called once, when the complete cluster state has been received. Every later change is
     * reported through the other methods.
     *
     * @param cluster the client's copy of the cluster state
     */
    default void onJoined(SupvisorsCluster cluster) {}

    /**
     * Called when an application or a process has been removed.
     *
     * @param application the name of the application
     * @param process the name of the process, or an empty string for the whole application
     */
    default void onRemoved(String application, String process) {}

    /**
     * Called when nothing has confirmed the cluster state for five seconds, for example because the
     * agent does not respond. The state may be out of date until {@link #onCurrent} is called.
     */
    default void onStale() {}

    /** Called when the subscriber has caught up after {@link #onStale}. */
    default void onCurrent() {}

    /**
     * Called when a process was lost with its host, whose supervisord could not report its end.
     * The last events of that host may be missing too.
     *
     * @param event the process, with the lost host and the state FATAL
     * @param source the unique ID of this record
     * @param facts the cause and its description
     */
    default void onLost(
            SupvisorsProcessEvent event, EventSource source, Optional<ProcessFacts> facts) {}

    /**
     * Called when a process that was passed to {@link #onLost} has kept running, and its host is
     * responding again.
     *
     * @param event the process, with its current state
     * @param source the unique ID of this record
     * @param facts the description of what has happened
     */
    default void onSurvived(
            SupvisorsProcessEvent event, EventSource source, Optional<ProcessFacts> facts) {}

    /**
     * Called when published messages were lost and cannot be recovered.
     *
     * @param gap the range of lost messages
     */
    default void onGap(Gap gap) {}

    /**
     * Called when process events were lost and cannot be recovered. The call comes before the event
     * that revealed the loss.
     *
     * @param missed the range of lost events
     */
    default void onMissed(Missed missed) {}

    /**
     * Called when a process has changed state on one host. The default implementation calls {@link
     * #onProcessEvent(SupvisorsProcessEvent)}.
     *
     * @param event the state change
     * @param source the unique ID of the event
     * @param facts details such as the exit code, if they are known
     */
    default void onProcessEvent(
            SupvisorsProcessEvent event, EventSource source, Optional<ProcessFacts> facts) {
        onProcessEvent(event);
    }

    /**
     * Called when the state of a process across all hosts has changed. The default implementation
     * calls {@link #onProcessStatus(SupvisorsProcessInfo)}.
     *
     * @param status the new state
     * @param facts details such as the exit code, if they are known
     */
    default void onProcessStatus(SupvisorsProcessInfo status, Optional<ProcessFacts> facts) {
        onProcessStatus(status);
    }
}
