"""Runs seeds, and summarises their results by property."""

from __future__ import annotations

import gc
import os
import traceback
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from supvisors.core import Core
from tests.support.checker.history import NEVER, History
from tests.support.checker.report import Exemption, Property
from tests.support.sim.generator import random_world
from tests.support.sim.invariant import InvariantError
from tests.support.sim.trace import Trace
from tests.support.sim.world import World

#: Stands in the place of a property for the checks of membership, epochs and events.
INVARIANT: Final = "invariant"
#: One seed in this many, of either kind, is run twice. Both runs must produce the same trace.
REPEAT_EVERY: Final = 49


@dataclass
class Outcome:
    """The result of one run.

    Attributes:
        failures: by `property/kind`, a description of the first violation of that kind.
        exemptions: how often the checker used each.
    """

    failures: dict[str, str] = field(default_factory=dict)
    exemptions: Counter[Exemption] = field(default_factory=Counter)

    @property
    def properties(self) -> set[str]:
        """The properties that were violated."""
        return {name.partition("/")[0] for name in self.failures}

    def __str__(self) -> str:
        return "\n".join(self.failures.values()) or "no violation"


def run_world(world: World) -> Outcome:
    """Run a simulation to its end, or to the first violated invariant."""
    outcome = Outcome()
    try:
        world.run()
    except InvariantError as error:
        name = f"{INVARIANT}/{error.rule.replace(' ', '-')}"
        outcome.failures[name] = f"{INVARIANT} at {world.scheduler.now_s:.2f} s: {error}"
        if world.is_healed:
            with suppress(InvariantError):
                world.settle()
    except Exception:  # noqa: BLE001 - a crash of a core fails its seed, and not the other seeds
        outcome.failures[f"{INVARIANT}/exception"] = traceback.format_exc(limit=-4)
    for report in world.reports:
        for violation in report.violations:
            outcome.failures.setdefault(f"{violation.property}/{violation.kind}", str(violation))
        outcome.exemptions |= report.exemptions  # a later report counts the earlier events again
    return outcome


def run_seed(world: str, seed: int, make_core: type[Core] = Core) -> Outcome:
    """Run one seed of a world."""
    if (seed + 1) % REPEAT_EVERY:
        return run_world(random_world(world, seed, make_core=make_core))
    traces = Trace(), Trace()
    outcome, _ = (
        run_world(random_world(world, seed, make_core=make_core, trace=each)) for each in traces
    )
    if traces[0].lines != traces[1].lines:
        outcome.failures[f"{INVARIANT}/deterministic"] = "two runs of the seed differ"
    return outcome


def run_seeds(world: str, seeds: Sequence[int], jobs: int | None = None) -> dict[int, Outcome]:
    """Run seeds in parallel, by default on all processors."""
    with ProcessPoolExecutor(jobs or os.cpu_count(), initializer=_collect_garbage_rarely) as pool:
        return dict(zip(seeds, pool.map(partial(run_seed, world), seeds), strict=True))


def _collect_garbage_rarely() -> None:
    """A simulation makes millions of short-lived objects, and hardly any reference cycles."""
    gc.freeze()
    gc.set_threshold(50_000)


def failure_reports(outcomes: dict[str, dict[int, Outcome]]) -> Iterator[str]:
    """Yield for each failed seed the command that replays it, and its violations."""
    for world, results in outcomes.items():
        for seed, outcome in results.items():
            if outcome.failures:
                yield f'failure in make sim SEED={seed} ARGS="--world {world}"\n{outcome}'


def summary(outcomes: dict[str, dict[int, Outcome]]) -> Iterator[str]:
    """Yield a table of failed seeds by property and by world, and one of the exemptions used."""

    def row(title: str, count: Callable[[Collection[Outcome]], object]) -> str:
        return f"{title:<28}" + "".join(
            f"{count(each.values())!s:>12}" for each in outcomes.values()
        )

    def failed(name: str | None, results: Collection[Outcome]) -> str:
        count = sum(name in each.properties if name else bool(each.failures) for each in results)
        return f"{count} ({count / len(results):.0%})"

    def used(exemption: Exemption, results: Collection[Outcome]) -> int:
        return sum(each.exemptions[exemption] for each in results)

    yield f"{'':<28}" + "".join(f"{world:>12}" for world in outcomes)
    yield row("Seeds", len)
    yield row("Failed seeds", partial(failed, None))
    for name in (*Property, INVARIANT):
        yield row(f"  {name}", partial(failed, name))
    yield "Exemptions used"
    for exemption in Exemption:
        yield row(f"  {exemption}", partial(used, exemption))


