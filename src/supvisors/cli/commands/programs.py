"""`supvisors enable` and `disable`: one program, on whichever host.

Must not touch: what follows from an intent.
Tests: tests/cli/test_programs.py.
"""

from __future__ import annotations

from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import confirm
from supvisors.cli.remote.names import (
    JsonOption,
    ProcessesArgument,
)


def enable(
    namespec: ProcessesArgument, as_json: JsonOption = False, conf: ConfOption = None
) -> None:
    """Allow a disabled or stopped program to start again.

    It was disabled, or stopped by an operator; from now on rules may start it again.
    """
    done = server.call(conf, "enable", namespec)
    confirm("enable", done, f"{namespec} is enabled: rules may start it again", as_json)


def disable(
    namespec: ProcessesArgument, as_json: JsonOption = False, conf: ConfOption = None
) -> None:
    """Prevent a program from being started.

    That holds over restarts of everything. What runs goes on: 'supvisors stop' ends it.
    """
    done = server.call(conf, "disable", namespec)
    text = f"{namespec} is disabled: nobody starts it until 'supvisors enable {namespec}'"
    confirm("disable", done, text, as_json)
