"""How the programs that an operator has selected depend on each other, and others on them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping
from functools import partial
from graphlib import CycleError, TopologicalSorter
from itertools import groupby

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, CommandRejectedError, Computation
from supvisors.api.results import DependenciesBody
from supvisors.core.reconciler.requires import entries_of
from supvisors.core.rulebook import rule_of
from supvisors.domain.model import application_of


def get_dependencies(context: CommandContext, names: str) -> Computation[DependenciesBody]:
    """Return the order in which some names can be started, and the programs that require them."""

    def work() -> DependenciesBody:
        members = {name: _members(context, name) for name in filter(None, names.split(","))}
        selected = {each for found in members.values() for each in found}
        return DependenciesBody(
            steps=_steps(context, members), required_by=running_dependents(context, selected)
        )

    return Computation(work)


def running_dependents(context: CommandContext, required: Collection[str]) -> list[str]:
    """Return the other running processes that require any of some processes."""
    entries = {*required, *map(application_of, required)}
    running = (lookup.name_of(each) for each in context.view.processes if each.addresses)
    return [
        name
        for name in running
        if name not in required
        and not entries.isdisjoint(entries_of(name, rule_of(context.rules, name)))
    ]


def _members(context: CommandContext, name: str) -> list[str]:
    if context.infos(name):  # a search of the whole view would be slow for thousands of names
        return [name]
    try:
        return lookup.namespecs(context.view, name)
    except CommandRejectedError:
        return []  # the command itself reports the unknown name


def _steps(context: CommandContext, members: Mapping[str, list[str]]) -> list[list[str]]:
    """Order some names by `requires`, and then by their start sequences."""
    names_by_entry = defaultdict[str, set[str]](set)
    for name, processes in members.items():
        for entry in (*processes, *map(application_of, processes)):
            names_by_entry[entry].add(name)

    sorter = TopologicalSorter[str]()
    for name, processes in members.items():
        entries = {
            entry for each in processes for entry in entries_of(each, rule_of(context.rules, each))
        }
        sorter.add(name, *{other for entry in entries for other in names_by_entry[entry]} - {name})
    try:
        sorter.prepare()
    except CycleError:  # two applications may each require a program of the other
        return [list(members)]

    steps = []
    position = {name: index for index, name in enumerate(members)}
    sequence = partial(_sequence, context, members)
    while ready := sorted(sorter.get_ready(), key=lambda name: (sequence(name), position[name])):
        steps += [list(step) for _, step in groupby(ready, sequence)]
        sorter.done(*ready)
    return steps


def _sequence(
    context: CommandContext, members: Mapping[str, list[str]], name: str
) -> tuple[int, int]:
    application = context.rules.application(application_of(name))
    own = (rule_of(context.rules, each).start_sequence for each in members[name])
    return application.start_sequence, min(own, default=0)
