"""`supvisors fence`, `unfence` and `absent`: isolate a host, or mark it as switched off."""

from __future__ import annotations

from supvisors.cli.command_table import top_level
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import address_argument, json_option
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.progress import waiting_for


@top_level("Manage hosts", 40, several=True)
@address_argument
@json_option
@conf_option
def fence(address: str, as_json: bool = False, conf: str | None = None) -> None:
    """Disconnect a host from the cluster until it is unfenced.

    The other hosts stop exchanging messages with the host and show it as ISOLATED. This lasts until
    you run 'supvisors unfence HOST', even after a restart. The programs on the fenced host keep
    running.

    Run this command on any host except the one that you want to fence.
    """
    with waiting_for("the cluster to store the change"):
        server.connect(conf).fence(address)
    print_result(
        "fence", True, f"{address} is fenced, until 'supvisors unfence {address}'", as_json
    )


@top_level("Manage hosts", 50, several=True)
@address_argument
@json_option
@conf_option
def unfence(address: str, as_json: bool = False, conf: str | None = None) -> None:
    """Allow a fenced host to rejoin the cluster.

    Run this command on any host except the fenced one. If the two sides of a network partition have
    fenced each other, run it once on each side.
    """
    with waiting_for("the cluster to store the change"):
        server.connect(conf).unfence(address)
    text = f"{address} is no longer fenced, and will rejoin with its next heartbeat"
    print_result("unfence", True, text, as_json)


@top_level("Manage hosts", 60, several=True)
@address_argument
@json_option
@conf_option
def absent(address: str, as_json: bool = False, conf: str | None = None) -> None:
    """Mark a host as switched off on purpose.

    The other hosts stop waiting for the host, and leave it out when they calculate the quorum (the
    number of hosts needed to elect a master), as long as three voting hosts remain. The mark is
    removed when the host returns.

    A host marks itself as absent when its supervisord shuts down cleanly. It still causes a warning
    until you confirm with this command that it is meant to stay off. You can also use this command
    for a host that went down without a clean shutdown. If that has cost the quorum, as with two
    hosts, run 'supvisors cluster recover' too.
    """
    with waiting_for("the cluster to store the change"):
        server.connect(conf).absent(address)
    text = (
        f"{address} is marked as absent until it returns. It does not count for the quorum (the "
        "hosts needed to elect a master), unless that would leave fewer than three voting hosts"
    )
    print_result("absent", True, text, as_json)
