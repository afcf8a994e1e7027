"""The simulation rejects every broken core, with a seed that the real core passes."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cache
from typing import Final

import pytest

from supvisors.core import Core
from supvisors.model import RunningFailureStrategy as Strategy
from tests.checker.report import Property
from tests.sim import mutants
from tests.sim.baseline import TEST_SEEDS
from tests.sim.runs import run_seed

TOPOLOGIES: Final = ("mesh", "star", "nats")


@dataclass(frozen=True)
class Mutant:
    """A broken core.

    Attributes:
        failure: the `property/kind` that it must violate.
        seed: a world and a seed that reject it. If a change of timing spoils that seed, the test
            tries the `TEST_SEEDS` of every topology.
    """

    core: type[Core]
    failure: str
    seed: tuple[str, int]


MUTANTS: Final = {
    "moves-continue-programs": Mutant(
        mutants.with_strategy(Strategy.CONTINUE, Strategy.RESTART_PROCESS),
        "cause/start",
        ("mesh", 58),
    ),
    "has-no-restart-limit": Mutant(
        mutants.without("_repair._limiter.is_spent", False), "cause/restart-limit", ("mesh", 52)
    ),
    "stops-a-program-unasked": Mutant(mutants.stopping("office:desk"), "cause/stop", ("mesh", 2)),
    "stops-an-unmanaged-program": Mutant(
        mutants.stopping("yard:gate"), "cause/outside-rules", ("mesh", 2)
    ),
    "starts-a-second-copy": Mutant(
        mutants.with_outputs(mutants.start_here_too), "one-copy/duplicate", ("mesh", 5)
    ),
    "leaves-conflicts-unresolved": Mutant(
        mutants.without("_repair.conciliate", 1), "one-copy/unresolved", ("mesh", 1)
    ),
    "ignores-stops": Mutant(
        mutants.without("intents.is_held", False), "stop-holds/started", ("nats", 8)
    ),
    "saves-no-stop": Mutant(
        mutants.dropping(mutants.is_saved_intent), "stop-holds/still-running", ("mesh", 247)
    ),
    "skips-hosts-that-missed-a-stop": Mutant(
        mutants.without("_deferred_stops.enforce"), "stop-holds/still-running", ("mesh", 11)
    ),
    "repeats-jobs": Mutant(mutants.RepeatsJobs, "job-once/repeated", ("mesh", 2)),
    "does-not-wait-for-init-jobs": Mutant(
        mutants.with_rules(lambda rule: replace(rule, wait_exit=False)), "order/start", ("mesh", 2)
    ),
    "ignores-required": Mutant(
        mutants.with_rules(lambda rule: replace(rule, required=False)), "order/start", ("nats", 220)
    ),
    "forgets-the-previous-master": Mutant(
        mutants.without("_executor.take_over"), "order/start", ("mesh", 46)
    ),
    "ignores-stop-sequences": Mutant(
        mutants.with_rules(lambda rule: replace(rule, stop_sequence=1)), "order/stop", ("nats", 6)
    ),
    "rolls-everything-at-once": Mutant(
        mutants.with_requests(lambda request: replace(request, at_a_time=99)),
        "order/rolling",
        ("mesh", 7),
    ),
    "answers-early": Mutant(mutants.AnswersEarly, "commands/false-success", ("mesh", 2)),
    "always-reports-failure": Mutant(
        mutants.with_outputs(mutants.fail_every_response), "commands/false-failure", ("mesh", 7)
    ),
    "never-responds": Mutant(
        mutants.dropping(mutants.is_response), "commands/unanswered", ("mesh", 2)
    ),
    "has-no-failover": Mutant(
        mutants.without("_repair.lost"), "convergence/not-failed-over", ("mesh", 10)
    ),
    "starts-nothing-by-itself": Mutant(
        mutants.without("_deployment.start", True), "convergence/never-started", ("mesh", 2)
    ),
    "adds-no-replicas": Mutant(
        mutants.without("copies.start_lacking"), "convergence/not-failed-over", ("nats", 110)
    ),
    "does-not-restart-after-a-crash": Mutant(
        mutants.without("_repair._restart"), "convergence/not-restarted", ("mesh", 8)
    ),
    "ignores-stop-application": Mutant(
        mutants.with_strategy(Strategy.STOP_APPLICATION, Strategy.CONTINUE),
        "convergence/strategy-ignored",
        ("mesh", 231),
    ),
    "responds-twice": Mutant(
        mutants.with_outputs(lambda output: [output] * (1 + mutants.is_response(output))),
        "invariant/every-request-gets-one-response",
        ("mesh", 2),
    ),
    "never-ends-a-plan": Mutant(
        mutants.dropping(mutants.is_end_of_plan), "invariant/convergence", ("mesh", 5)
    ),
    "keeps-intents-to-itself": Mutant(
        mutants.KeepsIntentsToItself, "invariant/convergence", ("mesh", 5)
    ),
    "never-warns": Mutant(
        mutants.NeverWarns, "invariant/a-warning-names-each-program-that-is-down", ("mesh", 2)
    ),
}


@cache
def passes_without_mutation(world: str, seed: int) -> bool:
    return not run_seed(world, seed).failures


def first_rejection(mutant: Mutant) -> tuple[str, int] | None:
    """Return a world and a seed that passes with the real core and fails with the mutant."""
    candidates = [(world, seed) for seed in TEST_SEEDS for world in TOPOLOGIES]
    for world, seed in [mutant.seed, *candidates]:
        is_rejected = mutant.failure in run_seed(world, seed, mutant.core).failures
        if is_rejected and passes_without_mutation(world, seed):
            return world, seed
    return None


@pytest.mark.slow
@pytest.mark.parametrize("name", MUTANTS)
def test_mutant_fails_a_seed_that_the_real_core_passes(name: str) -> None:
    assert first_rejection(MUTANTS[name]) is not None


def test_every_property_has_a_mutant() -> None:
    assert {mutant.failure.partition("/")[0] for mutant in MUTANTS.values()} >= set(Property)
