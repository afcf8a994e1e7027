"""The program that the scenarios run under supervisord. It records its own starts and stops.

Usage: `program.py DIRECTORY HOST server|job`

Each record is a line `EVENT NAMESPEC HOST PID` in `DIRECTORY/runs.log`. A server runs until it
receives SIGTERM. A job exits with 0 by itself. While the file `DIRECTORY/NAMESPEC.hold` exists,
a job does not finish and a server does not complete its stop.
A program that starts while another copy is alive also records `duplicate`.
"""

import fcntl
import os
import signal
import sys
import time

POLL_S = 0.05


def main(directory: str, host: str, kind: str) -> None:
    namespec = f"{os.environ['SUPERVISOR_GROUP_NAME']}:{os.environ['SUPERVISOR_PROCESS_NAME']}"

    def record(event: str) -> None:
        with open(f"{directory}/runs.log", "a") as log:
            log.write(f"{event} {namespec} {host} {os.getpid()}\n")

    if kind == "server":
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    # The kernel releases the lock when the process has ended, however it ends.
    lock = os.open(f"{directory}/{namespec}.lock", os.O_CREAT | os.O_RDWR)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        record("duplicate")
    record("started")
    if kind == "server":
        signal.sigwait({signal.SIGTERM})
        record("stopping")
    while os.path.exists(f"{directory}/{namespec}.hold"):
        time.sleep(POLL_S)
    record("exited")


if __name__ == "__main__":
    main(*sys.argv[1:])
