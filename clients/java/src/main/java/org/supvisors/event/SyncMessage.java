package org.supvisors.event;

import java.util.List;
import java.util.Map;

/** A message of dialect 2 (see wire/README.md). Absent fields are null. */
sealed interface SyncMessage {
    /** Returns the ID of the publisher, which changes each time the agent starts. */
    String stream();

    /** The second frame of a live message or removal. {@code record} is a journal record number. */
    record Meta(
            String stream,
            long seq,
            long timeMs,
            EventSource source,
            ProcessFacts facts,
            Long record) {}

    /** A journal ID and a record number in that journal. */
    record Position(String journal, long seq) {}

    /**
     * The publisher's sequence numbers at one instant. {@code sources} has, for each host in name
     * order, the last event that was published or is lost for good. {@code cluster} may be empty.
     */
    record Positions(
            String stream,
            long timeMs,
            Map<String, Long> seqs,
            Position journal,
            List<EventSource> sources,
            String cluster,
            boolean isStale) {}

    /** A run of a supervisord in a journal's index: its last event, and its last record. */
    record Boot(String id, long last, long timeMs, long record) {}

    /** Second frame of a page; one of next, liveFrom and gone is not null. */
    record PageMeta(
            String stream,
            long timeMs,
            Position journal,
            Long next,
            Long liveFrom,
            Long gone,
            List<EventSource> sources,
            Map<String, List<Boot>> boots) {}

    /** A process event read from the journal. */
    record Entry(long seq, SyncOutput.Event event) {}

    /** A message with a header of dialect 1. */
    record Live(Meta meta, SupvisorsMessage body) implements SyncMessage {
        @Override
        public String stream() {
            return meta.stream();
        }
    }

    /** The removal of an application or a process. */
    record Removal(Meta meta, SyncOutput.Removed gone) implements SyncMessage {
        @Override
        public String stream() {
            return meta.stream();
        }
    }

    /** A periodic message with the publisher's current sequence numbers. */
    record Heartbeat(Positions positions) implements SyncMessage {
        @Override
        public String stream() {
            return positions.stream();
        }
    }

    /** The current statuses for all requested headers. */
    record Snapshot(String topic, Positions positions, List<SyncOutput.Status> statuses)
            implements SyncMessage {
        @Override
        public String stream() {
            return positions.stream();
        }
    }

    /** A page of the journal, the oldest record first. */
    record Page(String topic, PageMeta meta, List<Entry> entries) implements SyncMessage {
        @Override
        public String stream() {
            return meta.stream();
        }
    }
}
