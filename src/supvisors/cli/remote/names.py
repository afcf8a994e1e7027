"""Matches, validates and completes the names of processes, applications and hosts.

Shell completion never prints an error. If the agent is slow or unavailable, it offers no names.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import click

from supvisors.client.errors import CommandError

if TYPE_CHECKING:
    from supvisors.api.results import FactsBody, HealthBody, PlanBody, ProcessBody, StatusBody
    from supvisors.client.methods import CommandMethods

#: How long shell completion waits for the agent.
COMPLETION_TIMEOUT_S: Final = 1.0
#: Set by `rejoin_colons` to the part of the current argument up to its last colon.
_PREFIX_VARIABLE: Final = "_SUPVISORS_COMPLETE_PREFIX"


def is_process(name: str) -> bool:
    """Return whether a name is a namespec (`group:name` or `group:*`), not an application."""
    return ":" in name


def as_namespec(name: str) -> str:
    """Return `group:*` for `group` and `group:`, and any other name unchanged."""
    group, _, process = name.partition(":")
    return f"{group}:{process or '*'}"


def namespec_of(body: ProcessBody | HealthBody | FactsBody) -> str:
    """Return `group:name` of a process status, without the slow import of `domain.model`."""
    return f"{body['application_name']}:{body['process_name']}"


def expand(agent: CommandMethods, names: Iterable[str]) -> list[str]:
    """Replace each `group:program` with its processes, and keep all other names."""
    found = []
    for name in names:
        processes = []
        if not as_namespec(name).endswith(":*"):
            with suppress(CommandError):
                processes = list(map(namespec_of, agent.get_process_info(name)))
        found += processes or [name]
    return found


def with_group(agent: CommandMethods, name: str) -> str:
    """Return `group:name` for the short name of a program, and any other name unchanged.

    An application of the same name takes precedence. Only commands that change nothing accept a
    short name, because a new group could later make it mean another program.

    Raises:
        CommandError: several groups have such a program, or the agent cannot be reached.
    """
    if is_process(name) or _exists(agent, as_namespec(name)):
        return name

    # The processes of a program with `numprocs` have longer names, such as worker_00.
    processes = agent.get_all_process_info()
    groups = {each["application_name"] for each in processes if name in each["process_name"]}
    found = [f"{group}:{name}" for group in sorted(groups) if _exists(agent, f"{group}:{name}")]
    if len(found) > 1:
        problem = f"several groups have a program named '{name}'"
        raise CommandError(problem, f"name one of {', '.join(found)}")
    return found[0] if found else name


def _exists(agent: CommandMethods, namespec: str) -> bool:
    try:
        agent.get_process_info(namespec)
    except CommandError as error:
        if error.fault != "BAD_NAME":
            raise
        return False
    return True


def matches_name(name: str, namespec: str) -> bool:
    """Return whether a process is the named one, or belongs to the named group."""
    group, _, process = name.partition(":")
    return namespec == name or (process in ("", "*") and namespec.startswith(f"{group}:"))


def is_mentioned(name: str, texts: Iterable[str]) -> bool:
    """Return whether a name occurs in one of the texts, other than as part of a longer name."""
    pattern = re.compile(rf"(?<![\w.:-]){re.escape(name)}(?!\.?[\w-])")
    return any(pattern.search(text) for text in texts)


def plan_involves(name: str, plan: PlanBody) -> bool:
    """Return whether a start or stop sequence includes the named application, group or process."""
    names = [*plan["active"], *plan["waiting"]]
    return plan["application_name"] == name or any(matches_name(name, each) for each in names)


def check_names(
    status: StatusBody, *, hosts: Iterable[str] = (), either: Iterable[str] = ()
) -> None:
    """Verify the names by which the output is filtered. They are not sent to the agent.

    Args:
        either: names of applications, processes or hosts.

    Raises:
        CommandError: a name is unknown. The message suggests the closest known name.
    """
    from supvisors.text.unknown_names import unknown_name  # difflib would slow down `--help`

    known_hosts = [body["address_name"] for body in status["addresses"]]
    for name in hosts:
        if name not in known_hosts:
            raise CommandError(unknown_name("host", name, known_hosts))
    for name in either:
        known = [*known_hosts, *(body["application_name"] for body in status["applications"])]
        processes = list(map(namespec_of, status["processes"]))
        if name not in known and not any(matches_name(name, each) for each in processes):
            # A process in a group is often typed without the group.
            short = {each.partition(":")[2]: each for each in reversed(processes)}
            name_or_group = as_namespec(name).removesuffix(":*")
            known = processes if is_process(name_or_group) else known
            kind = "program, application or host"
            raise CommandError(unknown_name(kind, name_or_group, known, short))


# --- completion ----------------------------------------------------------------------------


def rejoin_colons(environment: dict[str, str] | os._Environ[str]) -> None:
    """Adjust bash's completion variables so that names with colons can be completed.

    Bash splits arguments at colons and completes only the text after the last one. This function
    joins the pieces again. For the current argument, it keeps the text after the last colon in
    `COMP_WORDS` and stores the rest in `_PREFIX_VARIABLE`.
    """
    words = environment.get("COMP_WORDS", "").split("\n")
    current = int(environment.get("COMP_CWORD") or 0)
    if current >= len(words):
        return  # the variables were not set by bash
    joined: list[str] = []
    for number, word in enumerate(words[: current + 1]):
        # Bash also splits `--host=beta`, which is the same as `--host beta`.
        if word == "=" and number < current and joined and joined[-1].startswith("--"):
            continue
        follows_colon = number > 0 and words[number - 1] == ":"
        if joined and (word == ":" or follows_colon) and len(joined) > 1:
            joined[-1] += word
        else:
            joined.append(word)
    head, colon, tail = joined[-1].rpartition(":")
    if colon:
        joined[-1] = tail
        environment[_PREFIX_VARIABLE] = head + colon
    environment["COMP_WORDS"] = "\n".join(joined)
    environment["COMP_CWORD"] = str(len(joined) - 1)


def complete_address(ctx: click.Context, _parameter: click.Parameter, incomplete: str) -> list[str]:
    """Return the host names that start with `incomplete`."""
    hosts, _ = _known(ctx)
    return _completions(hosts, incomplete)


def complete_name(ctx: click.Context, _parameter: click.Parameter, incomplete: str) -> list[str]:
    """Return the application and process names that start with `incomplete`."""
    _, programs = _known(ctx)
    return _completions(programs, incomplete)


def complete_any(ctx: click.Context, _parameter: click.Parameter, incomplete: str) -> list[str]:
    """Return the host, application and process names that start with `incomplete`."""
    hosts, programs = _known(ctx)
    return _completions(hosts + programs, incomplete)


def _completions(names: Iterable[str], incomplete: str) -> list[str]:
    prefix = os.environ.get(_PREFIX_VARIABLE, "")
    typed = prefix + incomplete
    return [name.removeprefix(prefix) for name in names if name.startswith(typed)]


def _known(ctx: click.Context) -> tuple[list[str], list[str]]:
    """Return the names of the hosts, and those of the applications and processes."""
    from supvisors.cli.remote.server import connect

    try:
        status = connect(ctx.params.get("conf")).with_timeout(COMPLETION_TIMEOUT_S).get_status()
    except CommandError:
        return [], []
    hosts = [body["address_name"] for body in status["addresses"]]
    applications = [body["application_name"] for body in status["applications"]]
    return hosts, [*applications, *map(namespec_of, status["processes"])]


# --- arguments and options shared by several commands --------------------------------------


def _not_empty(_ctx: click.Context, _option: click.Parameter, host: str | None) -> str | None:
    """Reject an empty host, such as an unset shell variable, which the API takes for all hosts."""
    if host == "":
        raise click.BadParameter("the name of the host is empty")
    return host


NAME_HELP: Final = "A program, an application, 'group:program', 'group:process' or 'group:*'."
name_argument = click.argument("name", metavar="NAME", help=NAME_HELP, shell_complete=complete_name)
filter_argument = click.argument(
    "names",
    nargs=-1,
    metavar="NAME",
    help="Show only these programs, applications, processes or hosts.",
    shell_complete=complete_any,
)
address_argument = click.argument(
    "address",
    metavar="HOST",
    help="The name of a host, as shown by 'supvisors status'.",
    shell_complete=complete_address,
)
addresses_argument = click.argument(
    "addresses",
    metavar="HOST",
    nargs=-1,
    required=True,
    help="The name of a host, as shown by 'supvisors status'.",
    shell_complete=complete_address,
)
address_option = click.option(
    "--host",
    "--address",
    "address",
    metavar="HOST",
    help="Act only on the copy on this host.",
    callback=_not_empty,
    shell_complete=complete_address,
)
keep_option = click.option(
    "--keep",
    metavar="HOST",
    help="Keep the named program's copy on this host, and stop its other copies. "
    "'*' spreads the copies of an application that is not colocated.",
    shell_complete=complete_address,
)
any_option = click.option(
    "--any",
    "pattern",
    metavar="PATTERN",
    help="Instead of NAME: the first process whose 'group:name' matches this regular "
    "expression, and that is down and can start.",
)
start_all_option = click.option(
    "--all",
    "is_all",
    is_flag=True,
    help="Instead of NAME: all applications that have a start_sequence.",
)
stop_all_option = click.option(
    "--all", "is_all", is_flag=True, help="Instead of NAME: all applications in the rules."
)
json_option = click.option("--json", "as_json", is_flag=True, help="Print the result as JSON.")
no_wait_option = click.option(
    "--no-wait", is_flag=True, help="Exit as soon as the request is accepted."
)
