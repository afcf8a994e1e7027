"""`supvisors cluster restart` and `shutdown`, which need a confirmation or `--yes`."""

from __future__ import annotations

from collections.abc import Callable

from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import json_option
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.progress import waiting_for
from supvisors.cli.show.question import ask_user, yes_option
from supvisors.client.supervisord import AgentClient


@yes_option
@json_option
@conf_option
def restart(yes: bool = False, as_json: bool = False, conf: str | None = None) -> None:
    """Stop all programs in order, then restart supervisord on every host.

    Each host first checks its configuration. If its supervisord or its agent would not start again,
    nothing stops, and the command exits with status 1.
    """
    _restart_or_shut_down(AgentClient.restart, "restarted", yes, as_json, conf)


@yes_option
@json_option
@conf_option
def shutdown(yes: bool = False, as_json: bool = False, conf: str | None = None) -> None:
    """Stop all programs in order, then shut down supervisord on every host."""
    _restart_or_shut_down(AgentClient.shutdown, "shut down", yes, as_json, conf)


def _restart_or_shut_down(
    method: Callable[[AgentClient], None],
    participle: str,
    yes: bool,
    as_json: bool,
    conf: str | None,
) -> None:
    agent = server.connect(conf)
    if not yes:
        names = [body["address_name"] for body in agent.get_all_addresses_info()]
        hosts = ", ".join(names)
        ask_user(f"All programs will be stopped, and supervisord will be {participle} on {hosts}.")
    with waiting_for("the cluster to accept the command"):
        method(agent)
    text = f"all hosts are being {participle}. Hint: see 'supvisors status'"
    print_result(method.__name__, True, text, as_json)
