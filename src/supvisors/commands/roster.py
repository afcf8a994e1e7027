"""Commands that change who belongs to the site.

Must not touch: what an entry may be; whether it is taken, which the master decides.
Tests: tests/agent/test_admission.py, tests/live/test_site_roster.py.
"""

from __future__ import annotations

from supvisors.commands import lookup
from supvisors.commands.context import CommandContext, Deferred, Newcomers
from supvisors.core.inputs import MasterRequest
from supvisors.core.messages import Request


def add_address(context: CommandContext, name: str, host: str, port: int, key: str) -> Deferred:
    """Let an address belong to the site; one that belongs to it gets this place and this key."""
    entry = _newcomers(context).entry(name, host, port, key)
    return _order(context, Request("add_address", (name,), entry=entry))


def remove_address(context: CommandContext, name: str) -> Deferred:
    """Take an address out of the site."""
    lookup.check_address(context.addresses, name)
    return _order(context, Request("remove_address", (name,)))


def replace_address(context: CommandContext, name: str) -> Deferred:
    """Let another machine take the name of a host that is dead."""
    lookup.check_address(context.addresses, name)
    return _order(context, Request("replace_address", (name,)))


def promote(context: CommandContext, name: str) -> Deferred:
    """Make a member a director."""
    lookup.check_address(context.addresses, name)
    return _order(context, Request("promote", (name,)))


def demote(context: CommandContext, name: str) -> Deferred:
    """Make a director a member."""
    lookup.check_address(context.addresses, name)
    return _order(context, Request("demote", (name,)))


def invite(context: CommandContext, minutes: int) -> str:
    """Return a line by which one new host joins the site."""
    return _newcomers(context).invite(minutes)


def _order(context: CommandContext, wanted: Request) -> Deferred:
    lookup.check_master(context.view)
    return Deferred(lambda request: MasterRequest(request, wanted, wait=False))


def _newcomers(context: CommandContext) -> Newcomers:
    assert context.newcomers is not None, "every agent has them"
    return context.newcomers
