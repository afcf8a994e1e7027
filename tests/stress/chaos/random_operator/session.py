"""Runs the random operator: `python -m tests.stress.chaos --actions 600 --seed 1`.

Each seed is a *session* on a new cluster. It consists of *rounds* of one action, or of two at once.
Most rounds are followed by an inspection. After the others, the operator hurries on, so that the
next action meets a pause, a half-loaded release or a failover.
"""

from __future__ import annotations

import itertools
import random
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final, NamedTuple

from tests.stress.chaos.random_operator.actions import (
    COMMANDS,
    LOADS,
    OTHERS,
    Action,
    Operator,
)
from tests.stress.chaos.random_operator.cluster import HOSTS, ShopCluster, shop_cluster
from tests.stress.chaos.random_operator.expectations import Expectations
from tests.stress.chaos.random_operator.inspection import Inspector
from tests.stress.chaos.random_operator.releases import first_release
from tests.support.live.cluster import pause
from tests.support.tree import ROOT

LOGS: Final = ROOT / "build" / "operator"
SESSION_ACTIONS: Final = 30

#: The probabilities that a round begins with an edit, and that the edit is then loaded.
EDIT_SHARE: Final = 0.4
LOAD_SHARE: Final = 0.9
#: The probability of a second action, which begins at most `OVERLAP_S` after the first.
SECOND_SHARE: Final = 0.3
OVERLAP_S: Final = 4.0
#: The probability that an inspected drain is followed by an undrain. Only then can the effect of
#: the undrain be checked, and by chance that would happen about once in 600 actions.
UNDRAIN_SHARE: Final = 0.6
#: The probabilities of an inspection after a round, and of a power cut after an inspection.
INSPECTION_SHARE: Final = 0.65
POWER_CUT_SHARE: Final = 0.12


class Round(NamedTuple):
    """An optional edit, one or two actions, and the checks that follow them."""

    has_edit: bool
    actions: Sequence[Action]
    is_inspected: bool = True
    has_power_cut: bool = False

    @property
    def size(self) -> int:
        """The number of actions, including the edit."""
        return len(self.actions) + int(self.has_edit)


def planned_rounds(seed: int, count: int) -> Iterator[Round]:
    """Yield the rounds of a seed, until they have `count` actions."""
    rng = random.Random(seed)

    def choose(weights: Mapping[Action, int]) -> Action:
        return rng.choices(list(weights), list(weights.values()))[0]

    while count > 0:
        has_edit = rng.random() < EDIT_SHARE
        is_load = has_edit and rng.random() < LOAD_SHARE
        actions = [choose(LOADS if is_load else COMMANDS | OTHERS)]
        if rng.random() < SECOND_SHARE:
            actions.append(choose(COMMANDS | OTHERS | dict.fromkeys(LOADS, 1)))

        is_inspected = rng.random() < INSPECTION_SHARE
        has_power_cut = is_inspected and rng.random() < POWER_CUT_SHARE
        planned = Round(has_edit, actions, is_inspected, has_power_cut)
        count -= planned.size
        yield planned

        has_drained = is_inspected and Operator.drain in actions
        if has_drained and count > 0 and rng.random() < UNDRAIN_SHARE:
            count -= 1
            yield Round(has_edit=False, actions=[Operator.undrain])


class Session:
    """The work of one operator on one cluster.

    Attributes:
        action_count: how many actions have begun.
    """

    def __init__(self, cluster: ShopCluster, seed: int) -> None:
        self.action_count = 0
        self._cluster = cluster
        self._rng = random.Random(f"{seed}/details")
        self._expected = Expectations(first_release(), time.time())
        self._inspector = Inspector(cluster, self._expected)

    def run(self, rounds: Sequence[Round]) -> str:
        """Deploy the shop and play the rounds. Return the first failure, or ''."""
        # A host dies with the thread that has booted it, so one thread serves all rounds.
        with ThreadPoolExecutor(1) as colleague:
            try:
                self._deploy()
                for each in rounds:
                    self._play(each, colleague)
                self._inspector.inspect()
                self._inspector.check_schedules(since_s=time.time())
                self._inspector.check_end_of_alerts()
            except (AssertionError, OSError, subprocess.SubprocessError) as error:
                failure = str(error) or repr(error)
                self._cluster.comment(f"FAILED: {failure.splitlines()[0]}")
                self._cluster.save_logs()
                return failure
        return ""

    def _deploy(self) -> None:
        for host in HOSTS:
            self._cluster.install(host, self._expected.correct)
        self._operator().cluster_update()
        self._operator().backup()
        self._inspector.inspect()

    def _play(self, planned: Round, colleague: ThreadPoolExecutor) -> None:
        self._inspector.check_history()
        self.action_count += planned.size
        self._cluster.comment("--- " + " during ".join(a.__name__ for a in planned.actions[::-1]))
        if planned.has_edit:
            self._operator().edit()

        if len(planned.actions) == 1:
            planned.actions[0](self._operator())
        else:
            first, second = planned.actions
            running = colleague.submit(first, self._operator(concurrent=second))
            pause(self._rng.uniform(0, OVERLAP_S))
            second(self._operator(concurrent=first))
            running.result()

        self._expected.is_calm = False
        for host in HOSTS:
            self._cluster.wait_for_agent(host)
        if planned.is_inspected:
            self._inspector.inspect()

        # Always try a failover if the check passes although a host has just missed an update.
        has_missed = planned.is_inspected and planned.has_edit and self._expected.superseded
        if planned.has_power_cut or has_missed:
            self._inspector.cut_power()

    def _operator(self, concurrent: Action | None = None) -> Operator:
        # With its own generator, the result of one action does not change the choices of the next.
        rng = random.Random(self._rng.getrandbits(64))
        return Operator(self._cluster, self._expected, rng, concurrent)


def run_sessions(first_seed: int, action_count: int) -> int:
    """Run sessions until enough actions are done, and return the number that have failed."""
    failures = 0
    done = 0
    for seed in itertools.count(first_seed):
        rounds = list(planned_rounds(seed, min(SESSION_ACTIONS, action_count - done)))
        count, has_failed = _run_session(seed, rounds)
        done += count
        failures += int(has_failed)
        if done >= action_count or not count:
            break

    print(f"{done} actions with the seeds {first_seed} to {seed}; {failures} of the seeds failed")
    return failures


def _run_session(seed: int, rounds: Sequence[Round]) -> tuple[int, bool]:
    """Print the result of one seed, and return its number of actions and whether it has failed."""
    directory = LOGS / str(seed)
    shutil.rmtree(directory, ignore_errors=True)
    with shop_cluster(directory) as cluster:
        session = Session(cluster, seed)
        failure = session.run(rounds)

    count = session.action_count
    if not failure:
        print(f"seed {seed}: {count} actions passed", flush=True)
        return count, False

    print(f"seed {seed}: FAILED after {count} actions: {failure}")
    print("\n".join(f"  {step}" for step in cluster.steps))
    print(f"  The releases, the output of the commands and the logs are in {directory}.")
    print(f"  To repeat it: make chaos-operator SEED={seed} ACTIONS={count}", flush=True)
    return count, True
