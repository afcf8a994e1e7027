"""Rules held against the programs of one host: what they name and do not find."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from supvisors.config import ConfigProblem
from supvisors.model import AddressMarker, own_index
from supvisors.rules.book import ClusterRules, ManagedApplication, Program
from supvisors.rules.diagnostics import Diagnostics, join, name_hint

_ELSEWHERE: Final = ". Ignore this if it exists only on other hosts"


def against(
    book: ClusterRules, processes: Mapping[str, Sequence[str]], address_count: int
) -> tuple[ConfigProblem, ...]:
    """Return what an operator should look at, in the order of the file.

    Args:
        processes: names of the processes by the name of their group.
        address_count: length of the address list, for `#`.
    """
    said = Diagnostics(book.file)
    for managed in book.applications.values():
        names = processes.get(managed.name)
        if names is None:
            problem = "this host's Supervisor configuration has no group or program with this name"
            hint = name_hint(managed.name, processes, "groups") + _ELSEWHERE
            said.warn(managed.line, managed.path, problem, hint)
            continue
        _programs(managed, names, address_count, said)
        _ranks(managed, names, said)
    return tuple(sorted(said.warnings, key=lambda mistake: mistake.line or 0))


def _programs(
    managed: ManagedApplication, names: Sequence[str], address_count: int, said: Diagnostics
) -> None:
    holding = {name: managed.program_of(name) for name in names}
    for program in managed.programs:
        fitting = [name for name in names if program.fits(name)]
        if not fitting:
            problem = f"no process of the group {managed.name} on this host matches this rule"
            hint = name_hint(program.text, names, "processes") + _ELSEWHERE
            said.warn(program.line, program.path, problem, hint)
        elif program not in holding.values():
            problem = (
                "this rule is never used, because every matching process has a more specific rule"
            )
            said.warn(
                program.line, program.path, problem, "Remove the rule, or correct its pattern"
            )
        else:
            held = [name for name in names if holding[name] is program]
            _indexes(program, held, address_count, said)


def _indexes(program: Program, names: Sequence[str], address_count: int, said: Diagnostics) -> None:
    """Warn of processes for which `#` gives no address."""
    if program.rule.addresses is not AddressMarker.OWN_INDEX:
        return
    path = join(program.path, "addresses")
    for name in names:
        index = own_index(name)
        if index is None:
            problem = f"{name} does not end in a number, so # in <addresses> selects no host for it"
        elif index >= address_count:
            problem = (
                f"{name} selects host number {index}, but the hosts are numbered from 0 to "
                f"{address_count - 1}"
            )
        else:
            continue
        said.warn(program.line, path, problem, "List the hosts by name, or rename the process", "#")


def _ranks(managed: ManagedApplication, names: Sequence[str], said: Diagnostics) -> None:
    """Warn of ranks that no automatic start reaches."""
    holding = [managed.program_of(name) for name in names]
    ranked = [each for each in holding if each is not None and each.rule.start_sequence > 0]
    rank = managed.rule.start_sequence
    path = join(managed.path, "start_sequence")
    if rank > 0 and not ranked:
        problem = "none of its programs has a start_sequence, so none starts automatically"
        hint = "Give its programs a start_sequence above 0, or remove this element"
        said.warn(managed.line, path, problem, hint, str(rank))
    elif rank <= 0 and ranked:
        problem = (
            "its programs have a start_sequence but the application has none, so it starts only "
            "when an operator starts it"
        )
        hint = "To start it automatically, give the application a start_sequence above 0"
        said.warn(managed.line, managed.path, problem, hint)
