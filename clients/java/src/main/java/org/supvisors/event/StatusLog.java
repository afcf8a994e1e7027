package org.supvisors.event;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * Applies statuses and removals to the client's copy of the cluster state, and detects gaps in
 * their sequence numbers.
 */
final class StatusLog {
    private final List<String> names;
    private final SupvisorsCluster cluster;
    private final RetryingRequest request;

    /** The last sequence number of each header, or null before the stream's first snapshot. */
    private Map<String, Long> lastSeqs;

    private boolean hasJoined;

    StatusLog(List<EventHeader> headers, SupvisorsCluster cluster, RetryingRequest request) {
        this.cluster = cluster;
        this.request = request;
        List<String> sequenced = new ArrayList<>();
        for (EventHeader header : headers) {
            if (header != EventHeader.EVENT) {
                sequenced.add(header.getText());
            }
        }
        sequenced.add(Topics.REMOVED_NAME);
        names = List.copyOf(sequenced);
    }

    boolean hasJoined() {
        return hasJoined;
    }

    /** Switches to a new stream, whose messages are ignored until its snapshot arrives. */
    void enter() {
        lastSeqs = null;
    }

    /** Applies a live status, unless it is a duplicate or precedes the snapshot. */
    void handle(double nowS, SyncMessage.Live message, List<SyncOutput> outputs) {
        String name = message.body().getHeader().getText();
        if (advances(nowS, name, message.meta().seq(), outputs)) {
            SyncMessage.Meta meta = message.meta();
            cluster.apply(message.body(), meta.facts());
            outputs.add(new SyncOutput.Status(message.body(), meta.facts(), meta.timeMs()));
        }
    }

    /** Applies a removal, unless it is a duplicate or precedes the snapshot. */
    void handle(double nowS, SyncMessage.Removal message, List<SyncOutput> outputs) {
        if (advances(nowS, Topics.REMOVED_NAME, message.meta().seq(), outputs)
                && cluster.remove(message.gone())) {
            outputs.add(message.gone());
        }
    }

    /**
     * Records a sequence number and returns whether it is new. If numbers were skipped, reports a
     * gap and requests a snapshot.
     */
    private boolean advances(double nowS, String name, long seq, List<SyncOutput> outputs) {
        if (lastSeqs == null || !lastSeqs.containsKey(name) || seq <= lastSeqs.get(name)) {
            return false;
        }
        if (advance(name, seq - 1, outputs)) {
            request.schedule(nowS);
        }
        lastSeqs.put(name, seq);
        return true;
    }

    /** Reports gaps and requests a snapshot if the publisher's sequence numbers are ahead. */
    void compare(double nowS, SyncMessage.Positions positions, List<SyncOutput> outputs) {
        if (catchUp(positions, outputs)) {
            request.schedule(nowS);
        }
    }

    /** Replaces the cluster state with a snapshot, unless the snapshot is older. */
    void adopt(SyncMessage.Snapshot snapshot, List<SyncOutput> outputs) {
        Map<String, Long> seqs = new HashMap<>();
        names.forEach(name -> seqs.put(name, snapshot.positions().seqs().getOrDefault(name, 0L)));
        if (lastSeqs != null && names.stream().anyMatch(key -> seqs.get(key) < lastSeqs.get(key))) {
            return;
        }
        catchUp(snapshot.positions(), outputs);
        lastSeqs = seqs;
        request.answered();
        List<SyncOutput> changes = new ArrayList<>();
        for (SyncOutput.Status status : snapshot.statuses()) {
            if (cluster.apply(status.body(), status.facts())) {
                changes.add(status);
            }
        }
        List<SupvisorsMessage> absent = new ArrayList<>(cluster.retainHealth(snapshot.statuses()));
        absent.addAll(cluster.retainAlarms(snapshot.statuses()));
        for (SupvisorsMessage cleared : absent) {
            changes.add(new SyncOutput.Status(cleared, null, snapshot.positions().timeMs()));
        }
        changes.addAll(cluster.retain(snapshot.statuses()));
        if (hasJoined) {
            outputs.addAll(changes);
        } else {
            hasJoined = true;
            outputs.add(new SyncOutput.Joined());
        }
    }

    private boolean catchUp(SyncMessage.Positions positions, List<SyncOutput> outputs) {
        boolean isBehind = false;
        if (lastSeqs != null) {
            for (String name : names) {
                isBehind |= advance(name, positions.seqs().getOrDefault(name, 0L), outputs);
            }
        }
        return isBehind;
    }

    private boolean advance(String name, long seq, List<SyncOutput> outputs) {
        long last = lastSeqs.get(name);
        if (seq <= last) {
            return false;
        }
        lastSeqs.put(name, seq);
        outputs.add(new Gap(name, last + 1, seq));
        return true;
    }
}
