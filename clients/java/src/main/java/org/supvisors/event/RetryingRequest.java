package org.supvisors.event;

import java.util.function.IntFunction;

/**
 * A request that is retried with exponential back-off until a response arrives. It has at most one
 * subscribed topic at a time.
 */
final class RetryingRequest {
    /** The first and the longest response timeout. It doubles after each attempt. */
    private static final double RETRY_FIRST_S = 1.0;

    private static final double RETRY_LAST_S = 16.0;

    /** Allocates a client's request slots in rotation. */
    static final class Slots {
        private int last = -1;

        int next() {
            last = (last + 1) % Topics.SLOTS;
            return last;
        }
    }

    private final Slots slots;
    private double waitS = RETRY_FIRST_S;
    private double sentS = Double.NEGATIVE_INFINITY;
    private double dueS = Double.POSITIVE_INFINITY;
    private String topic = "";

    RetryingRequest(Slots slots) {
        this.slots = slots;
    }

    /** Returns the subscribed topic, or an empty string if there is none. */
    String topic() {
        return topic;
    }

    /** Returns the time of the next attempt in seconds, or infinity if no request is pending. */
    double dueS() {
        return dueS;
    }

    boolean isOpen() {
        return dueS != Double.POSITIVE_INFINITY;
    }

    /** Schedules the request as early as the rate limit allows, unless it is already pending. */
    void schedule(double nowS) {
        if (!isOpen()) {
            waitS = RETRY_FIRST_S;
            dueS = Math.max(nowS, sentS + RETRY_FIRST_S);
        }
    }

    /** Waits for a response that should arrive anyway, and sends the request if it does not. */
    void expect(double nowS) {
        if (!isOpen()) {
            waitS = RETRY_FIRST_S;
            dueS = nowS + RETRY_FIRST_S;
        }
    }

    /** Starts an attempt: switches to the topic of the next slot and schedules the retry. */
    void send(double nowS, IntFunction<String> topicOf) {
        topic = topicOf.apply(slots.next());
        sentS = nowS;
        dueS = nowS + waitS;
        waitS = Math.min(2 * waitS, RETRY_LAST_S);
    }

    /** Clears the topic after a response, and returns it so that the caller can unsubscribe. */
    String release() {
        String before = topic;
        topic = "";
        return before;
    }

    /** Marks the request as complete, which stops the retries. */
    void answered() {
        dueS = Double.POSITIVE_INFINITY;
    }

    /** Schedules a follow-up request immediately. */
    void requestNext(double nowS) {
        waitS = RETRY_FIRST_S;
        dueS = nowS;
    }
}
