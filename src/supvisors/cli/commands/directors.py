"""`supvisors cluster promote` and `demote`, which change the directors of a running cluster."""

from __future__ import annotations

import time
from typing import Final

from supvisors.cli.errors import print_error
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import address_argument, json_option
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.progress import waiting_for
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient

#: The agent responds within 50 s, even if a host fails during the change.
TIMEOUT_S: Final = 60.0
POLL_S: Final = 0.25


@address_argument
@json_option
@conf_option
def promote(address: str, as_json: bool = False, conf: str | None = None) -> None:
    """Make a member a director, in a star or in NATS mode.

    The agent on that host restarts, and its programs keep running. All hosts save the new list of
    directors, which overrides their 'directors' option.

    In NATS mode, first give the host the permissions of a director. Generate the users with
    'supvisors keys nats --director HOST', and reload the NATS servers.
    """
    with waiting_for(f"{address} to become a director"):
        server.connect(conf).with_timeout(TIMEOUT_S).promote(address)
    print_result("promote", True, f"{address} is now a director", as_json)


@address_argument
@json_option
@conf_option
def demote(address: str, as_json: bool = False, conf: str | None = None) -> None:
    """Make a director a member, in a star or in NATS mode.

    The host may be the master, or may be down. Its agent restarts, and its programs keep running.
    The command fails if the remaining directors would have no quorum.

    In NATS mode, generate the users again afterwards, to revoke the permissions of a director.
    """
    agent = server.connect(conf)
    before = agent.get_status().get("cluster")
    with waiting_for(f"{address} to become a member"):
        agent.with_timeout(TIMEOUT_S).demote(address)
        if before and before["host"] == address:
            _wait_for_own_restart(agent, address)
    print_result("demote", True, f"{address} is now a member", as_json)
    if before and before["topology"] == "nats" and not as_json:
        print_error(
            f"the NATS user of {address} may still have the permissions of a director. Hint: "
            "generate the users with 'supvisors keys nats' on a director, and reload the servers"
        )


def _wait_for_own_restart(agent: AgentClient, address: str) -> None:
    """Wait until this host's agent is back as a member, and the cluster has a master."""
    deadline_s = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline_s:
        try:
            status = agent.get_status()
        except CommandError:  # the agent is restarting
            pass
        else:
            cluster = status["cluster"]
            if cluster["role"] == "member" and cluster["through"] and status["master"]:
                return
        time.sleep(POLL_S)
    raise CommandError(
        f"the new role of {address} is stored, but its agent has not come back as a member with a "
        f"master within {TIMEOUT_S:.0f} s",
        "run 'supvisors status' to see why",
    )
