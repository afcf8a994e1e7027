"""Names on the command line: of processes, applications and addresses.

Invariants: completion is quick or silent: whatever goes wrong, there is just nothing to choose.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Mapping, Sequence
from difflib import get_close_matches
from typing import Annotated, Any, Final

import typer

from supvisors.cli.errors import CommandError

#: The most names that an error message lists.
KNOWN_MAX: Final = 8
#: How long a user waits for a completion.
COMPLETION_TIMEOUT_S: Final = 1.0
#: Set by `rejoin_colons`: what stands before the part of a word that bash completes.
_PREFIX_VARIABLE: Final = "_SUPVISORS_COMPLETE_PREFIX"


def is_process(name: str) -> bool:
    """Tell whether a process is meant, or a whole group of them, and not an application."""
    return ":" in name


def as_namespec(name: str) -> str:
    """Return `group:*` for `group` and `group:`, and any other name unchanged."""
    group, _, process = name.partition(":")
    return f"{group}:{process or '*'}"


def namespec_of(body: Mapping[str, Any]) -> str:
    """Return `group:name` of a process; `supvisors.model` would take long to load for that."""
    return f"{body['application_name']}:{body['process_name']}"


def concerns(name: str, namespec: str) -> bool:
    """Tell whether a process is one of those that a name means."""
    group, _, process = name.partition(":")
    return namespec == name or (process in ("", "*") and namespec.startswith(f"{group}:"))


def is_named(name: str, texts: Iterable[str]) -> bool:
    """Tell whether a name stands in one of the texts, and not as a part of a longer one."""
    pattern = re.compile(rf"(?<![\w.:-]){re.escape(name)}(?!\.?[\w-])")
    return any(pattern.search(text) for text in texts)


def plan_concerns(name: str, plan: Mapping[str, Any]) -> bool:
    """Tell whether a plan is about what a name means."""
    names = [*plan["active"], *plan["waiting"]]
    return plan["application_name"] == name or any(concerns(name, each) for each in names)


def check_names(
    status: Mapping[str, Any],
    *,
    programs: Iterable[str] = (),
    hosts: Iterable[str] = (),
    either: Iterable[str] = (),
) -> None:
    """Check names against a result of `get_status`.

    Args:
        programs: names of applications or processes.
        either: names of applications, processes or hosts.

    Raises:
        CommandError: a name is unknown. The message suggests the closest one.
    """
    known_hosts = [body["address_name"] for body in status["addresses"]]
    for name in hosts:
        if name not in known_hosts:
            raise unknown_name("host", name, known_hosts)
    for name in programs:
        _check_program(status, name, "program or application", [])
    for name in either:
        _check_program(status, name, "program, application or host", known_hosts)


def _check_program(status: Mapping[str, Any], name: str, kind: str, others: list[str]) -> None:
    groups = [body["application_name"] for body in status["applications"]]
    processes = _processes(status)
    if name in others or name in groups or any(concerns(name, each) for each in processes):
        return
    if is_process(name):
        is_group = as_namespec(name).endswith(":*")
        raise unknown_name(kind, name, [f"{each}:*" for each in groups] if is_group else processes)
    # A process in a group is often typed without the group.
    short = {each.partition(":")[2]: each for each in reversed(processes)}
    raise unknown_name(kind, name, [*others, *groups], short)


def unknown_name(
    kind: str, name: str, known: Sequence[str], short_names: Mapping[str, str] | None = None
) -> CommandError:
    """Return the error for an unknown name, with the closest name or a list of the known ones.

    Args:
        short_names: further names to compare, each with the full name to suggest for it.
    """
    choices = {**(short_names or {}), **{each: each for each in known}}
    problem = f"no {kind} is named {name!r}"
    if closest := get_close_matches(name, choices, n=1):
        return CommandError(f"{problem}. Did you mean {choices[closest[0]]!r}?")
    listed = ", ".join(known[:KNOWN_MAX]) + (", …" if len(known) > KNOWN_MAX else "")
    return CommandError(f"{problem}; known: {listed or 'none'}")


# --- completion ----------------------------------------------------------------------------


def rejoin_colons(environment: dict[str, str] | os._Environ[str]) -> None:
    """Let bash complete names with colons.

    It takes a colon for the end of a word, and completes only what follows. So the words that
    it names are joined again, and of the last one only the part after the colon is completed.
    """
    words = environment.get("COMP_WORDS", "").split("\n")
    current = int(environment.get("COMP_CWORD") or 0)
    if current >= len(words):
        return  # not as bash gives them
    joined: list[str] = []
    for number, word in enumerate(words[: current + 1]):
        follows = number > 0 and words[number - 1] == ":"
        if joined and (word == ":" or follows) and len(joined) > 1:
            joined[-1] += word
        else:
            joined.append(word)
    head, colon, tail = joined[-1].rpartition(":")
    if colon:
        joined[-1] = tail
        environment[_PREFIX_VARIABLE] = head + colon
    environment["COMP_WORDS"] = "\n".join(joined)
    environment["COMP_CWORD"] = str(len(joined) - 1)


def complete_address(ctx: typer.Context, incomplete: str) -> list[str]:
    """Return the addresses that begin so."""
    found = _status(ctx).get("addresses", ())
    return _fitting((body["address_name"] for body in found), incomplete)


def complete_name(ctx: typer.Context, incomplete: str) -> list[str]:
    """Return the applications and processes that begin so."""
    found = _status(ctx)
    applications = [body["application_name"] for body in found.get("applications", ())]
    return _fitting([*applications, *_processes(found)], incomplete)


def complete_any(ctx: typer.Context, incomplete: str) -> list[str]:
    """Return the addresses, applications and processes that begin so."""
    found = _status(ctx)
    names = [body["address_name"] for body in found.get("addresses", ())]
    names += [body["application_name"] for body in found.get("applications", ())]
    return _fitting([*names, *_processes(found)], incomplete)


def _processes(found: Mapping[str, Any]) -> list[str]:
    return [namespec_of(body) for body in found.get("processes", ())]


def _fitting(names: Iterable[str], incomplete: str) -> list[str]:
    prefix = os.environ.get(_PREFIX_VARIABLE, "")
    wanted = prefix + incomplete
    return [name.removeprefix(prefix) for name in names if name.startswith(wanted)]


def _status(ctx: typer.Context) -> Mapping[str, Any]:
    from supvisors.cli.remote import server

    try:
        found: Mapping[str, Any] = server.ask(
            server.find_server(ctx.params.get("conf")),
            "get_status",
            timeout_s=COMPLETION_TIMEOUT_S,
        )
    except CommandError:
        return {}
    return found


# --- what several commands take ------------------------------------------------------------

NAME_HELP: Final = "A program, an application, a process ('group:name') or a group ('group:*')."
NameArgument = Annotated[
    str,
    typer.Argument(
        metavar="NAME", show_default=False, help=NAME_HELP, autocompletion=complete_name
    ),
]
FilterArgument = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="[NAME]...",
        show_default=False,
        help="Show only these programs, applications, processes or hosts.",
        autocompletion=complete_any,
    ),
]
AddressArgument = Annotated[
    str,
    typer.Argument(
        metavar="HOST",
        show_default=False,
        help="The name of a host, as shown by 'supvisors status'.",
        autocompletion=complete_address,
    ),
]
AddressOption = Annotated[
    str | None,
    typer.Option(
        "--address",
        metavar="HOST",
        show_default=False,
        help="Act only on the copy on this host.",
        autocompletion=complete_address,
    ),
]
KeepOption = Annotated[
    str | None,
    typer.Option(
        "--keep",
        metavar="HOST",
        show_default=False,
        help="Keep the named program's copy on this host, and stop its other copies.",
        autocompletion=complete_address,
    ),
]
JsonOption = Annotated[bool, typer.Option("--json", help="Print the result as JSON.")]
NoWaitOption = Annotated[
    bool, typer.Option("--no-wait", help="Exit as soon as the request is accepted.")
]
