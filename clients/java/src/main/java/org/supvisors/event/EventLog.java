package org.supvisors.event;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SortedMap;
import java.util.TreeMap;

/**
 * The process events of one client: live ones, joined to those of the journal. An event is told
 * once, by its source. Live events wait while a replay goes on, so that all are told in the order of
 * their publication. The numbers of a life of a supervisord have no holes: those that were not told
 * are {@link Missed}.
 */
final class EventLog {
    private static final String EVENT = EventHeader.EVENT.getText();

    /** Live events that wait for a replay; later ones are asked for again. */
    private static final int WAITING_MAX = 100_000;

    private static final long NOTHING_HELD = -1;

    private final RetryingRequest request;
    private final HighWatermarks watermarks;
    private final JournalPosition journalPosition;
    private final SortedMap<Long, SyncMessage.Live> waiting = new TreeMap<>();

    private Long sinceMs;

    /** Number in the stream of the last event told. */
    private long held = NOTHING_HELD;

    private boolean isReplaying;

    private List<EventSource> noted = new ArrayList<>();

    EventLog(RetryingRequest request, Cursor cursor, Long sinceMs) {
        this.request = request;
        this.sinceMs = sinceMs;
        watermarks = new HighWatermarks(cursor == null ? Map.of() : cursor.high());
        journalPosition = new JournalPosition(cursor);
    }

    /** Journal, and number of the record after which to go on; null when it is not known. */
    SyncMessage.Position position() {
        return journalPosition.position();
    }

    /** Number in that journal up to which everything was told, live events included. */
    long told() {
        return journalPosition.told();
    }

    /** Where to go on later; null before the first snapshot or without a journal. */
    Cursor cursor() {
        return journalPosition.cursor(watermarks);
    }

    /** Sources that are known since the last call, though no event of them was told. */
    List<EventSource> takeNoted() {
        if (noted.isEmpty()) {
            return List.of();
        }
        List<EventSource> taken = noted;
        noted = new ArrayList<>();
        return taken;
    }

    /** The topic of the page that is wanted now. */
    String wanted(String client, int slot) {
        return position() == null
                ? Topics.replaySince(client, slot, sinceMs == null ? 0 : sinceMs)
                : Topics.replayAfter(client, slot, position());
    }

    /** Another stream: its numbers begin anew, and the end of the last one may be lost. */
    void enter(double nowS, List<SyncOutput> outputs) {
        if (held == NOTHING_HELD) {
            return;
        }
        waiting.clear();
        long lostFrom = held + 1;
        held = 0;
        if (isReplaying) {
            return;
        }
        if (position() == null) {
            outputs.add(new Gap(EVENT, lostFrom, 0));
        } else {
            replay(nowS);
        }
    }

    /** Takes a live event. */
    void take(double nowS, SyncMessage.Live message, List<SyncOutput> outputs) {
        long seq = message.meta().seq();
        if (held == NOTHING_HELD || seq <= held) {
            return;
        }
        if (!isReplaying && waiting.isEmpty() && seq == held + 1) {
            held = seq; // as nearly all: it has nothing to wait for
            tell(eventOf(message), outputs);
            return;
        }
        if (waiting.size() < WAITING_MAX) {
            waiting.put(seq, message);
        }
        if (!isReplaying) {
            drain(nowS, outputs);
        }
    }

    /** Notices that the last events were lost, or that all up to here are there. */
    void compare(double nowS, SyncMessage.Positions positions, List<SyncOutput> outputs) {
        long seq = positions.seqs().get(EVENT);
        if (held == NOTHING_HELD) {
            begin(nowS, positions, seq, outputs);
            return;
        }
        if (isReplaying) {
            return;
        }
        if (seq > held) {
            miss(nowS, seq, outputs);
        } else if (seq == held) {
            moveTo(positions);
        }
        if (seq == held) {
            reach(positions.sources(), outputs);
        }
    }

    private void begin(
            double nowS, SyncMessage.Positions positions, long seq, List<SyncOutput> outputs) {
        held = seq;
        if (position() == null && sinceMs == null) {
            moveTo(positions);
        } else if (positions.journal() != null) {
            replay(nowS);
            return;
        } else {
            giveUp(outputs);
        }
        reach(positions.sources(), outputs);
    }

    /** Everything up to a stand was told. */
    private void moveTo(SyncMessage.Positions positions) {
        if (positions.journal() == null) {
            journalPosition.move(null);
        } else {
            settle(positions.journal());
        }
    }

