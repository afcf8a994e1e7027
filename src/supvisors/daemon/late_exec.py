"""Starts a command whose executable or directory may be on a file system that hangs.

`subprocess` blocks its caller, and with it the event loop, until the child has entered its
directory and executed the command. So the child executes only Python, which then takes these steps.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from typing import Final

_SCRIPT: Final = """
import os, signal, sys
directory, *command = sys.argv[1:]
if os.path.isdir(directory):
    os.chdir(directory)
for number in signal.SIGPIPE, signal.SIGXFSZ:  # ignored by Python, and so by its successor
    signal.signal(number, signal.SIG_DFL)
try:
    os.execvp(command[0], command)
except OSError as error:
    sys.exit(f"cannot start the command ({error.strerror}: {command[0]})")
"""


def late_exec(command: Sequence[str], directory: str = "") -> list[str]:
    """Return a command line that executes `command`, in `directory` if that exists.

    If the command cannot be executed, the child writes the reason to stderr and exits with 1.
    """
    return [sys.executable, "-ISc", _SCRIPT, directory, *command]
