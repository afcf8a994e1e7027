package org.supvisors.event;

/** An output of the {@link Synchroniser}: a subscription change or a notification. */
sealed interface SyncOutput
        permits SyncOutput.Subscribe,
                SyncOutput.Unsubscribe,
                SyncOutput.Joined,
                SyncOutput.Status,
                SyncOutput.Event,
                SyncOutput.Removed,
                SyncOutput.Stale,
                SyncOutput.Current,
                SyncOutput.ForeignCursor,
                Gap,
                Missed {

    /** Subscribe the socket to this topic. */
    record Subscribe(String topic) implements SyncOutput {}

    /** Unsubscribe the socket from this topic. */
    record Unsubscribe(String topic) implements SyncOutput {}

    /** The client has received the complete cluster state for the first time. */
    record Joined() implements SyncOutput {}

    /** The cluster state may be out of date. */
    record Stale() implements SyncOutput {}

    /** The client has caught up after {@link Stale}. */
    record Current() implements SyncOutput {}

    /** The initial cursor belongs to another cluster. */
    record ForeignCursor() implements SyncOutput {}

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
            implements SyncOutput {
        /** Returns whether this is the record of a process that was lost with its host. */
        boolean isLoss() {
            return HighWatermarks.isLoss(source.address())
                    && body.getProcessState() == ProcessState.FATAL;
        }

        /** Returns whether this is the record of a lost process that has kept running. */
        boolean isSurvival() {
            return HighWatermarks.isLoss(source.address()) && !isLoss();
        }
    }

    /** An application or a process was removed. {@code process} is empty for an application. */
    record Removed(String application, String process) implements SyncOutput {}
}
