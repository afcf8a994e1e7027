"""The program that supervisord runs in chaos runs. It logs its own start and exit.

    python program.py DIRECTORY NAMESPEC SECONDS [ARGUMENT ...]

It exits with status 0 after SECONDS, or runs until SIGTERM if SECONDS is 0. It fails at once if
DIRECTORY contains the file `broken`. If there is a file `broken-NAMESPEC`, it fails after the
number of seconds in that file, unless the file has been deleted by then.

Each line of DIRECTORY/processes.log has an event (`started`, `terminated`, `completed` or
`failed`), the namespec, the pid, the monotonic time in seconds, and any extra arguments.
"""

import os
import signal
import sys
import time

LOG_NAME = "processes.log"
BROKEN_NAME = "broken"


def fork_time_s() -> float:
    """Return when this process was forked, at most 10 ms late and never early."""
    with open("/proc/self/stat") as file:
        ticks = int(file.read().rpartition(")")[2].split()[19])
    suspended_s = time.clock_gettime(time.CLOCK_BOOTTIME) - time.monotonic()
    return min((ticks + 1) / os.sysconf("SC_CLK_TCK") - suspended_s, time.monotonic())


def log(event: str, at_s: float) -> None:
    """Append a line in a single write, because all programs of a host share the file."""
    line = " ".join([event, sys.argv[2], str(os.getpid()), str(at_s), *sys.argv[4:]]) + "\n"
    fd = os.open(os.path.join(sys.argv[1], LOG_NAME), os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    os.write(fd, line.encode())
    os.close(fd)


def is_broken() -> bool:
    """Return whether this process has to fail, after waiting for the time of that failure."""
    path = os.path.join(sys.argv[1], BROKEN_NAME)
    try:
        with open(f"{path}-{sys.argv[2]}") as file:
            time.sleep(float(file.read()))
    except FileNotFoundError:
        return os.path.exists(path)
    return os.path.exists(file.name)


def finish(event: str, status: int) -> None:
    log(event, time.monotonic())
    os._exit(status)


if __name__ == "__main__":
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])  # until the start is logged
    signal.signal(signal.SIGTERM, lambda *_: finish("terminated", 0))
    log("started", fork_time_s())
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])
    if is_broken():
        finish("failed", 1)
    time.sleep(float(sys.argv[3]) or 1e9)
    finish("completed", 0)
