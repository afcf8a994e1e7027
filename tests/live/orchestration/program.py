"""The program that the scenarios run under supervisord. It records its own starts and stops.

Usage: `program.py DIRECTORY HOST server|job`

Each record is a line `EVENT NAMESPEC HOST PID` in `DIRECTORY/runs.log`. A server runs until it
receives SIGTERM. A job exits with 0 by itself. While the file `DIRECTORY/NAMESPEC.hold` exists,
a job does not finish and a server does not complete its stop.
"""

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
    record("started")
    if kind == "server":
        signal.sigwait({signal.SIGTERM})
        record("stopping")
    while os.path.exists(f"{directory}/{namespec}.hold"):
        time.sleep(POLL_S)
    record("exited")


if __name__ == "__main__":
    main(*sys.argv[1:])
