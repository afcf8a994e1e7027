"""Finds the `requires` entries that could never be met, because of a cycle or the start order."""

from __future__ import annotations

import graphlib
import itertools
from collections.abc import Iterator
from dataclasses import dataclass, field

from supvisors.domain.rules import ProcessRule, StartingFailureStrategy
from supvisors.rules.cluster_rules import ClusterRules, ManagedApplication, Program
from supvisors.rules.diagnostics import Diagnostics, join


@dataclass(frozen=True, slots=True)
class _Node:
    """One `<program>` rule, or with `program` None the other processes of an application."""

    path: str
    application: ManagedApplication = field(compare=False)
    program: Program | None = field(compare=False)

    @property
    def rule(self) -> ProcessRule:
        return self.program.rule if self.program else self.application.default_process_rule


def _node(application: ManagedApplication, program: Program | None) -> _Node:
    return _Node((program or application).path, application, program)


def locate_entry(
    application: ManagedApplication, program: Program | None, entry: str
) -> tuple[int, str]:
    """Return the line and the path of the `<requires>` element that has an entry."""
    owner = application if program is None or entry in application.rule.requires else program
    return owner.lines["requires"], join(owner.path, "requires")


def check_dependencies(rules: ClusterRules, diagnostics: Diagnostics) -> None:
    """Report cycles, and entries that start later than the processes that wait for them."""
    # For each rule, the rules that it waits for, and the entry that is the reason.
    graph: dict[_Node, dict[_Node, str]] = {}
    late: dict[tuple[int, str, str], tuple[str, _Node]] = {}
    for application in rules.declared:
        for node in (_node(application, each) for each in (None, *application.programs)):
            for entry in node.rule.requires:
                for target in _targets(rules, application, entry):
                    graph.setdefault(node, {}).setdefault(target, entry)
                    if problem := _why_late(node, target, entry):
                        line, path = locate_entry(application, node.program, entry)
                        late.setdefault((line, path, entry), (problem, target))
    for (line, path, entry), (problem, target) in late.items():
        hint = "Give the entry a start_sequence that is not higher, or remove it from <requires>"
        if target.rule.schedule:
            hint = "Remove it from <requires>, or require an init job with <wait_exit> instead"
        diagnostics.add_error(line, path, problem, hint, entry)
    _report_cycles(dict(graph), diagnostics)
    if not late and _find_cycle(graph) is None:
        _report_deadlocks(rules, graph, diagnostics)


def _targets(rules: ClusterRules, own: ManagedApplication, entry: str) -> Iterator[_Node]:
    """Yield the rules of the processes that an entry waits for."""
    group, _, name = entry.partition(":")
    application = rules.application_of(group) if group else own
    if application is None:
        return
    if name:
        yield _node(application, application.program_of(name))
        return
    sequenced = [each for each in application.programs if each.rule.start_sequence > 0]
    required = [each for each in sequenced if each.rule.required]
    if not sequenced:
        yield _node(application, None)
    for program in required or sequenced:
        yield _node(application, program)


def _why_late(node: _Node, target: _Node, entry: str) -> str:
    """Return why `target` starts only after `node` has started, or '' if it does not."""
    if target.rule.schedule and node.rule.start_sequence > 0:
        return f"{entry} is a scheduled job, so {node.path} would stay down until that is due"
    if target.application is node.application:
        kind = "program"
        own = node.rule.start_sequence
        other = target.rule.start_sequence
    elif node.program is None or node.rule.start_sequence > 0:
        kind = "application"
        own = node.application.rule.start_sequence
        other = target.application.rule.start_sequence
    else:
        return ""
    if not 0 < own < other:
        return ""
    return (
        f"{entry} starts later than {node.path}, which waits for it: the entry's {kind} has "
        f"start_sequence {other}, and the waiting {kind} has start_sequence {own}"
    )


def _find_cycle(graph: dict[_Node, dict[_Node, str]]) -> list[_Node] | None:
    """Return rules of which each waits for the next, and the last is the first, or None."""
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return list(reversed(error.args[1]))
    return None


def _report_deadlocks(
    rules: ClusterRules, entries: dict[_Node, dict[_Node, str]], diagnostics: Diagnostics
) -> None:
    """Report the cycles that consist of both entries and start sequences.

    Only a program that blocks the later ones counts. Others are passed over while they are blocked.
    """
    graph = {node: dict(targets) for node, targets in entries.items()}
    for application in rules.declared:
        nodes = [_node(application, each) for each in application.programs]
        for earlier, node in itertools.product(filter(_blocks_later_programs, nodes), nodes):
            if 0 < earlier.rule.start_sequence < node.rule.start_sequence and earlier in entries:
                graph.setdefault(node, {}).setdefault(earlier, "")
    while cycle := _find_cycle(graph):
        steps = [(node, graph[node][target], target) for node, target in itertools.pairwise(cycle)]
        waits = (
            f"{node.path} requires {entry}" if entry else f"{node.path} starts after {target.path}"
            for node, entry, target in steps
        )
        first, entry, _ = next(step for step in steps if step[1])
        line, path = locate_entry(first.application, first.program, entry)
        problem = f"these programs wait for each other: {'; '.join(waits)}"
        hint = "Remove one of the entries from <requires>, or change a start_sequence"
        diagnostics.add_error(line, path, problem, hint, entry)
        for node in cycle[1:]:
            del graph[node]


def _blocks_later_programs(node: _Node) -> bool:
    strategy = node.rule.starting_failure_strategy
    return node.rule.required and strategy is not StartingFailureStrategy.CONTINUE


def _report_cycles(graph: dict[_Node, dict[_Node, str]], diagnostics: Diagnostics) -> None:
    while cycle := _find_cycle(graph):
        entries = [graph[node][target] for node, target in itertools.pairwise(cycle)]
        first = cycle[0]
        problem = f"these entries form a cycle: {' -> '.join((entries[-1], *entries))}"
        hint = "Remove one of them from <requires>"
        if len(entries) == 1 and entries[0] in first.application.rule.requires:
            hint = (
                "An application's <requires> also applies to the entry itself, so move it to the "
                "other programs"
            )
        line, path = locate_entry(first.application, first.program, entries[0])
        diagnostics.add_error(line, path, problem, hint, entries[0])
        for node in cycle[1:]:
            del graph[node]
