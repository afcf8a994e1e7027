"""`supvisors cluster recover`."""

from __future__ import annotations

from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import json_option
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.causes import missing_hosts
from supvisors.cli.show.progress import waiting_for
from supvisors.cli.show.question import ask_user, yes_option


@yes_option
@json_option
@conf_option
def recover(yes: bool = False, as_json: bool = False, conf: str | None = None) -> None:
    """Restore service after a majority of the voters is switched off or lost.

    The directors that this host can reach become the only voters, and continue with the newest
    assignment table that one of them has. Changes that only the lost hosts had stored are lost.

    First make sure that the missing hosts are switched off. If they are only disconnected, both
    sides will run the programs. Run this command on one director only.

    With two hosts, this is how you confirm that the other host is off. This host then takes over
    its programs.

    In NATS mode, a majority is not needed. If all directors are lost, the hosts in this host's
    'directors' option become the directors.

    If too few hosts could read their assignment table, the master starts nothing until you run this
    command or restore a backup. Programs whose stop or disable was lost then start.
    """
    agent = server.connect(conf)
    if not yes:
        missing = missing_hosts(agent.get_all_addresses_info())
        ask_user(
            f"The cluster will continue without {', '.join(missing)}. Recent changes may be lost, "
            "and programs will run twice if a missing host is still running."
            if missing
            else "All hosts are running. The cluster will continue with the newest assignment "
            "table that it finds. Recent changes may be lost, so stopped or disabled programs may "
            "start."
        )
    with waiting_for("the reachable directors to respond"):
        agent.recover_quorum()
    text = "the cluster continues with the reachable hosts. Hint: see 'supvisors status'"
    print_result("recover_quorum", True, text, as_json)
