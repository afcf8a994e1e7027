"""The simulation rejects every broken core within the seeds that `make test` runs."""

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
        hint: the world and the seed to try first, which only saves time.
    """

    core: type[Core]
    failure: str
    hint: tuple[str, int] = ("mesh", 1)


MUTANTS: Final = {
    "moves-continue-programs": Mutant(
        mutants.with_strategy(Strategy.CONTINUE, Strategy.RESTART_PROCESS), "cause/start"
    ),
    "has-no-restart-limit": Mutant(
        mutants.without("_repair._limiter.is_spent", False), "cause/restart-limit"
    ),
    "stops-a-program-unasked": Mutant(mutants.stopping("office:desk"), "cause/stop"),
    "stops-an-unmanaged-program": Mutant(mutants.stopping("yard:gate"), "cause/outside-rules"),
    "starts-a-second-copy": Mutant(
        mutants.with_outputs(mutants.start_here_too), "one-copy/duplicate"
    ),
    "leaves-conflicts-unresolved": Mutant(
        mutants.without("_repair.conciliate", 1), "one-copy/unresolved"
    ),
    "ignores-stops": Mutant(mutants.without("intents.is_held", False), "stop-holds/started"),
    "saves-no-stop": Mutant(mutants.dropping(mutants.is_saved_intent), "stop-holds/still-running"),
    "skips-hosts-that-missed-a-stop": Mutant(
        mutants.without("_deferred_stops.enforce"), "stop-holds/still-running"
    ),
    "repeats-jobs": Mutant(mutants.RepeatsJobs, "job-once/repeated"),
    "does-not-wait-for-init-jobs": Mutant(
        mutants.with_rules(lambda rule: replace(rule, wait_exit=False)), "order/start"
    ),
    "ignores-required": Mutant(
        mutants.with_rules(lambda rule: replace(rule, required=False)), "order/start"
    ),
    "forgets-the-previous-master": Mutant(mutants.without("_executor.take_over"), "order/start"),
    "ignores-stop-sequences": Mutant(
        mutants.with_rules(lambda rule: replace(rule, stop_sequence=1)), "order/stop"
    ),
    "rolls-everything-at-once": Mutant(
        mutants.with_requests(lambda request: replace(request, at_a_time=99)), "order/rolling"
    ),
    "answers-early": Mutant(mutants.AnswersEarly, "commands/false-success"),
    "always-reports-failure": Mutant(
        mutants.with_outputs(mutants.fail_every_response), "commands/false-failure"
    ),
    "never-responds": Mutant(mutants.dropping(mutants.is_response), "commands/unanswered"),
    "has-no-failover": Mutant(mutants.without("_repair.lost"), "convergence/not-failed-over"),
    "starts-nothing-by-itself": Mutant(
        mutants.without("_deployment.start", True), "convergence/never-started"
    ),
    "adds-no-replicas": Mutant(
        mutants.without("copies.start_lacking"), "convergence/not-failed-over"
    ),
    "does-not-restart-after-a-crash": Mutant(
        mutants.without("_repair._restart"), "convergence/not-restarted"
    ),
    "ignores-stop-application": Mutant(
        mutants.with_strategy(Strategy.STOP_APPLICATION, Strategy.CONTINUE),
        "convergence/strategy-ignored",
    ),
    "responds-twice": Mutant(
        mutants.with_outputs(lambda output: [output] * (1 + mutants.is_response(output))),
        "invariant/every-request-gets-one-response",
    ),
    "never-ends-a-plan": Mutant(mutants.dropping(mutants.is_end_of_plan), "invariant/convergence"),
    "keeps-intents-to-itself": Mutant(mutants.KeepsIntentsToItself, "invariant/convergence"),
    "never-warns": Mutant(
        mutants.NeverWarns, "invariant/a-warning-names-each-program-that-is-down"
    ),
}


@cache
def passes_without_mutation(world: str, seed: int) -> bool:
    return not run_seed(world, seed).failures


def first_rejection(mutant: Mutant) -> tuple[str, int] | None:
    """Return a world and a seed that passes with the real core and fails with the mutant."""
    candidates = [(world, seed) for seed in TEST_SEEDS for world in TOPOLOGIES]
    for world, seed in sorted(candidates, key=lambda candidate: candidate != mutant.hint):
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
