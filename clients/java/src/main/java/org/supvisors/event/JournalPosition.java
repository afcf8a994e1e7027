package org.supvisors.event;

/** A client's position in the agent's journal, if it has one. */
final class JournalPosition {
    /** The journal ID and the record after which to resume, or null if they are unknown. */
    private SyncMessage.Position position;

    /**
     * The last delivered record, which may not be on the agent's disk yet. It is never below the
     * position, and is 0 without a position.
     */
    private long delivered;

    /** Starts at the cursor, or without a position if the cursor is null. */
    JournalPosition(Cursor cursor) {
        position = cursor == null ? null : cursor.position();
        delivered = cursor == null ? 0 : cursor.delivered();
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
        if (position != null && record != null) {
            delivered = Math.max(delivered, record);
        }
    }

    /** Returns the cursor for this position, or null without a position. */
    Cursor cursor(HighWatermarks watermarks) {
        return position == null ? null : new Cursor(position, delivered, watermarks.runs());
    }
}
