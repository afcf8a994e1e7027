package org.supvisors.event;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import java.util.Map;
import org.junit.jupiter.api.Test;

/** How what was told moves with the position. */
class JournalPositionTest {
    private static final HighWatermarks WATERMARKS = new HighWatermarks(Map.of());

    private final JournalPosition position =
            new JournalPosition(new Cursor(at("j", 10), 14, Map.of()));

    private static SyncMessage.Position at(String journal, long seq) {
        return new SyncMessage.Position(journal, seq);
    }

    @Test
    void whatWasToldOnlyGrows() {
        position.tell(16L);
        position.tell(15L);
        position.tell(null);
        assertEquals(16, position.told());
        assertEquals(at("j", 10), position.position());
    }

    @Test
    void onInTheSameJournalItStaysAhead() {
        position.move(at("j", 12));
        assertEquals(14, position.told());
        position.move(at("j", 15));
        assertEquals(15, position.told());
    }

    @Test
    void backOrInAnotherJournalNothingIsAhead() {
        position.move(at("j", 9));
        assertEquals(9, position.told());
        position.tell(12L);
        position.move(at("k", 11));
        assertEquals(11, position.told());
    }

    @Test
    void outsideOfAJournalNothingIsCounted() {
        position.move(null);
        position.tell(20L);
        assertEquals(0, position.told());
        assertNull(position.cursor(WATERMARKS));
        position.move(at("j", 3));
        assertEquals(3, position.told());
    }

    @Test
    void theCursorSaysWhatIsAheadAndNothingElse() {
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
