package org.supvisors.event;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import java.util.Map;
import org.junit.jupiter.api.Test;

/** Tests how the last delivered record changes with the position. */
class JournalPositionTest {
    private static final HighWatermarks WATERMARKS = new HighWatermarks(Map.of());

    private final JournalPosition position =
            new JournalPosition(new Cursor(at("j", 10), 14, Map.of(), 0, ""));

    private static SyncMessage.Position at(String journal, long seq) {
        return new SyncMessage.Position(journal, seq);
    }

    @Test
    void deliveredRecordNeverDecreases() {
        position.advance(16L);
        position.advance(15L);
        position.advance(null);
        assertEquals(16, position.delivered());
        assertEquals(at("j", 10), position.position());
    }

    @Test
    void movingForwardKeepsTheDeliveredRecord() {
        position.move(at("j", 12));
        assertEquals(14, position.delivered());
        position.move(at("j", 15));
        assertEquals(15, position.delivered());
    }

    @Test
    void movingBackOrToAnotherJournalResetsTheDeliveredRecord() {
        position.move(at("j", 9));
        assertEquals(9, position.delivered());
        position.advance(12L);
        position.move(at("k", 11));
        assertEquals(11, position.delivered());
    }

    @Test
    void recordsAreIgnoredWithoutAPosition() {
        position.move(null);
        position.advance(20L);
        assertEquals(0, position.delivered());
        assertNull(position.cursor(WATERMARKS));
        position.move(at("j", 3));
        assertEquals(3, position.delivered());
    }

    @Test
    void cursorHasTheDeliveredRecordOnlyIfItIsAhead() {
        String text = "{\"journal\":\"j\",\"seq\":10,\"high\":{},\"told\":14}";
        assertEquals(text, position.cursor(WATERMARKS).encode());
        assertEquals(position.cursor(WATERMARKS), Cursor.decode(text));
        position.move(at("j", 14));
        String equal = "{\"journal\":\"j\",\"seq\":14,\"high\":{}}";
        assertEquals(equal, position.cursor(WATERMARKS).encode());
        assertEquals(
                position.cursor(WATERMARKS), Cursor.decode(equal.replace("}}", "},\"told\":2}")));
    }
}
