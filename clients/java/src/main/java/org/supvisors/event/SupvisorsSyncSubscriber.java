package org.supvisors.event;

import java.lang.System.Logger.Level;
import java.math.BigInteger;
import java.security.SecureRandom;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collection;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import org.zeromq.ZMQ;

/**
 * Keeps a copy of the cluster state, and reports each change once and in order.
 *
 * <p>The subscriber first calls {@link SupvisorsSyncListener#onJoined}, and then reports changes.
 * After lost messages or an agent restart, it fetches the state again. It reports messages that it
 * cannot recover as a {@link Gap}, and lost process events as {@link Missed}. With {@link
 * #setCursor}, it replays the process events since an earlier run, if they are still in the agent's
 * journal.
 *
 * <p>Threading, stopping and error handling are the same as for {@link SupvisorsEventSubscriber}.
 */
public final class SupvisorsSyncSubscriber implements Runnable, AutoCloseable {
    private static final double S_PER_NS = 1e-9;
    private static final int NAME_BITS = 80;
    private static final int NAME_RADIX = 36;

    private final ReceiveLoop loop;
    private final SupvisorsCluster cluster = new SupvisorsCluster();
    private final Object cursorLock = new Object();
    private EnumSet<EventHeader> headers = EnumSet.allOf(EventHeader.class);
    private Cursor start;
    private Instant since;
    private JournalPosition journalPosition = new JournalPosition(null);
    private HighWatermarks watermarks = new HighWatermarks(Map.of());
    private volatile boolean isStale;
    private boolean isCursorHeld;
    private volatile SupvisorsSyncListener listener = new SupvisorsSyncListener() {};
    private volatile SupvisorsErrorHandler errorHandler = new SupvisorsErrorHandler() {};

    /**
     * Creates a subscriber for the local agent.
     *
     * @param port the agent's {@code event_port} option
     * @param context the ZeroMQ context; if you have a ZContext, pass its {@code getContext()}
     * @throws IllegalArgumentException if {@code port} is not between 1 and 65535
     */
    public SupvisorsSyncSubscriber(int port, ZMQ.Context context) {
        this(EventEndpoint.local(port), context);
    }

    /**
     * Creates a subscriber for an agent on any host.
     *
     * @param endpoint the agent's host and port
     * @param context the ZeroMQ context
     */
    public SupvisorsSyncSubscriber(EventEndpoint endpoint, ZMQ.Context context) {
        loop = new ReceiveLoop(Objects.requireNonNull(context), Objects.requireNonNull(endpoint));
        WarmUp.synchronised();
    }

    /**
     * Sets the listener.
     *
     * @param listener called in the thread of this subscriber
     */
    public void setListener(SupvisorsSyncListener listener) {
        this.listener = Objects.requireNonNull(listener);
    }

    /**
     * Sets the handler for malformed messages and for exceptions from the listener.
     *
     * @param handler called in the thread of this subscriber
     */
    public void setErrorHandler(SupvisorsErrorHandler handler) {
        this.errorHandler = Objects.requireNonNull(handler);
    }

    /**
     * Selects the message types to receive. The default is all of them. Call this before the
     * subscriber starts.
     *
     * @param wanted at least one header
     * @throws IllegalArgumentException if {@code wanted} is empty
     */
    public void setHeaders(Collection<EventHeader> wanted) {
        if (wanted.isEmpty()) {
            throw new IllegalArgumentException("at least one header is required");
        }
        headers = EnumSet.copyOf(wanted);
    }

    /**
     * Requests a replay of the process events since an earlier run. Call this before the subscriber
     * starts.
     *
     * @param cursor a result of {@link #getCursor}
     */
    public void setCursor(Cursor cursor) {
        start = Objects.requireNonNull(cursor);
        since = null;
        synchronized (cursorLock) {
            journalPosition = new JournalPosition(cursor);
            watermarks = new HighWatermarks(cursor.high());
        }
    }

