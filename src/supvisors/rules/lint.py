"""Warns about rules that do not match the programs configured on one host, or on any."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from supvisors.config import ConfigProblem
from supvisors.domain.formula import parse_formula
from supvisors.domain.model import NO_INDEX
from supvisors.domain.patterns import compile_pattern
from supvisors.domain.rules import is_label
from supvisors.rules.cluster_rules import ClusterRules, ManagedApplication
from supvisors.rules.diagnostics import Diagnostics, in_file_order, join, name_hint

_ELSEWHERE: Final = ". Ignore this if it exists only on other hosts"


def lint_rules(
    rules: ClusterRules,
    processes: Mapping[str, Sequence[str]],
    indexes: Mapping[str, int],
    hosts: Sequence[str] | None,
) -> tuple[ConfigProblem, ...]:
    """Compare the rules with a host's processes, and return warnings sorted by line.

    Args:
        processes: the process names of each group.
        indexes: the index of each process for `#` and `@`, by namespec.
        hosts: the names of all hosts, or None if they are unknown.
    """
    diagnostics = Diagnostics(rules.file)
    unmanaged = [group for group in processes if rules.application_of(group) is None]
    for managed in rules.declared:
        names = _process_names(rules, managed, processes)
        if names is None:
            problem = "this host's Supervisor configuration has no group or program with this name"
            if managed.is_pattern:
                problem = "no group on this host matches this rule and has no more specific one"
            hint = "Correct or remove the rule"
            if unmanaged:
                hint = name_hint(managed.name, unmanaged, "groups without a rule")
            diagnostics.add_warning(managed.line, managed.path, problem, hint + _ELSEWHERE)
            continue
        _check_programs(managed, names, diagnostics)
        if not managed.rule.failover:
            _check_start_sequences(managed, names, diagnostics)
        _check_formula(managed, names, diagnostics)
    _check_indexes(rules, indexes, hosts, diagnostics)
    return in_file_order(diagnostics.warnings)


def unmatched_programs(
    rules: ClusterRules, processes: Mapping[str, Sequence[str]]
) -> tuple[ConfigProblem, ...]:
    """Return a warning for each program rule of an existing application that has no effect.

    Args:
        processes: the process names of each group, on all hosts.
    """
    diagnostics = Diagnostics(rules.file)
    for managed in rules.declared:
        names = _process_names(rules, managed, processes)
        if names is None:
            continue
        for program in managed.programs:
            if not any(map(program.matches, names)):
                problem = f"no process of the group {managed.name} on any host matches this rule"
                hint = f"{_program_hint(program.text, names)}. Ignore this if the program is new"
                diagnostics.add_warning(program.line, program.path, problem, hint)
    return in_file_order(diagnostics.warnings)


def _process_names(
    rules: ClusterRules, managed: ManagedApplication, processes: Mapping[str, Sequence[str]]
) -> list[str] | None:
    """Return the distinct process names of an application, or None if it matches no group."""
    groups = [group for group in processes if rules.application_of(group) is managed]
    names = dict.fromkeys(name for group in groups for name in processes[group])
    return list(names) if groups else None


def _program_hint(text: str, names: Sequence[str]) -> str:
    if any(name.rstrip("0123456789_-") == text for name in names):
        return f'To match all its processes, use pattern="^{text}" instead of name'
    return name_hint(text, names, "processes")


def _check_formula(
    managed: ManagedApplication, names: Sequence[str], diagnostics: Diagnostics
) -> None:
    """Warn about the operands of `operational_status` that match no process."""
    formula = managed.rule.operational_status
    if not formula:
        return
    for operand in parse_formula(formula).operands:
        if operand not in names and not any(map(compile_pattern(operand).matches_whole, names)):
            diagnostics.add_warning(
                managed.lines["operational_status"],
                join(managed.path, "operational_status"),
                f"no process of this application on this host matches '{operand}', so it is false",
                name_hint(operand, names, "processes") + _ELSEWHERE,
                formula,
            )


def _check_programs(
    managed: ManagedApplication, names: Sequence[str], diagnostics: Diagnostics
) -> None:
    applicable = {name: managed.program_of(name) for name in names}
    apart = [each.rule.apart for each in applicable.values() if each and each.rule.apart]
    for program in managed.programs:
        matching = [name for name in names if program.matches(name)]
        if not matching:
            problem = f"no process of the group {managed.name} on this host matches this rule"
            hint = _program_hint(program.text, names)
            diagnostics.add_warning(program.line, program.path, problem, hint + _ELSEWHERE)
        elif program not in applicable.values():
            problem = (
                "this rule is never used, because every matching process on this host has a more "
                "specific rule"
            )
            hint = (
                "Remove the rule, or correct its pattern. Ignore this if it applies to processes "
                "on other hosts"
            )
            diagnostics.add_warning(program.line, program.path, problem, hint)
        elif apart.count(program.rule.apart) == 1:
            problem = "no other process of the application has this value, so it has no effect"
            hint = "Give its partner the same value" + _ELSEWHERE
            path = join(program.path, "apart")
            diagnostics.add_warning(program.lines["apart"], path, problem, hint, program.rule.apart)


def _check_indexes(
    rules: ClusterRules,
    indexes: Mapping[str, int],
    hosts: Sequence[str] | None,
    diagnostics: Diagnostics,
) -> None:
    """Warn about the applications and processes for which `#` or `@` selects no host."""
    reported = set()
    for namespec, own_index in indexes.items():
        group, _, name = namespec.partition(":")
        managed = rules.application_of(group)
        rule = rules.process(group, name)
        if managed is None or not rule.is_by_index:
            continue
        is_colocated = rule.address_index is not None
        subject = group if is_colocated else namespec
        index = own_index if rule.address_index is None else rule.address_index
        # Only the running cluster knows which hosts have a label.
        is_known = hosts is not None and not any(map(is_label, rule.addresses))
        if index == NO_INDEX:
            problem = f"{group} gets no host, because its name does not end in _N or -N with N >= 1"
            hint = f"Rename the group, or remove {rule.addresses[0]}"
        elif is_known and not rule.allowed_hosts(own_index, hosts or (), {}):
            problem = (
                f"{subject} gets no host, because its index {index} is past the end of the list"
            )
            hint = "Add a host, or use # to begin again with the first host"
        else:
            continue
        if subject not in reported:
            reported.add(subject)
            element = managed if is_colocated else managed.program_of(name) or managed
            path = join(element.path, "addresses")
            diagnostics.add_warning(element.line, path, problem, hint, ", ".join(rule.addresses))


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
