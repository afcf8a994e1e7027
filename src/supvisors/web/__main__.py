"""The process of the door, from its environment to its exit status.

Exit statuses: 0 told to end, or supervisord gone; 1 not started by supervisord; 3 options refused.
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
from supvisors.shared.run_directory import (
    CONTROL_SOCKET_VARIABLE,
    HTTP_VARIABLE,
    REFUSAL_NAME,
    locate,
)
from supvisors.system.atomic_file import write_file
from supvisors.system.log import Log
from supvisors.web import startup

EXIT_REFUSED = 3
#: Where processors or memory are short, the door gives way to the agent and to the programs.
NICENESS = 5
OOM_SCORE_ADJUSTMENT = "1000"


def main() -> int:
    """Run the door until it is told to end; return its exit status."""
    log = Log()
    parent = os.getppid()
    desk = os.environ.pop(CONTROL_SOCKET_VARIABLE, "")
    options = os.environ.pop(HTTP_VARIABLE, "")
    if not desk or not options:
        log.write(
            "critical",
            "the HTTP server must be started by supervisord. Hint: set http_port in [supvisors]",
        )
        return 1
    for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
        signal.signal(number, signal.SIG_IGN)  # 'supervisorctl signal … all' means the others
    section, hooks = startup.read_sections(json.loads(zlib.decompress(bytes.fromhex(options))))
    try:
        settings = startup.read_http(section)
        port = startup.try_open_port(section, settings)
    except ConfigError as error:
        text = " ".join(map(str, error.mistakes))
        log.write("critical", "invalid configuration", [("reason", text)])
        refusal = os.path.join(os.path.dirname(desk), REFUSAL_NAME)
        write_file(locate(refusal), f"{os.getpid()} {text}".encode())
        return EXIT_REFUSED

    from supvisors.web.server import HttpServer

    os.nice(NICENESS)
    with contextlib.suppress(OSError):  # a container may forbid it
        Path("/proc/self/oom_score_adj").write_text(OOM_SCORE_ADJUSTMENT)
    asyncio.run(HttpServer(section, settings, hooks, desk, log).serve(port, parent))
    return 0


if __name__ == "__main__":
    sys.exit(main())
