package org.supvisors.event;

/** An output of the {@link Synchroniser}: a subscription change or a notification. */
sealed interface SyncOutput
        permits SyncOutput.Subscribe,
                SyncOutput.Unsubscribe,
                SyncOutput.Joined,
                SyncOutput.Status,
                SyncOutput.Event,
                SyncOutput.Removed,
                Gap,
                Missed {

    /** Subscribe the socket to this topic. */
    record Subscribe(String topic) implements SyncOutput {}

    /** Unsubscribe the socket from this topic. */
    record Unsubscribe(String topic) implements SyncOutput {}

    /** The client has received the complete cluster state for the first time. */
    record Joined() implements SyncOutput {}

    /** A status has changed and is already in the cluster state. {@code facts} may be null. */
    record Status(SupvisorsMessage body, ProcessFacts facts, long timeMs) implements SyncOutput {}

    /**
     * A process changed state on one host. {@code record} is its record number in the agent's
     * journal, or null if that is unknown.
     */
    record Event(
            SupvisorsProcessEvent body,
            EventSource source,
            ProcessFacts facts,
            long timeMs,
            Long record)
            implements SyncOutput {}

    /** An application or a process was removed. {@code process} is empty for an application. */
    record Removed(String application, String process) implements SyncOutput {}
}
