package org.supvisors.event;

import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import org.zeromq.ZMQ;
import org.zeromq.ZMQException;

/**
 * The receive loop of a subscriber. It runs once, and only its thread opens, uses and closes the
 * socket, because ZeroMQ sockets are not thread-safe.
 */
final class ReceiveLoop {
    /** The callbacks that run in the thread of the loop. */
    interface Work {
        /** Called before each wait for a message, so at least every {@link JeroMq#POLL_MS}. */
        void poll(JeroMq socket);

        /** Called when a wait has ended without a message. */
        default void idle() {}

        /** Called for each message. */
        void receive(List<byte[]> frames);
    }

    private final ZMQ.Context context;
    private final EventEndpoint endpoint;
    private final AtomicBoolean isClaimed = new AtomicBoolean();
    private final CountDownLatch ended = new CountDownLatch(1);
    private volatile int queueLength = JeroMq.QUEUE_LENGTH;
    private volatile boolean isStopped;
    private volatile Thread thread;

    ReceiveLoop(ZMQ.Context context, EventEndpoint endpoint) {
        this.context = context;
        this.endpoint = endpoint;
    }

    void setQueueLength(int messages) {
        if (messages < 1) {
            throw new IllegalArgumentException("the queue length must be at least 1");
        }
        queueLength = messages;
    }

    /** Runs until {@link #stop} is called, the thread is interrupted or the context terminates. */
    void run(Work work) {
        if (!isClaimed.compareAndSet(false, true)) {
            if (isStopped) {
                return;
            }
            throw new IllegalStateException("a subscriber can run only once; create a new one");
        }
        thread = Thread.currentThread();
        boolean wasInterrupted = false;
        try (JeroMq socket = new JeroMq(context, endpoint, queueLength)) {
            receive(socket, work);
            // Clear the flag, because an interrupted thread cannot close the socket cleanly.
            wasInterrupted = Thread.interrupted();
        } finally {
            ended.countDown();
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    private void receive(JeroMq socket, Work work) {
        while (!isStopped && !Thread.currentThread().isInterrupted()) {
            try {
                work.poll(socket);
                List<byte[]> frames = socket.receive();
                if (frames != null) {
                    work.receive(frames);
                } else {
                    work.idle();
                }
            } catch (ZMQException error) {
                if (isStopped || isEnd(error)) {
                    return;
                }
                throw error;
            }
        }
    }

    private static boolean isEnd(ZMQException error) {
        return error.getErrorCode() == ZMQ.Error.ETERM.getCode()
                || Thread.currentThread().isInterrupted();
    }

    /** Stops the loop after the current message. Any thread can call this, repeatedly. */
    void stop() {
        isStopped = true;
    }

    /** Stops the loop and waits until its socket is closed. The loop's own thread does not wait. */
    void close() {
        stop();
        if (isClaimed.compareAndSet(false, true)) {
            ended.countDown(); // it never ran, and never will
        }
        if (thread == Thread.currentThread()) {
            return;
        }
        boolean wasInterrupted = false;
        while (true) {
            try {
                ended.await();
                break;
            } catch (InterruptedException _) {
                wasInterrupted = true; // keep waiting: at most one poll or one listener call
            }
        }
        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
    }
}
