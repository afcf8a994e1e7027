package org.supvisors.event;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Instant;
import java.util.EnumSet;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.zeromq.ZMQ;

/** Tests the synchronised subscriber over a real socket. The transcripts cover its logic. */
class SyncSubscriberTest {
    private final ZMQ.Context context = ZMQ.context(1);
    private final Recorder recorder = new Recorder();
    private static final long FAILING_EVENT = 101;

    private Publisher publisher;
    private SupvisorsSyncSubscriber subscriber;

    /** Passes the calls of a synchronised listener to a recorder. */
    private final class Listener implements SupvisorsSyncListener {
        @Override
        public void onJoined(SupvisorsCluster cluster) {
            recorder.record(
                    "joined " + cluster.getProcess("web:nginx").map(p -> p.getStatename())
                            + ", cursor " + subscriber.getCursor().map(Cursor::encode));
        }

        @Override
        public void onProcessStatus(SupvisorsProcessInfo status) {
            recorder.onProcessStatus(status);
        }

        @Override
        public void onProcessEvent(
                SupvisorsProcessEvent event, EventSource source, Optional<ProcessFacts> facts) {
            recorder.record(
                    "event " + source.number() + ", cursor "
                            + subscriber.getCursor().map(Cursor::encode));
            if (source.number() == FAILING_EVENT) {
                throw new IllegalStateException("no");
            }
        }

        @Override
        public void onRemoved(String application, String process) {
            recorder.record("removed " + application + ":" + process);
        }

        @Override
        public void onGap(Gap gap) {
            recorder.record("gap " + gap.header() + " " + gap.first() + " " + gap.last());
            throw new IllegalStateException("no");
        }
    }

    @BeforeEach
    void open() {
        publisher = new Publisher();
        subscriber = new SupvisorsSyncSubscriber(publisher.port(), context);
        subscriber.setListener(new Listener());
        subscriber.setErrorHandler(recorder);
        subscriber.setHeaders(EnumSet.of(EventHeader.PROCESS, EventHeader.EVENT));
    }

    @AfterEach
    void close() {
        subscriber.close();
        publisher.close();
        context.term();
    }

    private static String positions(long processes, long events) {
        return "{\"v\":2,\"stream\":\"s\",\"t\":1,\"seqs\":{\"supvisors\":0,\"address\":0,"
                + "\"application\":0,\"process\":" + processes + ",\"event\":" + events
                + ",\"removed\":0},\"journal\":{\"id\":\"j\",\"seq\":" + events + "}}";
    }

    private static String meta(long seq, String more) {
        return "{\"v\":2,\"stream\":\"s\",\"seq\":" + seq + ",\"t\":1" + more + "}";
    }

    private void join() {
        join("{\"journal\":\"j\",\"seq\":7,\"high\":{},\"t\":1}");
    }

    /** Joins, and checks that the cursor is available as soon as onJoined is called. */
    private void join(String cursor) {
        new Thread(subscriber).start();
        String delivered =
                answer(
                        "snap",
                        positions(4, 7),
                        "{\"process\":[{\"body\":" + Bodies.PROCESS + ",\"facts\":null}]}");
        assertEquals("joined Optional[RUNNING], cursor Optional[" + cursor + "]", delivered);
    }

    /**
     * Answers requests of one kind until the listener is called, because JeroMQ may reconnect
     * meanwhile. Returns the first recorded call.
     */
    private String answer(String kind, String meta, String content) {
        String delivered = null;
        while (delivered == null) {
            String request = publisher.nextRequest();
            if (request.startsWith("\u0001\u0001" + kind + "|")) {
                publisher.send(request.substring(1), meta, content);
                delivered = recorder.nextWithin(2);
            }
        }
        return delivered;
    }

    private static String id(long number) {
        return ",\"id\":[\"alpha\",\"b\"," + number + "]";
    }

    private static String entry(long seq, long number) {
        return "{\"seq\":" + seq + ",\"t\":1" + id(number) + ",\"facts\":null,\"body\":"
                + Bodies.EVENT + "}";
    }

    private static String cursor(long seq, long number, String more) {
        return "{\"journal\":\"j\",\"seq\":" + seq + ",\"high\":{\"alpha\":[[\"b\"," + number
                + "]]}" + more + ",\"t\":1}";
    }

    private static String eventTold(long number, String cursor) {
        return "event " + number + ", cursor Optional[" + cursor + "]";
    }

    @Test
    void changesAreReportedAndAppliedToTheCluster() {
        join();
        publisher.send("\u0001event", meta(8, id(3)), Bodies.EVENT);
        publisher.send("\u0001process", meta(5, ""), Bodies.PROCESS);
        publisher.send(
                "\u0001removed", meta(1, ""), "{\"application\":\"web\",\"process\":\"nginx\"}");
        assertEquals(eventTold(3, cursor(7, 3, "")), recorder.next());
        assertEquals("process nginx", recorder.next());
        assertEquals("removed web:nginx", recorder.next());
        assertTrue(subscriber.getCluster().getProcesses().isEmpty());
    }

