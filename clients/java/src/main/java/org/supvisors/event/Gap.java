package org.supvisors.event;

/**
 * A range of published messages that were lost and cannot be recovered. The subscriber still brings
 * its copy of the cluster state up to date.
 *
 * <p>The numbers are the agent's sequence numbers for this header. If the events are no longer in
 * the agent's journal, they are journal record numbers.
 *
 * @param header one of the headers, or {@code removed}
 * @param first the number of the first lost message
 * @param last the number of the last lost message, or 0 if it is unknown
 */
public record Gap(String header, long first, long last) implements SyncOutput {}
