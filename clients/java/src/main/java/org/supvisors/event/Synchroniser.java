package org.supvisors.event;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;

/**
 * The client's state machine for dialect 2. It uses no sockets, clocks or threads. The section "The
 * synchroniser" of wire/README.md specifies it for all languages.
 *
 * <p>It outputs {@link SyncOutput.Joined}, and then each change once and in order. Applying the
 * outputs yields the cluster state. Messages that cannot be recovered become a {@link Gap}.
 */
final class Synchroniser {
    /** The number of finished streams to remember, so that their late messages are ignored. */
    private static final int OLD_STREAMS_MAX = 8;

    /** The state is stale after this long without a message that confirms it. */
    private static final double STALE_S = 5;

    private static final double NEVER = Double.POSITIVE_INFINITY;

    private final String client;
    private final List<EventHeader> headers;
    private final RetryingRequest snapshot;
    private final RetryingRequest replay;
    private final SupvisorsCluster cluster;
    private final StatusLog statuses;
    private final EventLog events;
    private final boolean hasEvents;
    private final Deque<String> oldStreams = new ArrayDeque<>();
    private String stream = "";
    private double staleAtS = NEVER;
    private boolean isStale;
    private boolean isPublisherStale;

    /**
     * Creates the state machine for a new connection.
     *
     * @param client a unique name of 1 to 32 characters from A-Z a-z 0-9 _ -
     * @param headers the message types to receive, in protocol order
     * @param cluster the copy of the cluster state to update
     * @param cursor the position from which to replay events, or null
     * @param sinceMs the Unix time from which to replay events, or null
     */
    Synchroniser(
            String client,
            List<EventHeader> headers,
            SupvisorsCluster cluster,
            Cursor cursor,
            Long sinceMs) {
        this.client = client;
        this.headers = headers;
        this.cluster = cluster;
        RetryingRequest.Slots slots = new RetryingRequest.Slots();
        snapshot = new RetryingRequest(slots);
        replay = new RetryingRequest(slots);
        statuses = new StatusLog(headers, cluster, snapshot);
        events = new EventLog(replay, cursor, sinceMs);
        hasEvents = headers.contains(EventHeader.EVENT);
    }

    /** Returns the time at which to call {@link #wake} if no message is waiting, or infinity. */
    double wakeAtS() {
        return Math.min(deadlineS(), staleAtS);
    }

    /** Returns the time at which the next request is sent, or infinity if none is pending. */
    double deadlineS() {
        return Math.min(snapshot.dueS(), replay.dueS());
    }

    Cursor cursor() {
        return events.cursor();
    }

    /** Returns the cursor without its event numbers. */
    JournalPosition place() {
        return events.place();
    }

    /**
     * Returns the event IDs that became known since the last call without being output as events. A
     * caller that maintains its own cursor must add them to it.
     */
    List<EventSource> drainSkipped() {
        return events.drainSkipped();
    }

    SupvisorsCluster cluster() {
        return cluster;
    }

    /** Returns the initial subscriptions. Call it once, before any other method. */
    List<SyncOutput> start(double nowS) {
        List<SyncOutput> outputs = new ArrayList<>();
        for (EventHeader header : headers) {
            outputs.add(new SyncOutput.Subscribe(Topics.live(header)));
        }
        outputs.add(new SyncOutput.Subscribe(Topics.REMOVED));
        outputs.add(new SyncOutput.Subscribe(Topics.HEARTBEAT));
        snapshot.schedule(nowS);
        outputs.addAll(wake(nowS));
        return outputs;
    }

    /**
     * Processes a message.
     *
     * @throws WireException if it is not valid in dialect 2; the state is then unchanged
     */
    List<SyncOutput> receive(double nowS, List<byte[]> frames) throws WireException {
        SyncMessage message = SyncDecoder.decode(frames);
        List<SyncOutput> outputs = new ArrayList<>();
        if (!oldStreams.contains(message.stream()) && isExpected(message)) {
            if (!message.stream().equals(stream)) {
                enter(nowS, message.stream(), outputs);
            }
            handle(nowS, message, outputs);
            confirm(nowS, message, outputs);
        }
        outputs.addAll(wake(nowS));
        return outputs;
    }

