"""Checks that processes are really running after a start command, or stopped after a stop.

The XML-RPC fault ALREADY_STARTED also covers a process that is STARTING or in BACKOFF, and
NOT_RUNNING covers one that is STOPPING. For a group, either fault can hide the failure of another
process. A command therefore reads the actual states before it reports success.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator
from typing import Any, Final

from supvisors.cli.remote import server
from supvisors.cli.remote.names import namespec_of
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import WAIT_TIMEOUT_S, Server

POLL_S: Final = 0.2
#: How long the local agent's view may lag behind the host that responded.
LAG_S: Final = 2.0
_STARTING: Final = ("STARTING", "BACKOFF")

#: Entries of `get_process_facts`: one for each process on each host that has it.
Facts = list[dict[str, Any]]


def await_running(
    supervisord: Server,
    namespec: str,
    names: Collection[str],
    *,
    host: str,
    wait: bool,
    is_started: bool,
) -> Facts:
    """Wait until the named processes are running, and return their details on each host.

    Args:
        namespec: a `group:name` or `group:*` that covers all of `names`. Disabled processes are
            ignored.
        host: the only host to consider, or '' for all.
        wait: if false, a process that is still starting is accepted.
        is_started: the start has succeeded, so only copies that are still starting are checked.

    Raises:
        CommandError: a process is not running, or did not start in time.
    """
    seen_starting: set[tuple[str, str]] = set()
    for everything, is_settled in _polls(supervisord, namespec):
        facts = [
            each
            for each in everything
            if namespec_of(each) in names and host in ("", each["address"])
            if each.get("wanted") != "disabled"
        ]
        starting = [each for each in facts if each["statename"] in _STARTING]
        seen_starting.update(map(_key, starting))
        up = [each for each in facts if _is_up(each, was_starting=_key(each) in seen_starting)]
        failed_starts = seen_starting - set(map(_key, up))
        down = set() if is_started else {*map(namespec_of, facts)} - {*map(namespec_of, up)}
        failed = [f for f in facts if _key(f) in failed_starts or namespec_of(f) in down]
        if failed and is_settled:
            last = max(failed, key=lambda each: each["event_time_ms"])
            hint = f"see 'supvisors why {namespec_of(last)}' and its log"
            raise CommandError(_state(last), hint)
        if not failed and not (wait and starting):
            return facts
    raise AssertionError("the polls end with an error")


def await_stopped(supervisord: Server, namespec: str, *, wait: bool, host: str = "") -> Facts:
    """Wait until the processes of `namespec` are stopped, and return their details on each host.

    Args:
        wait: if false, a process that is still stopping is accepted.
        host: the only host to consider, or '' for all.

    Raises:
        CommandError: a process is still running, or did not stop in time.
    """
    for everything, is_settled in _polls(supervisord, namespec):
        facts = [each for each in everything if host in ("", each["address"])]
        running = [each for each in facts if each["statename"] in (*_STARTING, "RUNNING")]
        if running and is_settled:
            raise CommandError(_state(running[0]), "run the command again to stop it")
        if not running and not (wait and any(each["statename"] == "STOPPING" for each in facts)):
            return facts
    raise AssertionError("the polls end with an error")


def _polls(supervisord: Server, namespec: str) -> Iterator[tuple[Facts, bool]]:
    """Poll the process states on all hosts; yield them, and whether they have settled.

    The states have settled when none has changed for `LAG_S` seconds.
    """
    deadline_s = time.monotonic() + WAIT_TIMEOUT_S
    changed_s = 0.0
    previous = None
    while (now_s := time.monotonic()) < deadline_s:
        facts = server.call_rpc(supervisord, "get_process_facts", namespec)
        states = list(map(_state, facts))
        if states != previous:
            previous = states
            changed_s = now_s
        yield facts, now_s - changed_s >= LAG_S
        try:
            time.sleep(POLL_S)
        except KeyboardInterrupt:
            raise CommandError("interrupted", "'supvisors status' shows the state") from None
    raise CommandError(
        f"timed out after {WAIT_TIMEOUT_S:g} s while waiting for {namespec}",
        f"'supvisors why {namespec}' shows its state on each host",
    )


def _is_up(facts: dict[str, Any], *, was_starting: bool) -> bool:
    """Return whether a copy is running or starting, or has started and completed its work."""
    has_finished = was_starting and facts["statename"] == "EXITED" and facts["expected"]
    return has_finished or facts["statename"] in (*_STARTING, "RUNNING")


def _key(facts: dict[str, Any]) -> tuple[str, str]:
    return namespec_of(facts), facts["address"]


def _state(facts: dict[str, Any]) -> str:
    return f"{namespec_of(facts)} is {facts['statename']} on {facts['address']}"
