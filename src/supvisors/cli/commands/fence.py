"""`supvisors fence`, `unfence` and `absent`: who is shut out, and who is not there.

Must not touch: whether an order is allowed, which the agent says; the way to it
(`cli/remote/server.py`).
Tests: tests/cli/test_server.py, tests/live/test_status.py.
"""

from __future__ import annotations

from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import confirm
from supvisors.cli.remote.names import AddressArgument, JsonOption


def fence(address: AddressArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Disconnect a host from the cluster until it is unfenced.

    All others take nothing from it and give it nothing any more: it becomes ISOLATED, and
    stays so over restarts, until it is unfenced. Its programs are not touched. The order is
    given at any other address than the one that it is for.
    """
    done = server.call(conf, "fence", address)
    confirm("fence", done, f"{address} is fenced, until 'supvisors unfence {address}'", as_json)


def unfence(address: AddressArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Allow a fenced host to rejoin the cluster.

    Where the system was parted, each side has fenced the other: it is unfenced once on each.
    """
    done = server.call(conf, "unfence", address)
    text = f"{address} is fenced no more: it comes back with its next beat"
    confirm("unfence", done, text, as_json)


def absent(address: AddressArgument, as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Mark a host as switched off on purpose.

    It counts no more among those of whom a majority has to be there, until it is back. A host
    that is shut down says so itself; this is for one that was switched off while it was SILENT.
    """
    done = server.call(conf, "absent", address)
    confirm("absent", done, f"{address} is absent: nobody waits for it until it is back", as_json)
