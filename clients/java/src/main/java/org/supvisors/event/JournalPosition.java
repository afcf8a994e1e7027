package org.supvisors.event;

import java.util.Map;

/** A client's position in the agent's journal, if it has one. */
final class JournalPosition {
    /** The position in a cursor that is saved during a move. It matches no journal. */
    private static final SyncMessage.Position MOVING = new SyncMessage.Position("moving", 0);

    /** The journal ID and the record after which to resume, or null if they are unknown. */
    private SyncMessage.Position position;

    /**
     * The last delivered record, which may not be on the agent's disk yet. It is never below the
     * position, and is 0 without a position.
     */
    private long delivered;

    /** The publisher's time at the position, or 0 if it is unknown. */
    private long timeMs;

    private String cluster = "";

    /** Starts at the cursor, or without a position if the cursor is null. */
    JournalPosition(Cursor cursor) {
        position = cursor == null ? null : cursor.position();
        delivered = cursor == null ? 0 : cursor.delivered();
        if (cursor != null) {
            timeMs = cursor.timeMs();
            cluster = cursor.cluster();
        }
    }

    JournalPosition copy() {
        JournalPosition copy = new JournalPosition(null);
        copy.position = position;
        copy.delivered = delivered;
        copy.timeMs = timeMs;
        copy.cluster = cluster;
        return copy;
    }

    /** Returns the position to save during a move that began at this time. */
    JournalPosition duringMove(long beginMs) {
        return new JournalPosition(new Cursor(MOVING, 0, Map.of(), beginMs, cluster));
    }

    long timeMs() {
        return timeMs;
    }

    String cluster() {
        return cluster;
    }

    /** Sets the ID of the cluster, unless it is empty. */
    void setCluster(String id) {
        cluster = id.isEmpty() ? cluster : id;
    }

    /** Sets the position, and the publisher's time at that record unless it is 0. */
    void move(SyncMessage.Position next, long atMs) {
        timeMs = atMs > 0 ? atMs : timeMs;
        move(next);
    }

    SyncMessage.Position position() {
        return position;
    }

    long delivered() {
        return delivered;
    }

    /**
     * Sets or clears the position. The last delivered record is kept only if the position moves
     * forward in the same journal. In a different or truncated journal, its number means another
     * record.
     */
    void move(SyncMessage.Position next) {
        if (next == null) {
            delivered = 0;
        } else if (position == null
                || !position.journal().equals(next.journal())
                || position.seq() > next.seq()) {
            delivered = next.seq();
        } else {
            delivered = Math.max(delivered, next.seq());
        }
        position = next;
    }

    /** Marks this record and all earlier ones as delivered. A null record number is ignored. */
    void advance(Long record) {
        if (position != null && record != null && !position.equals(MOVING)) {
            delivered = Math.max(delivered, record);
        }
    }

    /** Returns the cursor for this position, or null without a position. */
    Cursor cursor(HighWatermarks watermarks) {
        return position == null
                ? null
                : new Cursor(position, delivered, watermarks.runs(), timeMs, cluster);
    }
}
