"""`supvisors enable` and `disable`: allow or prevent starts of a program on all hosts."""

from __future__ import annotations

from supvisors.cli.command_table import top_level
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import as_namespec, json_option, name_argument
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.progress import waiting_for


@top_level("Control programs", 60, several=True)
@name_argument
@json_option
@conf_option
def enable(name: str, as_json: bool = False, conf: str | None = None) -> None:
    """Allow a disabled program to start again.

    This undoes 'supvisors disable', but not 'supvisors stop'. If the program should be running, it
    starts again.
    """
    with waiting_for("the cluster to store the change"):
        server.connect(conf).enable(as_namespec(name))
    print_result("enable", True, f"{name} is enabled and can be started again", as_json)


@top_level("Control programs", 50, several=True)
@name_argument
@json_option
@conf_option
def disable(name: str, as_json: bool = False, conf: str | None = None) -> None:
    """Prevent a program from being started.

    This applies to all hosts and lasts until you run 'supvisors enable', even after a restart. A
    program that is running keeps running; use 'supvisors stop' to stop it.
    """
    with waiting_for("the cluster to store the change"):
        server.connect(conf).disable(as_namespec(name))
    text = f"{name} is disabled and cannot be started until 'supvisors enable {name}'"
    print_result("disable", True, text, as_json)