    /**
     * Requests a replay of the process events since a time. Call this before the subscriber starts.
     *
     * @param time the time from which to replay
     * @throws IllegalArgumentException if {@code time} is before 1970
     */
    public void setSince(Instant time) {
        if (time.isBefore(Instant.EPOCH)) {
            throw new IllegalArgumentException("time must not be before 1970: " + time);
        }
        since = time;
        start = null;
        synchronized (cursorLock) {
            journalPosition = new JournalPosition(null);
            watermarks = new HighWatermarks(Map.of());
        }
    }

    /**
     * Sets the maximum number of queued messages. Messages that do not fit are recovered later or
     * reported as a gap. Call this before the subscriber starts.
     *
     * @param messages the limit; the default is 100,000
     * @throws IllegalArgumentException if {@code messages} is less than 1
     */
    public void setQueueLength(int messages) {
        loop.setQueueLength(messages);
    }

    /** {@return the copy of the cluster state, which is empty until the first snapshot arrives} */
    public SupvisorsCluster getCluster() {
        return cluster;
    }

    /** {@return whether the cluster state may be out of date; see the listener's {@code onStale}} */
    public boolean isStale() {
        return isStale;
    }

    /**
     * Returns the position from which a later run can resume. During a call of the listener, this
     * is already the position after the current event. Once the listener has thrown an exception
     * for an event, the position stays before that event.
     *
     * @return the cursor, or empty before the first snapshot or if the agent has no journal
     */
    public Optional<Cursor> getCursor() {
        synchronized (cursorLock) {
            return Optional.ofNullable(journalPosition.cursor(watermarks));
        }
    }

    /**
     * Connects and receives messages until the subscriber is stopped. Call this only once.
     *
     * @throws IllegalStateException if the subscriber is running or has already run, or if a replay
     *     was requested without the header {@link EventHeader#EVENT}
     * @throws CursorException if the cursor belongs to another cluster
     */
    @Override
    public void run() {
        if ((start != null || since != null) && !headers.contains(EventHeader.EVENT)) {
            throw new IllegalStateException(
                    "setCursor and setSince require EventHeader.EVENT in setHeaders");
        }
        Long sinceMs = since == null ? null : (Long) since.toEpochMilli();
        String client = new BigInteger(NAME_BITS, new SecureRandom()).toString(NAME_RADIX);
        loop.run(
                new Work(
                        new Synchroniser(
                                client, List.copyOf(headers), cluster, start, sinceMs)));
    }

    /**
     * Makes {@link #run} return after the current message, and does not wait for that. The listener
     * may call this method too.
     */
    public void stop() {
        loop.stop();
    }

    /**
     * Stops the subscriber and waits until its socket is closed, so that you can terminate the
     * context. Inside the listener, this is the same as {@link #stop}.
     */
    @Override
    public void close() {
        loop.close();
    }

    private static double nowS() {
        return System.nanoTime() * S_PER_NS;
    }

    /** Connects the state machine to the socket and the listener. Runs in the loop's thread. */
    private final class Work implements ReceiveLoop.Work {
        private final Synchroniser machine;
        private JeroMq socket;

        Work(Synchroniser machine) {
            this.machine = machine;
        }

        @Override
        public void poll(JeroMq opened) {
            if (socket == null) {
                socket = opened;
                perform(machine.start(nowS()));
            }
        }

        /** Runs the timer only when no message waits, so that a slow listener is not stale. */
        @Override
        public void idle() {
            if (machine.wakeAtS() <= nowS()) {
                perform(machine.wake(nowS()));
            }
        }

        @Override
        public void receive(List<byte[]> frames) {
            List<SyncOutput> outputs;
            try {
                outputs = machine.receive(nowS(), frames);
            } catch (WireException error) {
                Callbacks.call(() -> errorHandler.onRefused(error));
                return;
            }
            perform(outputs);
        }

