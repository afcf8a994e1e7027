package org.supvisors.event;

import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/** Records the calls of a listener and an error handler as lines, in order. */
final class Recorder implements SupvisorsEventListener, SupvisorsErrorHandler {
    private final BlockingQueue<String> delivered = new LinkedBlockingQueue<>();

    /** The next line, waited for. */
    String next() {
        String line = nextWithin(20);
        assertNotNull(line, "nothing was told");
        return line;
    }

    /** The next line, null when none comes in that time. */
    String nextWithin(int limitS) {
        try {
            return delivered.poll(limitS, TimeUnit.SECONDS);
        } catch (InterruptedException error) {
            throw new AssertionError(error);
        }
    }

    void expectNothingMore() {
        assertNull(delivered.peek());
    }

    void record(String line) {
        delivered.add(line);
    }

    @Override
    public void onSupvisorsStatus(SupvisorsStatus status) {
        record("supvisors " + status.getSupvisorsState());
    }

    @Override
    public void onAddressStatus(SupvisorsAddressInfo status) {
        record("address " + status.getAddressName());
    }

    @Override
    public void onApplicationStatus(SupvisorsApplicationInfo status) {
        record("application " + status.getApplicationName());
    }

    @Override
    public void onProcessStatus(SupvisorsProcessInfo status) {
        record("process " + status.getProcessName());
    }

    @Override
    public void onProcessEvent(SupvisorsProcessEvent event) {
        record("event " + event.getName());
    }

    @Override
    public void onRefused(WireException error) {
        record("refused " + error.getReason().getText());
    }

    @Override
    public void onListenerError(RuntimeException error) {
        record("listener failed: " + error.getMessage());
    }
}
