package org.supvisors.event;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SortedMap;
import java.util.TreeMap;

/**
 * Merges live process events with those replayed from the agent's journal.
 *
 * <p>Each event is delivered once, based on its source ID. Live events are buffered during a replay
 * to preserve the order of publication. Events are numbered consecutively within one run of a
 * supervisord, so skipped numbers are reported as {@link Missed}.
 */
final class EventLog {
    private static final String EVENT = EventHeader.EVENT.getText();

    /** The most live events buffered during a replay. Further ones are requested again later. */
    private static final int WAITING_MAX = 100_000;

    private static final long NO_SEQ = -1;

    private final RetryingRequest request;
    private final HighWatermarks watermarks;
    private final JournalPosition journalPosition;
    private final SortedMap<Long, SyncMessage.Live> waiting = new TreeMap<>();

    private Long sinceMs;

    /** The stream sequence number of the last delivered event. */
    private long lastSeq = NO_SEQ;

    private boolean isReplaying;

    private List<EventSource> skipped = new ArrayList<>();

    /** The publisher's cluster while it differs from that of the initial cursor, or empty. */
    private String otherCluster = "";

    /** The move to another journal that is in progress, or null. */
    private Move move;

    /** The gap to report before the next {@link Missed} of a move, or null. */
    private Gap moveGap;

    EventLog(RetryingRequest request, Cursor cursor, Long sinceMs) {
        this.request = request;
        this.sinceMs = sinceMs;
        watermarks = new HighWatermarks(cursor == null ? Map.of() : cursor.high());
        journalPosition = new JournalPosition(cursor);
    }

    /** The journal ID and the record after which to resume, or null if they are unknown. */
    SyncMessage.Position position() {
        return journalPosition.position();
    }

    /** Returns a copy of the position that belongs into a cursor. */
    JournalPosition place() {
        return move == null ? journalPosition.copy() : journalPosition.duringMove(move.timeMs());
    }

    boolean isReplaying() {
        return isReplaying;
    }

    /** Returns the cursor, or null before the first snapshot or without a journal. */
    Cursor cursor() {
        return place().cursor(watermarks);
    }

    /** Returns the event IDs that became known since the last call without being delivered. */
    List<EventSource> drainSkipped() {
        if (skipped.isEmpty()) {
            return List.of();
        }
        List<EventSource> taken = skipped;
        skipped = new ArrayList<>();
        return taken;
    }

    /** Returns the topic that requests the next page of the replay. */
    String wanted(String client, int slot) {
        return position() == null
                ? Topics.replaySince(client, slot, sinceMs == null ? 0 : sinceMs)
                : Topics.replayAfter(client, slot, position());
    }

    /** Switches to a new stream. Numbering restarts, and the end of the old stream may be lost. */
    void enter(double nowS, List<SyncOutput> outputs) {
        if (lastSeq == NO_SEQ) {
            return;
        }
        waiting.clear();
        long lostFrom = lastSeq + 1;
        lastSeq = 0;
        if (isReplaying) {
            return;
        }
        if (position() == null) {
            outputs.add(new Gap(EVENT, lostFrom, 0));
        } else {
            replay(nowS);
        }
    }

    /** Delivers a live event, or buffers it until earlier events have been replayed. */
    void handle(double nowS, SyncMessage.Live message, List<SyncOutput> outputs) {
        long seq = message.meta().seq();
        if (lastSeq == NO_SEQ || seq <= lastSeq) {
            return;
        }
        if (!isReplaying && waiting.isEmpty() && seq == lastSeq + 1) {
            lastSeq = seq; // the usual case: no buffering is needed
            emit(eventOf(message), outputs);
            return;
        }
        if (waiting.size() < WAITING_MAX) {
            waiting.put(seq, message);
        }
        if (!isReplaying) {
            drain(nowS, outputs);
        }
    }

    /** Compares the publisher's position with ours, to detect lost events or advance the cursor. */
    void compare(double nowS, SyncMessage.Positions positions, List<SyncOutput> outputs) {
        long seq = positions.seqs().get(EVENT);
        if (lastSeq == NO_SEQ) {
            begin(nowS, positions, seq, outputs);
            return;
        }
        if (isReplaying) {
            return;
        }
        journalPosition.setCluster(positions.cluster());
        endMove();
        if (seq > lastSeq) {
            recover(nowS, seq, outputs);
        } else if (seq == lastSeq) {
            advanceTo(positions);
        }
        if (seq == lastSeq) {
            reach(positions.sources(), outputs);
        }
    }

