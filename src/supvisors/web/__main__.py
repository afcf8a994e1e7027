"""The entry point of the HTTP server process.

The exit status is 0 after a stop signal or when supervisord has exited, 1 if the process was not
started by supervisord, and 3 for an invalid configuration.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import sys
import zlib
from pathlib import Path

from supvisors.config import ConfigError
from supvisors.daemon.log import Log
from supvisors.files.writing import write_file
from supvisors.supervision.run_directory import (
    CONFIG_ERROR_NAME,
    CONTROL_SOCKET_VARIABLE,
    HTTP_VARIABLE,
    locate,
)
from supvisors.web import startup

EXIT_CONFIG_ERROR = 3
#: When CPU or memory is short, the agent and the supervised programs take priority.
NICENESS = 5
OOM_SCORE_ADJUSTMENT = "1000"


def main() -> int:
    """Run the HTTP server until it is stopped, and return the exit status."""
    log = Log()
    parent = os.getppid()
    control_socket_path = os.environ.pop(CONTROL_SOCKET_VARIABLE, "")
    options = os.environ.pop(HTTP_VARIABLE, "")
    if not control_socket_path or not options:
        log.write(
            "critical",
            "the HTTP server must be started by a supervisord with the same version of Supvisors. "
            "Hint: set http_port in [supvisors], or restart supervisord to complete an upgrade",
        )
        return 1
    for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
        signal.signal(number, signal.SIG_IGN)  # survive 'supervisorctl signal … all'
    section, hooks = startup.read_sections(json.loads(zlib.decompress(bytes.fromhex(options))))
    try:
        settings = startup.read_http(section)
        user = startup.find_user(section, settings)
        port = startup.try_open_port(section, settings)

        from supvisors.web.server import HttpServer

        os.nice(NICENESS)
        with contextlib.suppress(OSError):  # a container may forbid it
            Path("/proc/self/oom_score_adj").write_text(OOM_SCORE_ADJUSTMENT)
        server = HttpServer(section, settings, hooks, control_socket_path, log)
        if user is not None:
            server.become(user, port)
    except ConfigError as error:
        text = " ".join(map(str, error.problems))
        log.write("critical", "invalid configuration", [("reason", text)])
        error_file = os.path.join(os.path.dirname(control_socket_path), CONFIG_ERROR_NAME)
        write_file(locate(error_file), f"{os.getpid()} {text}".encode())
        return EXIT_CONFIG_ERROR
    asyncio.run(server.serve(port, parent))
    return 0


if __name__ == "__main__":
    sys.exit(main())