    /** Takes a page of the replay that is under way. */
    void turn(double nowS, SyncMessage.Page page, List<SyncOutput> outputs) {
        SyncMessage.PageMeta meta = page.meta();
        if (meta.gone() != null) {
            lose(nowS, meta, outputs);
            return;
        }
        for (SyncMessage.Entry entry : page.entries()) {
            read(meta.journal().journal(), entry, outputs);
        }
        if (meta.next() != null) {
            settle(new SyncMessage.Position(meta.journal().journal(), meta.next()));
            request.goOn(nowS);
            return;
        }
        if (position() == null) {
            settle(meta.journal());
        }
        held = Math.max(held, meta.liveFrom() - 1);
        reach(meta.sources(), outputs);
        endReplay(nowS, outputs);
    }

    /** Everything up to this number of the journal was told. */
    private void settle(SyncMessage.Position safe) {
        SyncMessage.Position position = position();
        if (position == null
                || !position.journal().equals(safe.journal())
                || position.seq() < safe.seq()) {
            journalPosition.move(safe);
        }
    }

    private void replay(double nowS) {
        isReplaying = true;
        request.want(nowS);
    }

    private void read(String journal, SyncMessage.Entry entry, List<SyncOutput> outputs) {
        if (position() != null) {
            if (entry.seq() <= position().seq()) {
                return;
            }
            long missing = journalPosition.told() + 1;
            if (entry.seq() > missing) {
                outputs.add(new Gap(EVENT, missing, entry.seq() - 1));
            }
        }
        journalPosition.move(new SyncMessage.Position(journal, entry.seq()));
        tell(entry.event(), outputs);
    }

    /** What was asked for is gone: says so, and goes on with what is left. */
    private void lose(double nowS, SyncMessage.PageMeta meta, List<SyncOutput> outputs) {
        if (meta.journal() == null) {
            giveUp(outputs);
            endReplay(nowS, outputs);
            return;
        }
        String journal = meta.journal().journal();
        if (position() != null) {
            long missing = journalPosition.told() + 1;
            if (!position().journal().equals(journal)) {
                outputs.add(new Gap(EVENT, missing, 0));
            } else if (meta.gone() > missing) {
                outputs.add(new Gap(EVENT, missing, meta.gone() - 1));
            }
        }
        journalPosition.move(new SyncMessage.Position(journal, Math.max(0, meta.gone() - 1)));
        request.goOn(nowS);
    }

    /** There is no journal any more. */
    private void giveUp(List<SyncOutput> outputs) {
        outputs.add(new Gap(EVENT, journalPosition.told() + 1, 0));
        journalPosition.move(null);
        sinceMs = null;
    }

    private void endReplay(double nowS, List<SyncOutput> outputs) {
        isReplaying = false;
        request.answered();
        drain(nowS, outputs);
    }

    /** Tells what waited, as far as it has no hole. */
    private void drain(double nowS, List<SyncOutput> outputs) {
        for (long seq : new ArrayList<>(waiting.keySet())) {
            if (seq > held + 1) {
                miss(nowS, seq - 1, outputs);
                if (isReplaying) {
                    return;
                }
            }
            SyncMessage.Live message = waiting.remove(seq);
            if (seq > held) {
                held = seq;
                tell(eventOf(message), outputs);
            }
        }
    }

    private static SyncOutput.Event eventOf(SyncMessage.Live message) {
        SyncMessage.Meta meta = message.meta();
        SupvisorsProcessEvent body = (SupvisorsProcessEvent) message.body();
        return new SyncOutput.Event(
                body, meta.source(), meta.facts(), meta.timeMs(), meta.record());
    }

    private void tell(SyncOutput.Event event, List<SyncOutput> outputs) {
        journalPosition.tell(event.record());
        watermarks.missingBefore(event.source()).ifPresent(outputs::add);
        if (watermarks.take(event.source())) {
            outputs.add(event);
        }
    }

    /** All that was published up to here was told: what its sources had beyond is missed. */
    private void reach(List<EventSource> sources, List<SyncOutput> outputs) {
        for (EventSource last : sources) {
            Optional<Missed> missed =
                    watermarks.missingBefore(
                            new EventSource(last.address(), last.boot(), last.number() + 1));
            missed.ifPresent(outputs::add);
            if (watermarks.take(last) && missed.isEmpty()) {
                noted.add(last);
            }
        }
    }

    /** Events up to a number did not come: has them replayed, or says that they are lost. */
    private void miss(double nowS, long last, List<SyncOutput> outputs) {
        if (position() != null) {
            replay(nowS);
            return;
        }
        outputs.add(new Gap(EVENT, held + 1, last));
        held = last;
    }
}
