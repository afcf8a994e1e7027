package org.supvisors.event;

/**
 * The unique ID of a process event. It is the same on every agent and in every replay.
 *
 * @param address the name of the host on which the event occurred
 * @param boot the ID of that run of the host's supervisord
 * @param number the number of the event within that run; events are numbered consecutively from 1
 */
public record EventSource(String address, String boot, long number) {}