    /** Postpones or ends the stale state, if the statuses are complete after a message. */
    private void confirm(double nowS, SyncMessage message, List<SyncOutput> outputs) {
        if (message instanceof SyncMessage.Heartbeat heartbeat) {
            isPublisherStale = heartbeat.positions().isStale();
        } else if (message instanceof SyncMessage.Snapshot answer) {
            isPublisherStale = answer.positions().isStale();
        }
        if (!statuses.hasJoined() || isStale && events.isReplaying()) {
            return;
        }
        if (snapshot.isOpen() || isPublisherStale) {
            if (staleAtS == NEVER && !isStale) {
                staleAtS = nowS; // the very first snapshot is stale
            }
            return;
        }
        staleAtS = nowS + STALE_S;
        if (isStale) {
            isStale = false;
            outputs.add(new SyncOutput.Current());
        }
    }

    /** Returns false for a response that does not match the current request. */
    private boolean isExpected(SyncMessage message) {
        return switch (message) {
            case SyncMessage.Snapshot answer -> answer.topic().equals(snapshot.topic());
            // A received page is unsubscribed, or the agent would resend it on every reconnection.
            case SyncMessage.Page page -> page.topic().equals(replay.topic()) && replay.isOpen();
            default -> true;
        };
    }

    /** Sends or retries the requests that are due, and checks whether the state is stale. */
    List<SyncOutput> wake(double nowS) {
        List<SyncOutput> outputs = new ArrayList<>();
        if (snapshot.dueS() <= nowS) {
            String before = snapshot.topic();
            snapshot.send(nowS, slot -> Topics.snapshot(client, slot, headers));
            swap(before, snapshot.topic(), outputs);
        }
        if (replay.dueS() <= nowS) {
            String before = replay.topic();
            replay.send(nowS, slot -> events.wanted(client, slot));
            swap(before, replay.topic(), outputs);
        }
        if (staleAtS <= nowS) {
            staleAtS = NEVER;
            isStale = true;
            outputs.add(new SyncOutput.Stale());
        }
        return outputs;
    }

    private static void swap(String before, String after, List<SyncOutput> outputs) {
        if (!before.isEmpty()) {
            outputs.add(new SyncOutput.Unsubscribe(before));
        }
        outputs.add(new SyncOutput.Subscribe(after));
    }

    /** Switches to the stream of a new publisher, whose sequence numbers are not yet known. */
    private void enter(double nowS, String newStream, List<SyncOutput> outputs) {
        if (!stream.isEmpty()) {
            oldStreams.addLast(stream);
            if (oldStreams.size() > OLD_STREAMS_MAX) {
                oldStreams.removeFirst();
            }
        }
        stream = newStream;
        snapshot.expect(nowS); // the request was sent again with the connection
        statuses.enter();
        if (hasEvents) {
            events.enter(nowS, outputs);
        }
    }

    private void handle(double nowS, SyncMessage message, List<SyncOutput> outputs) {
        switch (message) {
            case SyncMessage.Live live when live.body() instanceof SupvisorsProcessEvent -> {
                if (hasEvents) {
                    events.handle(nowS, live, outputs);
                }
            }
            case SyncMessage.Live live -> statuses.handle(nowS, live, outputs);
            case SyncMessage.Removal removal -> statuses.handle(nowS, removal, outputs);
            case SyncMessage.Heartbeat(var positions) -> {
                statuses.compare(nowS, positions, outputs);
                compareEvents(nowS, positions, outputs);
            }
            case SyncMessage.Snapshot answer -> {
                statuses.adopt(answer, outputs);
                compareEvents(nowS, answer.positions(), outputs);
            }
            case SyncMessage.Page page -> {
                outputs.add(new SyncOutput.Unsubscribe(replay.release()));
                events.handle(nowS, page, outputs);
            }
        }
    }

    private void compareEvents(
            double nowS, SyncMessage.Positions positions, List<SyncOutput> outputs) {
        if (hasEvents && statuses.hasJoined()) {
            events.compare(nowS, positions, outputs);
        }
    }
}
