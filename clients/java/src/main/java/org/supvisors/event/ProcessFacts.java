package org.supvisors.event;

/**
 * Details of a process that are not part of the message body.
 *
 * @param exitCode the exit code of its last run; null if a signal ended it or it has not exited yet
 * @param signal the signal that ended its last run, or null
 * @param runTimeMs the duration of its last run in milliseconds, or null if it is unknown
 * @param spawnError why it could not be started, or an empty string
 * @param restarts the number of automatic restarts
 * @param reason a description of why it is in this state, or an empty string
 * @param cause a code for that reason, such as {@code crash} or {@code host_lost}, or an empty
 *     string; later versions may add codes
 * @param previousAddress the host of the copy that this process replaces, or an empty string
 */
public record ProcessFacts(
        Integer exitCode,
        Integer signal,
        Long runTimeMs,
        String spawnError,
        long restarts,
        String reason,
        String cause,
        String previousAddress) {
    /**
     * Creates facts without a cause and a previous host.
     *
     * @param exitCode the exit code of its last run, or null
     * @param signal the signal that ended its last run, or null
     * @param runTimeMs the duration of its last run in milliseconds, or null
     * @param spawnError why it could not be started, or an empty string
     * @param restarts the number of automatic restarts
     * @param reason a description of why it is in this state, or an empty string
     */
    public ProcessFacts(
            Integer exitCode,
            Integer signal,
            Long runTimeMs,
            String spawnError,
            long restarts,
            String reason) {
        this(exitCode, signal, runTimeMs, spawnError, restarts, reason, "", "");
    }
}
