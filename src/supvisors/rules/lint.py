"""Warns about rules that do not match the programs configured on one host."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from supvisors.config import ConfigProblem
from supvisors.formula import parse_formula
from supvisors.model import process_index
from supvisors.patterns import compile_pattern
from supvisors.rules.cluster_rules import ClusterRules, ManagedApplication, Program
from supvisors.rules.dependencies import locate_entry
from supvisors.rules.diagnostics import Diagnostics, in_file_order, join, name_hint

_ELSEWHERE: Final = ". Ignore this if it exists only on other hosts"


def lint_rules(
    rules: ClusterRules, processes: Mapping[str, Sequence[str]], address_count: int
) -> tuple[ConfigProblem, ...]:
    """Compare the rules with a host's processes, and return warnings sorted by line.

    Args:
        processes: the process names of each group.
        address_count: the length of the address list, for checking `#`.
    """
    diagnostics = Diagnostics(rules.file)
    for managed in rules.declared:
        groups = [group for group in processes if rules.application_of(group) is managed]
        if not groups:
            problem = "this host's Supervisor configuration has no group or program with this name"
            if managed.is_pattern:
                problem = "no group on this host matches this rule and has no more specific one"
            hint = name_hint(managed.name, processes, "groups") + _ELSEWHERE
            diagnostics.add_warning(managed.line, managed.path, problem, hint)
            continue
        names = list(dict.fromkeys(name for group in groups for name in processes[group]))
        _check_programs(managed, names, address_count, diagnostics)
        _check_start_sequences(managed, names, diagnostics)
        _check_requires(managed, names, processes, diagnostics)
        _check_formula(managed, names, diagnostics)
    return in_file_order(diagnostics.warnings)


def _check_requires(
    managed: ManagedApplication,
    names: Sequence[str],
    processes: Mapping[str, Sequence[str]],
    diagnostics: Diagnostics,
) -> None:
    """Warn about the `requires` entries that this host does not have."""
    entries = {
        (*locate_entry(managed, program, entry), entry): None
        for program in (None, *managed.programs)
        for entry in (program or managed).rule.requires
    }
    for line, path, entry in entries:
        group, _, name = entry.partition(":")
        known = processes.get(group) if group else names
        if known is None:
            hint = name_hint(group, processes, "groups")
        elif name and name not in known:
            hint = name_hint(name, known, "processes")
        else:
            continue
        problem = f"this host does not have {entry}, and starts wait until some host runs it"
        diagnostics.add_warning(line, path, problem, hint + _ELSEWHERE, entry)


def _check_formula(
    managed: ManagedApplication, names: Sequence[str], diagnostics: Diagnostics
) -> None:
    """Warn about the operands of `operational_status` that match no process."""
    formula = managed.rule.operational_status
    for operand in parse_formula(formula).operands if formula else ():
        if operand not in names and not any(map(compile_pattern(operand).matches_whole, names)):
            diagnostics.add_warning(
                managed.lines["operational_status"],
                join(managed.path, "operational_status"),
                f"no process of this application on this host matches '{operand}', so it is false",
                name_hint(operand, names, "processes") + _ELSEWHERE,
                formula,
            )


def _check_programs(
    managed: ManagedApplication, names: Sequence[str], address_count: int, diagnostics: Diagnostics
) -> None:
    applicable = {name: managed.program_of(name) for name in names}
    for program in managed.programs:
        matching = [name for name in names if program.matches(name)]
        if not matching:
            problem = f"no process of the group {managed.name} on this host matches this rule"
            hint = name_hint(program.text, names, "processes") + _ELSEWHERE
            diagnostics.add_warning(program.line, program.path, problem, hint)
        elif program not in applicable.values():
            problem = (
                "this rule is never used, because every matching process has a more specific rule"
            )
            diagnostics.add_warning(
                program.line, program.path, problem, "Remove the rule, or correct its pattern"
            )
        else:
            governed = [name for name in names if applicable[name] is program]
            _check_indexes(program, governed, address_count, diagnostics)


def _check_indexes(
    program: Program, names: Sequence[str], address_count: int, diagnostics: Diagnostics
) -> None:
    """Warn about processes for which `@` selects no host."""
    if program.rule.addresses != ("@",):
        return
    for name in names:
        if (index := process_index(name)) >= address_count:
            problem = (
                f"{name} selects host number {index}, but the hosts are numbered from 0 to "
                f"{address_count - 1}"
            )
            hint = "Add a host, or use # to begin again with the first host"
            diagnostics.add_warning(
                program.line, join(program.path, "addresses"), problem, hint, "@"
            )


def _check_start_sequences(
    managed: ManagedApplication, names: Sequence[str], diagnostics: Diagnostics
) -> None:
    """Warn if only the application, or only its programs, have a start sequence."""
    applicable = [managed.program_of(name) for name in names]
    sequenced = [each for each in applicable if each is not None and each.rule.start_sequence > 0]
    sequence = managed.rule.start_sequence
    path = join(managed.path, "start_sequence")
    if sequence > 0 and not sequenced:
        problem = "none of its programs has a start_sequence, so none starts automatically"
        hint = "Give its programs a start_sequence above 0, or remove this element"
        diagnostics.add_warning(managed.line, path, problem, hint, str(sequence))
    elif sequence <= 0 and sequenced:
        problem = (
            "its programs have a start_sequence but the application has none, so it starts only "
            "when an operator starts it"
        )
        hint = "To start it automatically, give the application a start_sequence above 0"
        diagnostics.add_warning(managed.line, managed.path, problem, hint)
