"""`supvisors enable` and `disable`: one program, on whichever host."""

from __future__ import annotations

from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import confirm
from supvisors.cli.remote.names import JsonOption, NameArgument, as_namespec
from supvisors.cli.remote.targets import connected


def enable(name: NameArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Allow a disabled program to start again.

    This undoes 'supvisors disable', but not 'supvisors stop'. If the program should be running, it
    starts again.
    """
    with connected(conf, programs=[name]) as where:
        done = server.ask(where, "enable", as_namespec(name))
    confirm("enable", done, f"{name} is enabled and can be started again", as_json)


def disable(name: NameArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Prevent a program from being started.

    This applies to all hosts and lasts until you run 'supvisors enable', even after a restart. A
    program that is running keeps running; use 'supvisors stop' to stop it.
    """
    with connected(conf, programs=[name]) as where:
        done = server.ask(where, "disable", as_namespec(name))
    text = f"{name} is disabled and cannot be started until 'supvisors enable {name}'"
    confirm("disable", done, text, as_json)
