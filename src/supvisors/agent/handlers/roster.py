"""Commands that add hosts to the cluster, remove them, or change their role."""

from __future__ import annotations

from typing import Final

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    JoinHandler,
    to_master,
)
from supvisors.api.results import RemovalBody
from supvisors.core.operators.command import Command
from supvisors.core.operators.commands.roster import AddHost, RemoveHosts, ReplaceHost
from supvisors.domain.model import AddressState

#: A request must fit into one message to the master.
NAMES_LENGTH_MAX: Final = 30_000
_RUNNING: Final = AddressState.RUNNING


def add_address(
    context: CommandContext, name: str, host: str, port: int, key: str
) -> Deferred[bool]:
    """Add a host to the cluster, or update the address, port and key of an existing one."""
    entry = _join_handler(context).entry(name, host, port, key)
    return _send_to_master(context, AddHost((name,), entry))


def remove_address(context: CommandContext, name: str) -> Deferred[bool]:
    """Remove a host from the cluster."""
    lookup.check_address(context.addresses, name)
    return _send_to_master(context, RemoveHosts((name,)))


def replace_address(context: CommandContext, name: str) -> Deferred[bool]:
    """Allow another machine to take over the name of a dead host."""
    lookup.check_address(context.addresses, name)
    return _send_to_master(context, ReplaceHost((name,)))


def remove_addresses(context: CommandContext, names: str, only_dead: bool) -> Deferred[bool]:
    """Remove several hosts, or none if one of them cannot be removed."""
    hosts = _split(context, names)
    if not hosts or len(names) > NAMES_LENGTH_MAX:
        text = f"the list of hosts must have 1 to {NAMES_LENGTH_MAX} characters"
        raise CommandRejectedError("BAD_ARGUMENTS", f"{text}. Hint: split a longer list")
    return _send_to_master(context, RemoveHosts(hosts, "dead" if only_dead else ""))


def preview_removal(context: CommandContext, names: str) -> list[RemovalBody]:
    """Report whether each host is known to be dead, and any problem with removing it.

    Nothing is removed. Without `names`, all hosts that are not RUNNING are reported.
    """
    lookup.check_master(context.view)
    down = (each.address_name for each in context.addresses if each.state is not _RUNNING)
    assert context.preview_removal is not None, "every agent has it"
    return [
        {
            "address_name": each.name,
            "dead": each.is_dead,
            "silent_s": int(each.silent_s),
            "unconfirmed": list(each.unconfirmed),
            "problem": each.problem,
        }
        for each in context.preview_removal(_split(context, names) or tuple(down))
    ]


def _split(context: CommandContext, names: str) -> tuple[str, ...]:
    hosts = tuple(dict.fromkeys(names.replace(",", " ").split()))
    known = {each.address_name for each in context.addresses}
    for name in hosts:
        if name not in known:
            raise lookup.unknown("host", name, known)
    return hosts


def invite(context: CommandContext, minutes: int, name: str) -> str:
    """Return an invitation with which one new host can join the cluster."""
    return _join_handler(context).invite(minutes, name)


def _send_to_master(context: CommandContext, command: Command) -> Deferred[bool]:
    lookup.check_master(context.view)
    return to_master(command, wait=False)


def _join_handler(context: CommandContext) -> JoinHandler:
    assert context.join_handler is not None, "every agent has them"
    return context.join_handler
