"""Checks that the configuration is safe for rules that use `<self_fence>`.

With `<self_fence>`, a host that is cut off from the cluster stops the program after a timeout, so
that the program never runs twice.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from supvisors.config import ConfigProblem, Settings
from supvisors.model import Topology
from supvisors.rules import ClusterRules
from supvisors.rules.diagnostics import Diagnostics, join

#: From the detection of a master's failure to the first renewal by its successor.
ELECTION_TICKS: Final = 3
#: How long the lease of a failed master blocks its successor in NATS mode.
MASTER_LEASE_S: Final = 10


def self_fence_min_s(settings: Settings) -> int:
    """Return the shortest safe `self_fence` timeout: the seconds that two master failovers take."""
    detection_s = settings.tick_period_s * settings.inactivity_ticks
    if settings.topology is Topology.NATS:
        detection_s = max(detection_s, MASTER_LEASE_S)
    return 2 * (detection_s + ELECTION_TICKS * settings.tick_period_s)


def self_fence_errors(rules: ClusterRules, settings: Settings) -> tuple[ConfigProblem, ...]:
    """Return an error for each too short `self_fence`, and one if the quorum allows two masters."""
    found = Diagnostics(rules.file)
    elements = list(_elements(rules))
    min_s = self_fence_min_s(settings)
    for line, path, seconds in elements:
        if seconds < min_s:
            problem = (
                f"the time is shorter than two changes of master, which take {min_s} s with these "
                "options, so an election could stop the program"
            )
            fix = f"Use at least {min_s}, or lower tick_period or inactivity_ticks"
            found.add_error(line, path, problem, fix, str(seconds))
    count = len(settings.directors or settings.addresses)
    # A star always needs a majority, and in NATS mode the servers provide it.
    if elements and settings.topology is Topology.MESH and 2 * settings.quorum <= count:
        line, path, seconds = elements[0]
        problem = (
            f"the quorum is {settings.quorum} of {count} directors, so both sides of a network "
            "partition can have a master"
        )
        fix = f"Set quorum = {count // 2 + 1} in [supvisors], preferably with 3 or more directors"
        found.add_error(line, path, problem, fix, str(seconds))
    return tuple(found.problems)


def _elements(rules: ClusterRules) -> Iterator[tuple[int, str, int]]:
    """Yield the line number, XML path and timeout of each `self_fence` that is not inherited."""
    for application in rules.applications.values():
        inherited = application.rule.self_fence
        if inherited:
            yield application.line, join(application.path, "self_fence"), inherited
        for program in application.programs:
            if program.rule.self_fence not in (0, inherited):
                yield program.line, join(program.path, "self_fence"), program.rule.self_fence