def describe(history: History) -> Iterator[str]:
    """Yield the rules and the events of a history in chronological order."""
    configuration = history.configuration
    voters = " ".join(configuration.voters)
    yield f"voters {voters}, quorum {configuration.quorum}, {configuration.conciliation}"
    if configuration.labels:
        yield f"labels {configuration.labels}, indexes {configuration.indexes}"
    if configuration.nodes:
        yield f"nodes {configuration.nodes}"
    for name, application in configuration.applications.items():
        strategy = application.starting_strategy or configuration.starting
        wait = "never" if application.move_after is None else application.move_after
        yield (
            f"{name}: sequence {application.start_sequence} {application.distribution} {strategy}, "
            f"move_after {wait}"
        )
    for name, rule in configuration.programs.items():
        flags = (
            "required " * rule.required
            + "wait_exit " * rule.wait_exit
            + "one-shot " * configuration.section(name).is_one_shot
            + "each " * (not rule.single)
            + f"apart {rule.apart} " * bool(rule.apart)
            + "readiness " * bool(rule.readiness)
            + "liveness " * bool(rule.liveness)
            + f"restart_limit {rule.restart_limit} " * (rule.restart_limit is not None)
            + "".join(f"requires {entry} " for entry in rule.requires)
        )
        yield (
            f"{name}: sequences {rule.start_sequence}/{rule.stop_rank}, {flags}"
            f"{rule.starting_failure_strategy}, {rule.running_failure_strategy}, "
            f"loading {rule.expected_loading}, on {' '.join(rule.addresses)}"
        )
    for at_s, text in sorted(_events(history), key=lambda event: event[0]):
        if at_s < NEVER:
            yield f"{at_s:7.2f} {text}"


def _events(history: History) -> Iterator[tuple[float, str]]:
    for fault in history.faults:
        yield fault.start_s, f"FAULT {fault.kind.name} {' '.join(fault.hosts)} to {fault.end_s:.2f}"
    for pause in history.pauses:
        yield pause.confirmed_s, f"PAUSE of {pause.application} confirmed at {pause.host}"
        yield pause.resuming_s, f"RESUME {pause.application} to {pause.period.end_s:.2f}"
    yield from _program_events(history)
    for at_s, offset_s in history.clock_offsets:
        yield at_s, f"CLOCK offset {offset_s:.1f} s"
    for at_s, names in history.director_changes:
        yield at_s, f"DIRECTORS {' '.join(names)}"
    for loss in history.losses:
        yield loss.at_s, f"LOST {loss.host}"
    for command in history.commands:
        yield (
            command.issued_s,
            f"COMMAND {command}{' waits' * command.waits} to {command.answered_s:.2f}",
        )
    for each in history.installations:
        if each.ending is not None:
            yield each.end_s, f"{each.program} removed from {each.host}: {each.ending.name}"
    yield from _run_events(history)


def _program_events(history: History) -> Iterator[tuple[float, str]]:
    for broken in history.breakdowns:
        hosts = " ".join(broken.hosts)
        yield broken.start_s, f"BREAKDOWN {broken.program} on {hosts} to {broken.end_s:.2f}"
    for load in history.loads:
        by = " by a deployment" * load.is_by_deployment
        yield load.at_s, f"RELEASE {load.release} loaded on {load.host}{by}"
        yield load.confirmed_s, f"RELEASE {load.release} confirmed on {load.host}"
    for deployment in history.deployments:
        yield deployment.began_s, f"BEGUN {deployment} on {' '.join(deployment.hosts)}"
        yield deployment.ended_s, f"ENDED {deployment}"
    for change in history.rules_changes:
        for name, rule in change.programs.items():
            yield change.at_s, f"RULES {name} {rule.running_failure_strategy}"


def _run_events(history: History) -> Iterator[tuple[float, str]]:
    for run in history.runs:
        name = f"{run.program} on {run.host}"
        ending = run.ending.name if run.ending else ""
        yield run.start_s, f"{name} started by {run.origin.name}"
        yield run.running_s, f"{name} running"
        yield run.late_s, f"{name} late"
        yield run.passed_s, f"{name} ready"
        for lapse in run.lapses:
            yield lapse.start_s, f"{name} not ready until {lapse.end_s:.2f}"
        for restart in run.health_restarts:
            yield restart.start_s, f"{name} health restart, spawned at {restart.end_s:.2f}"
        yield run.stopping_s, f"{name} stopping: {ending}"
        yield run.end_s, f"{name} ended: {ending}"
