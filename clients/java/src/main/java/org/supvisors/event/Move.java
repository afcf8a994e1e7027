package org.supvisors.event;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * Decides which records of another journal precede a client's cursor. The section "Moving to
 * another journal" of wire/README.md specifies the rules.
 */
final class Move {
    private static final long MS_PER_S = 1_000;

    private final HighWatermarks high;
    private final long timeMs;

    /** By host: the last record of the runs that precede the cursor. */
    private final Map<String, Long> past = new HashMap<>();

    /** By host: the last event of each other run, oldest first. */
    private final Map<String, Deque<EventSource>> later = new LinkedHashMap<>();

    /** The hosts whose runs in the journal all precede those that the client knows. */
    private final Set<String> behind = new HashSet<>();

    private final List<EventSource> unknown = new ArrayList<>();
    private boolean hasCommonBoot;
    private boolean isUncertain;

    /** Compares the index of a journal with the events and the time of a cursor. */
    Move(Map<String, List<SyncMessage.Boot>> boots, HighWatermarks high, long timeMs) {
        this.high = high;
        this.timeMs = timeMs;
        boots.forEach(this::addHost);
    }

    long timeMs() {
        return timeMs;
    }

    boolean hasCommonBoot() {
        return hasCommonBoot;
    }

    /** Returns whether events may be missing that no event number reveals. */
    boolean isUncertain() {
        return isUncertain;
    }

    /** Returns whether the publisher has not reached the client's place for some host. */
    boolean isBehind() {
        return !behind.isEmpty();
    }

    /** Returns the last event before the cursor of each host that the client does not know. */
    List<EventSource> unknown() {
        return unknown;
    }

    /** Returns whether an event belongs to a run that precedes the cursor. */
    boolean isPast(SyncOutput.Event event) {
        String address = event.source().address();
        if (event.record() != null && event.record() <= past.getOrDefault(address, 0L)) {
            return true;
        }
        // The publication time of a fetched event is too late, so use the time on its host.
        if (event.body().getNow() > timeMs / MS_PER_S) {
            behind.remove(address);
        }
        return isPastRun(event.source());
    }

    /** Returns whether the publisher is still catching up with runs that the client has left. */
    boolean isPastRun(EventSource source) {
        if (high.hasRun(source.address(), source.boot())) {
            behind.remove(source.address());
        }
        return behind.contains(source.address());
    }

    /** Returns and forgets the last event of each run before that of this event. */
    List<EventSource> takeRunsBefore(EventSource source) {
        List<EventSource> passed = new ArrayList<>();
        Deque<EventSource> runs = later.getOrDefault(source.address(), new ArrayDeque<>());
        while (!runs.isEmpty() && !runs.getFirst().boot().equals(source.boot())) {
            passed.add(runs.removeFirst());
        }
        return passed;
    }

    /** Returns the last event of each run that the replay has not passed. */
    List<EventSource> endReplay() {
        List<EventSource> rest = later.values().stream().flatMap(Deque::stream).toList();
        past.clear();
        later.clear();
        return rest;
    }

    private void addHost(String address, List<SyncMessage.Boot> runs) {
        int count = countPast(address, runs);
        later.put(address, new ArrayDeque<>());
        for (SyncMessage.Boot run : runs.subList(0, count)) {
            past.merge(address, run.record(), Math::max);
        }
        for (SyncMessage.Boot run : runs.subList(count, runs.size())) {
            later.get(address).add(new EventSource(address, run.id(), run.last()));
        }
    }

    private int countPast(String address, List<SyncMessage.Boot> runs) {
        for (int i = runs.size() - 1; i >= 0; i--) {
            if (high.hasRun(address, runs.get(i).id())) {
                hasCommonBoot = true;
                return i;
            }
        }
        int count = (int) runs.stream().takeWhile(run -> run.timeMs() <= timeMs).count();
        if (!high.hasHost(address) && count > 0) {
            SyncMessage.Boot last = runs.get(count - 1);
            unknown.add(new EventSource(address, last.id(), last.last()));
        } else if (high.hasHost(address) && !HighWatermarks.isLoss(address)) {
            if (count < runs.size()) {
                isUncertain = true;
            } else {
                behind.add(address);
            }
        }
        return count;
    }
}