    private void begin(
            double nowS, SyncMessage.Positions positions, long seq, List<SyncOutput> outputs) {
        lastSeq = seq;
        String own = journalPosition.cluster();
        if (own.isEmpty() || own.equals(positions.cluster())) {
            journalPosition.setCluster(positions.cluster());
        } else {
            otherCluster = positions.cluster();
        }
        if (position() == null && sinceMs == null) {
            advanceTo(positions);
        } else if (positions.journal() != null) {
            replay(nowS);
            return;
        } else if (!otherCluster.isEmpty() && positions.sources().stream().noneMatch(this::knows)) {
            rejectCursor(outputs);
            return;
        } else {
            abandonJournal(outputs);
        }
        reach(positions.sources(), outputs);
    }

    private boolean knows(EventSource source) {
        return watermarks.hasRun(source.address(), source.boot());
    }

    /** Reports a cursor from another cluster, and delivers no events from now on. */
    private void rejectCursor(List<SyncOutput> outputs) {
        isReplaying = true;
        request.answered();
        outputs.add(new SyncOutput.ForeignCursor());
    }

    /** Adopts the publisher's journal position, after all events up to it were delivered. */
    private void advanceTo(SyncMessage.Positions positions) {
        if (positions.journal() == null) {
            journalPosition.move(null);
        } else {
            settle(positions.journal(), positions.timeMs());
        }
    }

    /** Handles one page of the current replay. */
    void handle(double nowS, SyncMessage.Page page, List<SyncOutput> outputs) {
        SyncMessage.PageMeta meta = page.meta();
        if (meta.gone() != null) {
            resync(nowS, meta, outputs);
            return;
        }
        for (SyncMessage.Entry entry : page.entries()) {
            read(meta.journal().journal(), entry, outputs);
        }
        if (meta.next() != null) {
            settle(new SyncMessage.Position(meta.journal().journal(), meta.next()), 0);
            request.requestNext(nowS);
            return;
        }
        if (position() == null) {
            settle(meta.journal(), meta.timeMs());
        }
        lastSeq = Math.max(lastSeq, meta.liveFrom() - 1);
        if (move != null) {
            move.endReplay().forEach(last -> skipTo(last, outputs));
        }
        reach(meta.sources(), outputs);
        endReplay(nowS, outputs);
    }

    /** Records that all events up to this journal position were delivered. */
    private void settle(SyncMessage.Position safe, long timeMs) {
        SyncMessage.Position position = position();
        if (position == null
                || !position.journal().equals(safe.journal())
                || position.seq() < safe.seq()) {
            journalPosition.move(safe, timeMs);
        }
    }

    private void replay(double nowS) {
        isReplaying = true;
        request.schedule(nowS);
    }

    private void read(String journal, SyncMessage.Entry entry, List<SyncOutput> outputs) {
        if (position() != null) {
            if (entry.seq() <= position().seq()) {
                return;
            }
            long missing = journalPosition.delivered() + 1;
            if (entry.seq() > missing && move == null) {
                outputs.add(new Gap(EVENT, missing, entry.seq() - 1));
            }
        }
        journalPosition.move(new SyncMessage.Position(journal, entry.seq()), entry.event().timeMs());
        emit(entry.event(), outputs);
    }

    /** Reports a gap for records that the journal no longer has, and resumes after them. */
    private void resync(double nowS, SyncMessage.PageMeta meta, List<SyncOutput> outputs) {
        if (meta.journal() == null) {
            abandonJournal(outputs);
            endReplay(nowS, outputs);
            return;
        }
        String journal = meta.journal().journal();
        if (position() != null) {
            long missing = journalPosition.delivered() + 1;
            if (meta.boots() != null) {
                long timeMs = move == null ? journalPosition.timeMs() : move.timeMs();
                Move found = new Move(meta.boots(), watermarks, timeMs);
                if (!otherCluster.isEmpty() && !found.hasCommonBoot()) {
                    rejectCursor(outputs);
                    return;
                }
                beginMove(found, outputs);
            } else if (!position().journal().equals(journal)) {
                move = null; // the publisher is too old to send an index
                outputs.add(new Gap(EVENT, missing, 0));
            } else if (meta.gone() > missing && move == null) {
                outputs.add(new Gap(EVENT, missing, meta.gone() - 1));
            }
        }
        journalPosition.move(new SyncMessage.Position(journal, Math.max(0, meta.gone() - 1)));
        request.requestNext(nowS);
    }

