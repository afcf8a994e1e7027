package org.supvisors.event;

/**
 * Details of a process that are not part of the message body.
 *
 * @param exitCode the exit code of its last run; null if a signal ended it or it has not exited yet
 * @param signal the signal that ended its last run, or null
 * @param runTimeMs the duration of its last run in milliseconds, or null if it is unknown
 * @param spawnError why it could not be started, or an empty string
 * @param restarts the number of automatic restarts
 * @param reason a description of why it was last started or stopped, or an empty string
 */
public record ProcessFacts(
        Integer exitCode,
        Integer signal,
        Long runTimeMs,
        String spawnError,
        long restarts,
        String reason) {}
