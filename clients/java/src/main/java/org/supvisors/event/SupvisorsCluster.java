package org.supvisors.event;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;

/**
 * The client's copy of the cluster state: the latest status of each host, application and process.
 * The subscriber's thread updates it, and any thread can read it. It contains only the message
 * types that the subscriber has selected.
 */
public final class SupvisorsCluster {
    /** The status of a process and its details, which may be null. */
    private record Process(SupvisorsProcessInfo info, ProcessFacts facts) {}

    /** Identifies a process on one host. */
    private record Replica(String namespec, String address) {
        static final Comparator<Replica> ORDER =
                Comparator.comparing(Replica::namespec, Names.ORDER)
                        .thenComparing(Replica::address, Names.ORDER);

        static Replica of(SupvisorsHealthInfo info) {
            String namespec = info.getApplicationName() + ":" + info.getProcessName();
            return new Replica(namespec, info.getAddress());
        }
    }

    private SupvisorsStatus supvisors;
    private final Map<String, SupvisorsAddressInfo> addresses = new LinkedHashMap<>();
    private final Map<String, SupvisorsApplicationInfo> applications = new LinkedHashMap<>();
    private final Map<String, Process> processes = new LinkedHashMap<>();
    private final Map<Replica, SupvisorsHealthInfo> health = new TreeMap<>(Replica.ORDER);
    private final Map<String, SupvisorsAlarmInfo> alarms = new TreeMap<>(Names.ORDER);

    SupvisorsCluster() {}

    /** {@return the state of the whole cluster, or empty before the first snapshot} */
    public synchronized Optional<SupvisorsStatus> getSupvisors() {
        return Optional.ofNullable(supvisors);
    }

    /**
     * Returns the latest status of a host.
     *
     * @param name the name of the host
     * @return the status, or empty if the host is unknown
     */
    public synchronized Optional<SupvisorsAddressInfo> getAddress(String name) {
        return Optional.ofNullable(addresses.get(name));
    }

    /**
     * Returns the latest status of an application.
     *
     * @param name the name of the application
     * @return the status, or empty if the application does not exist
     */
    public synchronized Optional<SupvisorsApplicationInfo> getApplication(String name) {
        return Optional.ofNullable(applications.get(name));
    }

    /**
     * Returns the latest status of a process.
     *
     * @param namespec {@code application:process}
     * @return the status, or empty if the process does not exist
     */
    public synchronized Optional<SupvisorsProcessInfo> getProcess(String namespec) {
        return Optional.ofNullable(processes.get(namespec)).map(Process::info);
    }

    /**
     * Returns details of the last run of a process, such as its exit code.
     *
     * @param namespec {@code application:process}
     * @return the details, or empty if none are known
     */
    public synchronized Optional<ProcessFacts> getFacts(String namespec) {
        return Optional.ofNullable(processes.get(namespec)).map(Process::facts);
    }

    /** {@return a copy of the current statuses of all hosts} */
    public synchronized List<SupvisorsAddressInfo> getAddresses() {
        return List.copyOf(addresses.values());
    }

    /** {@return a copy of the current statuses of all applications} */
    public synchronized List<SupvisorsApplicationInfo> getApplications() {
        return List.copyOf(applications.values());
    }

    /** {@return a copy of the current statuses of all processes} */
    public synchronized List<SupvisorsProcessInfo> getProcesses() {
        return processes.values().stream().map(Process::info).toList();
    }

    /**
     * Returns the latest health of a process on a host.
     *
     * @param namespec {@code application:process}
     * @param address the name of the host
     * @return the health, or empty if it is NONE
     */
    public synchronized Optional<SupvisorsHealthInfo> getHealth(String namespec, String address) {
        return Optional.ofNullable(health.get(new Replica(namespec, address)));
    }

    /** {@return a copy of all health statuses that are not NONE, sorted by process and host} */
    public synchronized List<SupvisorsHealthInfo> getHealth() {
        return List.copyOf(health.values());
    }

    /**
     * Returns the alarm of an application.
     *
     * @param name the name of the application
     * @return the alarm, or empty unless the application is DEGRADED or DOWN
     */
    public synchronized Optional<SupvisorsAlarmInfo> getAlarm(String name) {
        return Optional.ofNullable(alarms.get(name));
    }

    /** {@return a copy of the alarms of all DEGRADED and DOWN applications, sorted by name} */
    public synchronized List<SupvisorsAlarmInfo> getAlarms() {
        return List.copyOf(alarms.values());
    }

