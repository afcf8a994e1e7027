"""Asking every host the same, and telling hosts with equal answers together.

Invariants: every host has an answer or a reason; few questions are under way at a time.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any, Final, TypeVar

from supvisors.cli.errors import CommandError
from supvisors.cli.remote import server
from supvisors.cli.remote.names import unknown_name
from supvisors.cli.remote.server import Server
from supvisors.shared.plain_text import printable

#: A director lets so many requests of one member wait.
AT_A_TIME: Final = 16
#: Hosts that a line names, where they have no problem.
NAMES_MAX: Final = 8
#: Above what an agent gives a check.
TIMEOUT_S: Final = 45.0

_Key = TypeVar("_Key", bound=Hashable)


@dataclass
class HostAnswers:
    """The answers to one question, by address.

    Attributes:
        problems: why there is no answer.
        absent: the hosts that are switched off on purpose, and were not asked.
    """

    results: dict[str, Any] = field(default_factory=dict)
    problems: dict[str, str] = field(default_factory=dict)
    absent: list[str] = field(default_factory=list)

    def as_json(self) -> dict[str, object]:
        return {"hosts": self.results, "problems": self.problems, "absent": self.absent}


def ask_all(
    where: Server, method: str, only: Sequence[str] = (), without: Sequence[str] = ()
) -> HostAnswers:
    """Call a method for each address, or for those that are named.

    Raises:
        CommandError: the addresses cannot be listed, or a name is none of them.
    """
    states = {
        a["address_name"]: a["statename"] for a in server.ask(where, "get_all_addresses_info")
    }
    if unknown := [name for name in (*only, *without) if name not in states]:
        raise unknown_name("host", unknown[0], list(states))
    chosen = [name for name in states if name in (only or states) and name not in without]
    answers = HostAnswers()
    if not only and any(states[name] != "RUNNING" for name in chosen):
        absent = server.ask(where, "get_status")["absent"]
        answers.absent = [name for name in chosen if name in absent]
        chosen = [name for name in chosen if name not in absent]
    outcomes = for_each(chosen, lambda name: server.ask(where, method, name, timeout_s=TIMEOUT_S))
    for name, outcome in outcomes.items():
        if isinstance(outcome, CommandError):
            answers.problems[name] = str(outcome)
        else:
            answers.results[name] = outcome
    return answers


def for_each(hosts: Sequence[str], ask: Callable[[str], Any]) -> dict[str, Any]:
    """Return for each host the result of a function, or its `CommandError`."""

    def outcome(name: str) -> Any:
        try:
            return ask(name)
        except CommandError as error:
            return error

    pool = ThreadPoolExecutor(AT_A_TIME)
    try:
        return dict(zip(hosts, pool.map(outcome, hosts), strict=True))
    finally:
        pool.shutdown(wait=False, cancel_futures=True)  # Ctrl-C asks no further host


def grouped(keys: Mapping[str, _Key]) -> dict[_Key, list[str]]:
    """Return the hosts that have each key, the largest group first."""
    groups: dict[_Key, list[str]] = {}
    for name, key in keys.items():
        groups.setdefault(key, []).append(name)
    return dict(sorted(groups.items(), key=lambda group: -len(group[1])))


def names(hosts: Sequence[str]) -> str:
    """Return the names of hosts; of many, the first ones and a number."""
    more = len(hosts) - NAMES_MAX
    return ", ".join(hosts[:NAMES_MAX]) + (f" and {more} more" if more > 0 else "")


def print_grouped(lines: Mapping[str, Iterable[str]]) -> None:
    """Print the lines of each host below its name, once for all hosts that have the same."""
    for said, hosts in grouped({name: tuple(each) for name, each in lines.items()}).items():
        print(printable(f"{names(hosts)}:"))
        for line in said:
            print(printable(f"  {line}"))


def print_missing(answers: HostAnswers) -> None:
    """Print all hosts without an answer, and why."""
    reasons = {
        name: f"it{why.removeprefix(name)}" if why.startswith(f"{name} ") else why
        for name, why in answers.problems.items()
    }
    for why, hosts in grouped(reasons).items():
        print(printable(f"{', '.join(hosts)}:"), printable(f"  failed: {why}"), sep="\n")
    if answers.absent:
        print(
            printable(f"{names(answers.absent)}:"),
            "  skipped, because the host is marked as absent",
            sep="\n",
        )
