package org.supvisors.event;

/**
 * A range of process events of one host that were lost and cannot be recovered. Events are numbered
 * on the host where they occur, so a loss is detected wherever it happens. Use this type to count
 * lost events, because a {@link Gap} counts only the messages of the connected agent.
 *
 * @param address the name of the host on which the events occurred
 * @param boot the ID of that run of the host's supervisord
 * @param first the number of the first lost event within that run
 * @param last the number of the last lost event
 */
public record Missed(String address, String boot, long first, long last) implements SyncOutput {}
