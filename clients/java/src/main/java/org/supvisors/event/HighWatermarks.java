package org.supvisors.event;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The highest event number received from each run of each supervisord. Run IDs are unordered, so
 * several are kept per host: a restarted agent may resend events of the previous run.
 */
final class HighWatermarks {
    private static final int RUNS_MAX = 4;

    /** The runs of each host's supervisord, newest first. */
    private final Map<String, List<Cursor.Run>> runs = new LinkedHashMap<>();

    /** The runs of the hosts that have changed since {@link #checkpoint}, or null without one. */
    private Map<String, List<Cursor.Run>> saved;

    HighWatermarks(Map<String, List<Cursor.Run>> known) {
        known.forEach((address, list) -> runs.put(address, new ArrayList<>(list)));
    }

    /** Returns whether the address in an ID stands for a host's lost and surviving processes. */
    static boolean isLoss(String address) {
        return address.endsWith("/lost");
    }

    boolean hasHost(String address) {
        return !runs.getOrDefault(address, List.of()).isEmpty();
    }

    boolean hasRun(String address, String boot) {
        return runs.getOrDefault(address, List.of()).stream()
                .anyMatch(run -> run.boot().equals(boot));
    }

    /**
     * Returns the range of events missing before this one in its run. Nothing is missing for an
     * unknown host, because a new client does not expect earlier events. Records of lost processes
     * are never missing, because a host that was down does not fetch them.
     */
    Optional<Missed> missingBefore(EventSource source) {
        List<Cursor.Run> known = runs.get(source.address());
        if (known == null || isLoss(source.address())) {
            return Optional.empty();
        }
        long last = 0;
        for (Cursor.Run run : known) {
            last = run.boot().equals(source.boot()) ? run.number() : last;
        }
        return last + 1 < source.number()
                ? Optional.of(
                        new Missed(
                                source.address(), source.boot(), last + 1, source.number() - 1))
                : Optional.empty();
    }

    /** Marks an event and all earlier ones as received, and returns whether the event is new. */
    boolean add(EventSource source) {
        if (saved != null) {
            saved.computeIfAbsent(
                    source.address(), host -> new ArrayList<>(runs.getOrDefault(host, List.of())));
        }
        List<Cursor.Run> known =
                runs.computeIfAbsent(source.address(), address -> new ArrayList<>());
        Cursor.Run run = new Cursor.Run(source.boot(), source.number());
        for (int i = 0; i < known.size(); i++) {
            if (known.get(i).boot().equals(source.boot())) {
                if (source.number() <= known.get(i).number()) {
                    return false;
                }
                known.set(i, run);
                return true;
            }
        }
        while (known.size() >= RUNS_MAX) {
            known.removeLast();
        }
        known.addFirst(run);
        return true;
    }

    /** Marks the state that {@link #rollBack} restores. */
    void checkpoint() {
        saved = new HashMap<>();
    }

    void rollBack() {
        runs.putAll(saved);
        runs.values().removeIf(List::isEmpty);
    }

    Map<String, List<Cursor.Run>> runs() {
        return runs;
    }
}
