package org.supvisors.event;

import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.stream.Stream;

/**
 * Processes dummy messages before a subscriber connects.
 *
 * <p>The first message in a JVM loads Jackson and links lambdas, which takes tens of milliseconds
 * and would otherwise delay real messages.
 */
final class WarmUp {
    private static final String EVENT =
            """
            {"group":"a","name":"p","state":20,"expected":true,"now":1,"pid":1,"address":"h"}""";
    private static final String META =
            """
            {"v":2,"stream":"s","seq":1,"t":1,"id":["h","b",1],"facts":{},"record":1}""";
    private static final String POSITIONS =
            """
            {"v":2,"stream":"s","t":1,"journal":{"id":"j","seq":0},"sources":{"h":["b",0]},"seqs":
            {"supvisors":0,"address":0,"application":0,"process":0,"event":0,"removed":0}}""";
    private static final String STATUSES =
            """
            {"process":[{"facts":{},"body":{"application_name":"a","process_name":"p",
            "statecode":20,"statename":"RUNNING","expected_exit":true,"last_event_time":1,
            "addresses":["h"]}}]}""";

    private WarmUp() {}

    /** Runs the code path of a dialect 1 message. */
    static void plain() {
        try {
            EventDecoder.decode(frames(EventHeader.EVENT.getText(), EVENT));
        } catch (WireException error) {
            throw new AssertionError("our own message is refused", error);
        }
    }

    /** Runs the code path of a dialect 2 message, with a temporary state machine. */
    static void synchronised() {
        List<EventHeader> headers = List.of(EventHeader.values());
        Synchroniser machine = new Synchroniser("c", headers, new SupvisorsCluster(), null, null);
        machine.start(0);
        try {
            machine.receive(0, frames(Topics.snapshot("c", 0, headers), POSITIONS, STATUSES));
            machine.receive(0, frames(Topics.live(EventHeader.EVENT), META, EVENT));
        } catch (WireException error) {
            throw new AssertionError("our own message is refused", error);
        }
    }

    private static List<byte[]> frames(String... texts) {
        return Stream.of(texts).map(text -> text.getBytes(StandardCharsets.UTF_8)).toList();
    }
}