        private void perform(List<SyncOutput> outputs) {
            List<SyncOutput> pending = new ArrayList<>();
            for (SyncOutput output : outputs) {
                switch (output) {
                    case SyncOutput.Subscribe(var topic) -> socket.subscribe(Topics.bytes(topic));
                    case SyncOutput.Unsubscribe(var topic) ->
                            socket.unsubscribe(Topics.bytes(topic));
                    default -> pending.add(output);
                }
            }
            if (pending.isEmpty()) {
                moveCursor(null, null, true);
            }
            for (int i = 0; i < pending.size(); i++) {
                deliver(pending.get(i), i == pending.size() - 1);
            }
        }

        private void deliver(SyncOutput output, boolean isLast) {
            if (output instanceof SyncOutput.ForeignCursor) {
                CursorException error =
                        new CursorException("the saved position belongs to another cluster", null);
                Callbacks.call(() -> errorHandler.onCursorError(error));
                throw error;
            }
            EventSource source = null;
            Long record = null;
            if (output instanceof SyncOutput.Event event) {
                source = event.source();
                record = event.record();
            } else if (output instanceof Missed missed) {
                source = new EventSource(missed.address(), missed.boot(), missed.last());
            }
            JournalPosition before = journalPosition.copy();
            watermarks.checkpoint();
            moveCursor(source, record, isLast);
            try {
                call(output);
            } catch (RuntimeException error) {
                if (source != null) {
                    holdCursor(before);
                }
                Callbacks.call(() -> errorHandler.onListenerError(error));
            }
        }

        /**
         * Advances the cursor past one output. The state machine is already past the whole batch,
         * so its position is adopted only with the last output.
         */
        private void moveCursor(EventSource source, Long record, boolean isLast) {
            List<EventSource> skipped = isLast ? machine.drainSkipped() : List.of();
            synchronized (cursorLock) {
                if (isCursorHeld) {
                    return;
                }
                if (source != null) {
                    watermarks.add(source);
                    journalPosition.advance(record);
                }
                skipped.forEach(watermarks::add);
                if (isLast) {
                    journalPosition = machine.place();
                }
            }
        }

        /** Moves the cursor back before the current event, and leaves it there. */
        private void holdCursor(JournalPosition before) {
            synchronized (cursorLock) {
                if (isCursorHeld) {
                    return;
                }
                isCursorHeld = true;
                journalPosition = before;
                watermarks.rollBack();
            }
            System.getLogger("org.supvisors.event")
                    .log(Level.WARNING, "the cursor stays before the event whose listener failed");
        }

        private void call(SyncOutput output) {
            switch (output) {
                case SyncOutput.Event event -> call(event, Optional.ofNullable(event.facts()));
                case SyncOutput.Status(SupvisorsProcessInfo info, var facts, _) ->
                        listener.onProcessStatus(info, Optional.ofNullable(facts));
                case SyncOutput.Status status -> status.body().deliverTo(listener);
                case SyncOutput.Removed(var application, var process) ->
                        listener.onRemoved(application, process);
                case Gap gap -> listener.onGap(gap);
                case Missed missed -> listener.onMissed(missed);
                case SyncOutput.Joined() -> listener.onJoined(cluster);
                case SyncOutput.Stale() -> {
                    isStale = true;
                    listener.onStale();
                }
                case SyncOutput.Current() -> {
                    isStale = false;
                    listener.onCurrent();
                }
                case SyncOutput.Subscribe _, SyncOutput.Unsubscribe _, SyncOutput.ForeignCursor _ ->
                        throw new AssertionError("the listener has no method for " + output);
            }
        }

        private void call(SyncOutput.Event event, Optional<ProcessFacts> facts) {
            if (event.isLoss()) {
                listener.onLost(event.body(), event.source(), facts);
            } else if (event.isSurvival()) {
                listener.onSurvived(event.body(), event.source(), facts);
            } else {
                listener.onProcessEvent(event.body(), event.source(), facts);
            }
        }
    }
}