    /** Stores a status, and returns whether it changed anything. */
    synchronized boolean apply(SupvisorsMessage body, ProcessFacts facts) {
        return switch (body) {
            case SupvisorsStatus status -> {
                boolean isNew = !status.equals(supvisors);
                supvisors = status;
                yield isNew;
            }
            case SupvisorsAddressInfo info -> put(addresses, info.getAddressName(), info);
            case SupvisorsApplicationInfo info ->
                    put(applications, info.getApplicationName(), info);
            case SupvisorsProcessInfo info ->
                    put(processes, namespec(info), new Process(info, facts));
            case SupvisorsHealthInfo info when info.getHealthState() == HealthState.NONE ->
                    health.remove(Replica.of(info)) != null;
            case SupvisorsHealthInfo info -> put(health, Replica.of(info), info);
            case SupvisorsAlarmInfo info when info.getAlarmState() == AlarmState.HEALTHY ->
                    alarms.remove(info.getApplicationName()) != null;
            case SupvisorsAlarmInfo info -> put(alarms, info.getApplicationName(), info);
            case SupvisorsProcessEvent _ -> false; // an event is not a status
        };
    }

    /** Stores a value, and returns whether it differs from the previous one. */
    private static <K, V> boolean put(Map<K, V> known, K key, V value) {
        return !value.equals(known.put(key, value));
    }

    /** Removes an application or a process, and returns whether it existed. */
    synchronized boolean remove(SyncOutput.Removed gone) {
        return gone.process().isEmpty()
                ? applications.remove(gone.application()) != null
                : processes.remove(gone.application() + ":" + gone.process()) != null;
    }

    /**
     * Removes the health statuses that are not in a snapshot.
     *
     * @return the status NONE for each of them, sorted by process and host
     */
    synchronized List<SupvisorsHealthInfo> retainHealth(Collection<SyncOutput.Status> statuses) {
        Set<Replica> listed = new HashSet<>();
        for (SyncOutput.Status status : statuses) {
            if (status.body() instanceof SupvisorsHealthInfo info) {
                listed.add(Replica.of(info));
            }
        }
        List<SupvisorsHealthInfo> cleared =
                health.values().stream()
                        .filter(info -> !listed.contains(Replica.of(info)))
                        .map(SupvisorsHealthInfo::cleared)
                        .toList();
        health.keySet().retainAll(listed);
        return cleared;
    }

    /**
     * Removes the alarms that are not in a snapshot.
     *
     * @return the status HEALTHY for each of them, sorted by application
     */
    synchronized List<SupvisorsAlarmInfo> retainAlarms(Collection<SyncOutput.Status> statuses) {
        Set<String> listed = new HashSet<>();
        for (SyncOutput.Status status : statuses) {
            if (status.body() instanceof SupvisorsAlarmInfo info) {
                listed.add(info.getApplicationName());
            }
        }
        return missing(alarms, listed).stream().map(name -> alarms.remove(name).cleared()).toList();
    }

    /**
     * Removes all other entries that are not in a snapshot.
     *
     * @return the removed processes, then the removed applications, each sorted by name
     */
    synchronized List<SyncOutput.Removed> retain(Collection<SyncOutput.Status> statuses) {
        Set<String> addressNames = new HashSet<>();
        Set<String> applicationNames = new HashSet<>();
        Set<String> namespecs = new HashSet<>();
        for (SyncOutput.Status status : statuses) {
            switch (status.body()) {
                case SupvisorsAddressInfo info -> addressNames.add(info.getAddressName());
                case SupvisorsApplicationInfo info ->
                        applicationNames.add(info.getApplicationName());
                case SupvisorsProcessInfo info -> namespecs.add(namespec(info));
                default -> {}
            }
        }
        List<SyncOutput.Removed> gone = new ArrayList<>();
        for (String name : missing(processes, namespecs)) {
            SupvisorsProcessInfo info = processes.get(name).info();
            gone.add(new SyncOutput.Removed(info.getApplicationName(), info.getProcessName()));
        }
        for (String name : missing(applications, applicationNames)) {
            gone.add(new SyncOutput.Removed(name, ""));
        }
        gone.forEach(this::remove);
        addresses.keySet().retainAll(addressNames);
        return gone;
    }

    private static List<String> missing(Map<String, ?> known, Set<String> names) {
        return known.keySet().stream()
                .filter(name -> !names.contains(name))
                .sorted(Names.ORDER)
                .toList();
    }

    private static String namespec(SupvisorsProcessInfo info) {
        return info.getApplicationName() + ":" + info.getProcessName();
    }
}