    @Test
    void gapsAndErrorsAreReportedAndReceivingContinues() {
        join();
        publisher.send("\u0001process", meta(7, ""), Bodies.PROCESS);
        publisher.send("\u0001beat", "{}");
        assertEquals("gap process 5 6", recorder.next());
        assertEquals("listener failed: no", recorder.next());
        assertEquals("process nginx", recorder.next());
        assertEquals("refused bad_meta", recorder.next());
    }

    @Test
    void cursorIncludesEventsDeliveredBetweenHeartbeats() {
        join();
        publisher.send("\u0001event", meta(8, id(3) + ",\"record\":8"), Bodies.EVENT);
        assertEquals(eventTold(3, cursor(7, 3, ",\"told\":8")), recorder.next());
        publisher.send("\u0001event", meta(9, id(4) + ",\"record\":null"), Bodies.EVENT);
        assertEquals(eventTold(4, cursor(7, 4, ",\"told\":8")), recorder.next());
        publisher.send("\u0001event", meta(10, id(4) + ",\"record\":9"), Bodies.EVENT);
        publisher.send("\u0001process", meta(5, ""), Bodies.PROCESS);
        assertEquals("process nginx", recorder.next());
        assertEquals(cursor(7, 4, ",\"told\":9"), subscriber.getCursor().orElseThrow().encode());
        publisher.send("\u0001beat", positions(5, 10));
        publisher.send("\u0001process", meta(6, ""), Bodies.PROCESS);
        assertEquals("process nginx", recorder.next());
        assertEquals(cursor(10, 4, ""), subscriber.getCursor().orElseThrow().encode());
    }

    @Test
    void cursorStaysBeforeAnEventWhoseListenerHasFailed() {
        join();
        publisher.send("\u0001event", meta(8, id(100) + ",\"record\":8"), Bodies.EVENT);
        publisher.send("\u0001event", meta(9, id(101) + ",\"record\":9"), Bodies.EVENT);
        publisher.send("\u0001beat", positions(4, 9));
        publisher.send("\u0001event", meta(10, id(102) + ",\"record\":10"), Bodies.EVENT);
        String before = cursor(7, 100, ",\"told\":8");
        assertEquals(eventTold(100, before), recorder.next());
        assertEquals(eventTold(101, cursor(7, 101, ",\"told\":9")), recorder.next());
        assertEquals("listener failed: no", recorder.next());
        assertEquals(eventTold(102, before), recorder.next());
    }

    @Test
    void setSinceReplacesTheCursor() {
        subscriber.setCursor(Cursor.decode(cursor(5, 1, "")));
        subscriber.setSince(Instant.EPOCH);
        assertEquals(Optional.empty(), subscriber.getCursor());
    }

    @Test
    void cursorAdvancesWithinAReplayPage() {
        String text = cursor(5, 1, ",\"told\":6");
        subscriber.setCursor(Cursor.decode(text));
        join(text);
        String meta =
                "{\"v\":2,\"stream\":\"s\",\"t\":1,\"journal\":{\"id\":\"j\",\"seq\":9},"
                        + "\"next\":null,\"live_from\":8,\"gone\":null}";
        String delivered = answer("replay", meta, "[" + entry(7, 2) + "," + entry(9, 4) + "]");
        assertEquals(eventTold(2, cursor(5, 2, ",\"told\":7")), delivered);
        assertEquals("gap event 8 8", recorder.next());
        assertEquals("listener failed: no", recorder.next());
        assertEquals(eventTold(4, cursor(9, 4, "")), recorder.next());
    }

    @Test
    void cursorRequestsAReplayOfLaterEvents() {
        String text = cursor(5, 1, "");
        subscriber.setCursor(Cursor.decode(text));
        assertEquals(text, subscriber.getCursor().orElseThrow().encode());
        join(text);
        String request = "";
        while (!request.startsWith("\u0001\u0001replay|")) {
            request = publisher.nextRequest();
        }
        assertTrue(request.endsWith("|j|5"), request);
    }

    @Test
    void rejectsInvalidSettings() {
        assertThrows(IllegalArgumentException.class, () -> subscriber.setHeaders(List.of()));
        assertThrows(CursorException.class, () -> Cursor.decode("{}"));
        String negative = cursor(5, 1, ",\"told\":-1");
        assertThrows(IllegalArgumentException.class, () -> Cursor.decode(negative));
        Instant before = Instant.EPOCH.minusMillis(1);
        assertThrows(IllegalArgumentException.class, () -> subscriber.setSince(before));
        subscriber.setSince(Instant.EPOCH);
        subscriber.setHeaders(EnumSet.of(EventHeader.PROCESS));
        assertThrows(IllegalStateException.class, subscriber::run);
    }
}
