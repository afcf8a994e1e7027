package org.supvisors.event;

import java.util.List;
import java.util.Objects;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.function.Consumer;
import org.zeromq.ZMQ;

/**
 * Receives the events that a Supvisors agent publishes, and passes each to a listener.
 *
 * <p>Select messages with the {@code subscribeTo…} methods, set a listener, and run the subscriber
 * in a thread. That thread connects, calls the listener, and reconnects automatically when the
 * agent restarts. It ends after {@link #stop} or {@link #close}, when it is interrupted, or when
 * the ZeroMQ context is terminated. The subscriber never terminates the context.
 *
 * <p>Any thread can call the methods, before or after the start. Changes take effect within 0.1 s.
 * Subscriptions are counted as in ZeroMQ: if you subscribe twice, you must unsubscribe twice.
 * {@link #unsubscribeFromAll} only cancels one call of {@link #subscribeToAll}.
 *
 * <p>This subscriber receives the state of an object only when that state changes. If the listener
 * is too slow, messages are lost without notice. {@link SupvisorsSyncSubscriber} has neither
 * limitation.
 */
public final class SupvisorsEventSubscriber implements Runnable, AutoCloseable {
    private static final byte[] ALL = {};

    private final ReceiveLoop loop;
    private final Queue<Consumer<JeroMq>> requests = new ConcurrentLinkedQueue<>();
    private volatile SupvisorsEventListener listener = new SupvisorsEventListener() {};
    private volatile SupvisorsErrorHandler errorHandler = new SupvisorsErrorHandler() {};

    /**
     * Creates a subscriber for the local agent.
     *
     * @param port the agent's {@code event_port} option
     * @param context the ZeroMQ context; if you have a ZContext, pass its {@code getContext()}
     * @throws IllegalArgumentException if {@code port} is not between 1 and 65535
     */
    public SupvisorsEventSubscriber(int port, ZMQ.Context context) {
        this(EventEndpoint.local(port), context);
    }

    /**
     * Creates a subscriber for an agent on any host.
     *
     * @param endpoint the agent's host and port
     * @param context the ZeroMQ context
     */
    public SupvisorsEventSubscriber(EventEndpoint endpoint, ZMQ.Context context) {
        loop = new ReceiveLoop(Objects.requireNonNull(context), Objects.requireNonNull(endpoint));
        WarmUp.plain();
    }

    /**
     * Sets the listener, replacing any previous one.
     *
     * @param listener called in the thread of this subscriber
     */
    public void setListener(SupvisorsEventListener listener) {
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
     * Sets the maximum number of queued messages. Further messages are lost while the queue is
     * full. Call this before the subscriber starts.
     *
     * @param messages the limit; the default is 100,000
     * @throws IllegalArgumentException if {@code messages} is less than 1
     */
    public void setQueueLength(int messages) {
        loop.setQueueLength(messages);
    }

    /** Subscribes to all messages. */
    public void subscribeToAll() {
        requests.add(socket -> socket.subscribe(ALL));
    }

    /** Subscribes to the state of the whole cluster. */
    public void subscribeToSupvisorsStatus() {
        subscribeTo(EventHeader.SUPVISORS);
    }

    /** Subscribes to the states of hosts. */
    public void subscribeToAddressStatus() {
        subscribeTo(EventHeader.ADDRESS);
    }

    /** Subscribes to the states of applications. */
    public void subscribeToApplicationStatus() {
        subscribeTo(EventHeader.APPLICATION);
    }

    /** Subscribes to the states of processes. */
    public void subscribeToProcessStatus() {
        subscribeTo(EventHeader.PROCESS);
    }

    /** Subscribes to the events of processes. */
    public void subscribeToProcessEvent() {
        subscribeTo(EventHeader.EVENT);
    }

    /** Subscribes to the health of processes. */
    public void subscribeToHealthStatus() {
        subscribeTo(EventHeader.HEALTH);
    }

    /** Subscribes to the failures and recoveries of applications. */
    public void subscribeToAlarmStatus() {
        subscribeTo(EventHeader.ALARM);
    }

    /** Cancels one call of {@link #subscribeToAll}. */
    public void unsubscribeFromAll() {
        requests.add(socket -> socket.unsubscribe(ALL));
    }

    /** Cancels one call of {@link #subscribeToSupvisorsStatus}. */
    public void unsubscribeFromSupvisorsStatus() {
        unsubscribeFrom(EventHeader.SUPVISORS);
    }

    /** Cancels one call of {@link #subscribeToAddressStatus}. */
    public void unsubscribeFromAddressStatus() {
        unsubscribeFrom(EventHeader.ADDRESS);
    }

    /** Cancels one call of {@link #subscribeToApplicationStatus}. */
    public void unsubscribeFromApplicationStatus() {
        unsubscribeFrom(EventHeader.APPLICATION);
    }

    /** Cancels one call of {@link #subscribeToProcessStatus}. */
    public void unsubscribeFromProcessStatus() {
        unsubscribeFrom(EventHeader.PROCESS);
    }

    /** Cancels one call of {@link #subscribeToProcessEvent}. */
    public void unsubscribeFromProcessEvent() {
        unsubscribeFrom(EventHeader.EVENT);
    }

    /** Cancels one call of {@link #subscribeToHealthStatus}. */
    public void unsubscribeFromHealthStatus() {
        unsubscribeFrom(EventHeader.HEALTH);
    }

    /** Cancels one call of {@link #subscribeToAlarmStatus}. */
    public void unsubscribeFromAlarmStatus() {
        unsubscribeFrom(EventHeader.ALARM);
    }

    /**
     * Subscribes to one message type.
     *
     * @param header the message type
     */
    public void subscribeTo(EventHeader header) {
        requests.add(socket -> socket.subscribe(header.topic()));
    }

    /**
     * Cancels one subscription to a message type.
     *
     * @param header the message type
     */
    public void unsubscribeFrom(EventHeader header) {
        requests.add(socket -> socket.unsubscribe(header.topic()));
    }

    /**
     * Connects and receives messages until the subscriber is stopped. Call this only once.
     *
     * @throws IllegalStateException if the subscriber is running or has already run
     */
    @Override
    public void run() {
        loop.run(
                new ReceiveLoop.Work() {
                    @Override
                    public void poll(JeroMq socket) {
                        for (var request = requests.poll();
                                request != null;
                                request = requests.poll()) {
                            request.accept(socket);
                        }
                    }

                    @Override
                    public void receive(List<byte[]> frames) {
                        deliver(frames);
                    }
                });
    }

    private void deliver(List<byte[]> frames) {
        SupvisorsMessage message;
        try {
            message = EventDecoder.decode(frames);
        } catch (WireException error) {
            Callbacks.call(() -> errorHandler.onRefused(error));
            return;
        }
        Callbacks.call(() -> message.deliverTo(listener), errorHandler);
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
}