    /** Continues in another journal, and reports a gap at once if its size cannot be known. */
    private void beginMove(Move found, List<SyncOutput> outputs) {
        journalPosition.setCluster(otherCluster);
        otherCluster = "";
        move = found;
        moveGap = new Gap(EVENT, journalPosition.delivered() + 1, 0);
        if (move.isUncertain()) {
            reportMoveGap(outputs);
        }
        move.unknown().forEach(last -> skipTo(last, outputs));
    }

    private void reportMoveGap(List<SyncOutput> outputs) {
        if (moveGap != null) {
            outputs.add(moveGap);
            moveGap = null;
        }
    }

    /** Uses the new journal in the cursor, once its later records are all new to the client. */
    private void endMove() {
        if (move != null && !move.isBehind()) {
            move = null;
        }
    }

    /** Reports a gap and clears the position, because the agent has no journal. */
    private void abandonJournal(List<SyncOutput> outputs) {
        outputs.add(new Gap(EVENT, journalPosition.delivered() + 1, 0));
        journalPosition.move(null);
        sinceMs = null;
        move = null;
    }

    private void endReplay(double nowS, List<SyncOutput> outputs) {
        isReplaying = false;
        otherCluster = "";
        moveGap = null;
        endMove();
        request.answered();
        drain(nowS, outputs);
    }

    /** Delivers the buffered events in order, until a gap starts a replay. */
    private void drain(double nowS, List<SyncOutput> outputs) {
        for (long seq : new ArrayList<>(waiting.keySet())) {
            if (seq > lastSeq + 1) {
                recover(nowS, seq - 1, outputs);
                if (isReplaying) {
                    return;
                }
            }
            SyncMessage.Live message = waiting.remove(seq);
            if (seq > lastSeq) {
                lastSeq = seq;
                emit(eventOf(message), outputs);
            }
        }
    }

    private static SyncOutput.Event eventOf(SyncMessage.Live message) {
        SyncMessage.Meta meta = message.meta();
        SupvisorsProcessEvent body = (SupvisorsProcessEvent) message.body();
        return new SyncOutput.Event(
                body, meta.source(), meta.facts(), meta.timeMs(), meta.record());
    }

    private void emit(SyncOutput.Event event, List<SyncOutput> outputs) {
        journalPosition.advance(event.record());
        if (move != null) {
            if (move.isPast(event)) {
                return;
            }
            move.takeRunsBefore(event.source()).forEach(last -> skipTo(last, outputs));
        }
        reportMissedBefore(event.source(), outputs);
        if (watermarks.add(event.source())) {
            outputs.add(event);
        }
    }

    /**
     * Reports undelivered events up to these IDs as missed. Call it only after all published events
     * were delivered.
     */
    private void reach(List<EventSource> sources, List<SyncOutput> outputs) {
        for (EventSource last : sources) {
            if (move == null || !move.isPastRun(last)) {
                skipTo(last, outputs);
            }
        }
    }

    /** Marks the events up to this ID as seen, and reports those that were not delivered. */
    private void skipTo(EventSource last, List<SyncOutput> outputs) {
        EventSource next = new EventSource(last.address(), last.boot(), last.number() + 1);
        boolean isMissed = reportMissedBefore(next, outputs);
        if (watermarks.add(last) && !isMissed) {
            skipped.add(last);
        }
    }

    private boolean reportMissedBefore(EventSource source, List<SyncOutput> outputs) {
        Optional<Missed> missed = watermarks.missingBefore(source);
        if (missed.isPresent()) {
            reportMoveGap(outputs);
            outputs.add(missed.get());
        }
        return missed.isPresent();
    }

    /**
     * Requests a replay of the events up to number {@code last}, or reports a gap without a
     * journal.
     */
    private void recover(double nowS, long last, List<SyncOutput> outputs) {
        if (position() != null) {
            replay(nowS);
            return;
        }
        outputs.add(new Gap(EVENT, lastSeq + 1, last));
        lastSeq = last;
    }
}
