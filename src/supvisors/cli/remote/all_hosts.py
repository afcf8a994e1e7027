"""Calls a method on every host, and groups the hosts that return the same result.

Each host ends up with either a result or an error message. The number of concurrent calls is
limited.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Final, Generic, TypeVar

from supvisors.cli.show.progress import waiting_for
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.domain.name_lists import first_names
from supvisors.text.plain_text import printable
from supvisors.text.unknown_names import unknown_name

#: The maximum number of concurrent calls. A director queues this many requests for one member.
CONCURRENT_CALLS_MAX: Final = 16
#: The maximum number of host names on a line. Hosts that failed are always all listed.
NAMES_MAX: Final = 8
#: The timeout of a call. It is longer than the agent's own timeout for a configuration check.
TIMEOUT_S: Final = 45.0

_T = TypeVar("_T")
_Key = TypeVar("_Key", bound=Hashable)


@dataclass
class HostResponses(Generic[_T]):
    """The outcome of one call on several hosts.

    Attributes:
        results: by host, the result of the call.
        problems: by host, the error message if the call failed.
        absent: the hosts that were skipped because they are marked as absent.
    """

    results: dict[str, _T] = field(default_factory=dict)
    problems: dict[str, str] = field(default_factory=dict)
    absent: list[str] = field(default_factory=list)

    def as_json(self) -> dict[str, object]:
        return {"hosts": self.results, "problems": self.problems, "absent": self.absent}


def call_all_hosts(
    agent: AgentClient,
    method: Callable[[AgentClient, str], _T],
    only: Sequence[str] = (),
    without: Sequence[str] = (),
) -> HostResponses[_T]:
    """Call a method for each host, with the host's name as its parameter.

    Args:
        only: the hosts to call, even if they are marked as absent. Empty means all hosts.
        without: the hosts to leave out.

    Raises:
        CommandError: the hosts cannot be listed, or a host name is unknown.
    """
    states = {a["address_name"]: a["statename"] for a in agent.get_all_addresses_info()}
    if unknown := [name for name in (*only, *without) if name not in states]:
        raise CommandError(unknown_name("host", unknown[0], list(states)))
    chosen = [name for name in states if name in (only or states) and name not in without]
    responses = HostResponses[_T]()
    if not only and any(states[name] != "RUNNING" for name in chosen):
        absent = agent.get_status()["absent"]
        responses.absent = [name for name in chosen if name in absent]
        chosen = [name for name in chosen if name not in absent]
    with waiting_for(f"a response from {names(chosen)}"):
        outcomes = for_each(chosen, lambda name: method(agent.with_timeout(TIMEOUT_S), name))
    for name, outcome in outcomes.items():
        if isinstance(outcome, CommandError):
            responses.problems[name] = str(outcome)
        else:
            responses.results[name] = outcome
    return responses


def for_each(
    hosts: Sequence[str], call_for_host: Callable[[str], _T]
) -> dict[str, _T | CommandError]:
    """Call a function for each host concurrently; return its result or `CommandError` by host."""

    def outcome(name: str) -> _T | CommandError:
        try:
            return call_for_host(name)
        except CommandError as error:
            return error

    pool = ThreadPoolExecutor(CONCURRENT_CALLS_MAX)
    try:
        return dict(zip(hosts, pool.map(outcome, hosts), strict=True))
    finally:
        pool.shutdown(wait=False, cancel_futures=True)  # after Ctrl-C, start no more calls


def grouped(keys: Mapping[str, _Key]) -> dict[_Key, list[str]]:
    """Given a value for each host name, group the hosts with equal values, largest group first."""
    groups: dict[_Key, list[str]] = {}
    for name, key in keys.items():
        groups.setdefault(key, []).append(name)
    return dict(sorted(groups.items(), key=lambda group: -len(group[1])))


def names(hosts: Sequence[str]) -> str:
    """Join host names with commas, abbreviating after `NAMES_MAX` names."""
    return first_names(hosts, NAMES_MAX)


def print_grouped(lines: Mapping[str, Iterable[str]]) -> None:
    """Print each host's lines below its name. Hosts with identical lines share one entry."""
    for output, hosts in grouped({name: tuple(each) for name, each in lines.items()}).items():
        print(printable(f"{names(hosts)}:"))
        for line in output:
            print(printable(f"  {line}"))


def print_missing(responses: HostResponses[_T]) -> None:
    """Print the hosts that failed or were skipped, with the reason."""
    reasons = {
        name: f"it{reason.removeprefix(name)}" if reason.startswith(f"{name} ") else reason
        for name, reason in responses.problems.items()
    }
    for reason, hosts in grouped(reasons).items():
        print(printable(f"{', '.join(hosts)}:"), printable(f"  failed: {reason}"), sep="\n")
    if responses.absent:
        print(
            printable(f"{names(responses.absent)}:"),
            "  skipped, because the host is marked as absent",
            sep="\n",
        )
