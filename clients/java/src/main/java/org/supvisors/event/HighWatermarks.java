package org.supvisors.event;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The highest number taken of each life of each supervisord. Identities of lives have no order, so
 * several are kept for each address: what a restarted agent tells again may be of the life before.
 */
final class HighWatermarks {
    private static final int LIVES_MAX = 4;

    /** Lives of each address, the latest first. */
    private final Map<String, List<Cursor.Life>> lives = new LinkedHashMap<>();

    HighWatermarks(Map<String, List<Cursor.Life>> known) {
        known.forEach((address, list) -> lives.put(address, new ArrayList<>(list)));
    }

    /**
     * What lacks before an event of its life. Of an address of which nothing is known nothing lacks:
     * who has just come does not miss what was before.
     */
    Optional<Missed> missingBefore(EventSource source) {
        List<Cursor.Life> known = lives.get(source.address());
        if (known == null) {
            return Optional.empty();
        }
        long last = 0;
        for (Cursor.Life life : known) {
            last = life.boot().equals(source.boot()) ? life.number() : last;
        }
        return last + 1 < source.number()
                ? Optional.of(
                        new Missed(
                                source.address(), source.boot(), last + 1, source.number() - 1))
                : Optional.empty();
    }

    /** Takes an event, and all before it; returns whether it is new. */
    boolean take(EventSource source) {
        List<Cursor.Life> known =
                lives.computeIfAbsent(source.address(), address -> new ArrayList<>());
        Cursor.Life life = new Cursor.Life(source.boot(), source.number());
        for (int i = 0; i < known.size(); i++) {
            if (known.get(i).boot().equals(source.boot())) {
                if (source.number() <= known.get(i).number()) {
                    return false;
                }
                known.set(i, life);
                return true;
            }
        }
        while (known.size() >= LIVES_MAX) {
            known.remove(known.size() - 1);
        }
        known.add(0, life);
        return true;
    }

    Map<String, List<Cursor.Life>> lives() {
        return lives;
    }
}
