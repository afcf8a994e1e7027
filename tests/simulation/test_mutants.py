"""The simulation rejects every broken core, in a run that the real core passes."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import msgspec
import pytest

from supvisors.core import Core
from supvisors.core.protocol.records import NO_CAUSE
from supvisors.core.reconciler import moves, placement
from supvisors.core.reconciler.bystanders import Bystanders
from supvisors.core.reconciler.model import Slot
from supvisors.domain.model import Topology
from supvisors.domain.rules import ConciliationStrategy, Distribution, ProcessRule
from supvisors.domain.rules import RunningFailureStrategy as Strategy
from supvisors.supervision.runs import health, tracker
from tests.support.checker.history import Action
from tests.support.checker.report import Property
from tests.support.sim import mutants
from tests.support.sim.deployment_scenarios import DEPLOYMENT_PATCHES
from tests.support.sim.faults import Fault
from tests.support.sim.health import LIVENESS, READINESS
from tests.support.sim.pauses import pause_once
from tests.support.sim.runs import run_world
from tests.support.sim.scenarios import SCENARIOS, Scenario
from tests.support.sim.workload import Program
from tests.support.sim.world import World

pytestmark = pytest.mark.slow

#: A broken core, the `property/kind` that it must violate, and a scenario in which it does.
Mutant = tuple[type[Core], str, Scenario]


def rule(*hosts: str, strategy: Strategy = Strategy.RESTART_PROCESS) -> ProcessRule:
    return ProcessRule(start_sequence=1, addresses=hosts, running_failure_strategy=strategy)


CRASH_OF_DB: Final = Fault(30.0, "crash", ("gamma", "shop:db"))
SLOW_TO_BE_READY: Final = Program(ready_after_s=(7.0, 7.0))
CHECKED: Final = replace(rule("beta", "gamma"), readiness=READINESS)
TWO_CHECKED: Final = Scenario(
    rules={"shop:db": CHECKED, "shop:web": replace(CHECKED, start_sequence=2)},
    programs={"shop:db": SLOW_TO_BE_READY, "shop:web": SLOW_TO_BE_READY},
    commands=((40.0, "alpha", Action.ROLLING_RESTART, "shop:*"),),
)
BLOCKED_FOR_A_WHILE: Final = Scenario(
    rules={"base:db": CHECKED, "shop:web": replace(rule("gamma"), requires=("base",))},
    manual=("base",),
    commands=((30.0, "alpha", Action.START_APPLICATION, "base"),),
)
ALWAYS_HANGS: Final = Scenario(
    rules={"shop:db": replace(rule("gamma", strategy=Strategy.CONTINUE), liveness=LIVENESS)},
    programs={"shop:db": Program(hangs_after_s=(2.0, 2.0), stop_time_s=(8.0, 8.0))},
    commands=((1.0, "alpha", Action.UNDRAIN, "beta"),),
)
IGNORES_READINESS: Final = mutants.with_slots(mutants.ignore_readiness)

ONE_SERVICE: Final = Scenario(rules={"shop:db": rule("gamma", "alpha")})
STOP_OF_DB: Final = replace(ONE_SERVICE, commands=((30.0, "alpha", Action.STOP, "shop:db"),))
RESTART_OF_DB: Final = replace(ONE_SERVICE, commands=((30.0, "alpha", Action.RESTART, "shop:db"),))
INIT_JOB: Final = Scenario(
    rules={
        "shop:load": replace(rule("gamma"), wait_exit=True),
        "shop:db": replace(rule("beta"), start_sequence=2),
    },
    programs={"shop:load": Program(exits=True, runtime_s=(5.0, 5.0))},
)
SENDS_BEFORE_THE_COMMIT: Final = mutants.without("_table.is_committed", True)

#: The mutants whose scenarios are checked as storms, to show that a storm rejects them too.
STORM_MUTANTS: Final[dict[str, Mutant]] = {
    "starts-a-second-copy": (
        mutants.with_outputs(mutants.start_here_too),
        "one-copy/duplicate",
        ONE_SERVICE,
    ),
    "leaves-conflicts-unresolved": (
        mutants.with_policy(conciliation=ConciliationStrategy.USER),
        "one-copy/unresolved",
        SCENARIOS["replaced-copy-is-stopped-after-a-pause"],
    ),
    "ignores-stops": (
        mutants.IgnoresStops,
        "stop-holds/started",
        replace(STOP_OF_DB, waits=False, programs={"shop:db": Program(stop_time_s=(8.0, 8.0))}),
    ),
    "loses-stop-commands": (
        mutants.dropping(mutants.is_stop_command),
        "stop-holds/still-running",
        replace(STOP_OF_DB, waits=False),
    ),
    "sends-before-the-commit": (
        SENDS_BEFORE_THE_COMMIT,
        "invariant/a-command-follows-its-commit",
        ONE_SERVICE,
    ),
    "sends-before-jetstream-has-stored": (
        SENDS_BEFORE_THE_COMMIT,
        "invariant/a-command-follows-its-commit",
        replace(ONE_SERVICE, topology=Topology.NATS),
    ),
    "starts-nothing-by-itself": (
        mutants.with_slots(mutants.ignore_rules_start),
        "convergence/never-started",
        ONE_SERVICE,
    ),
    "adds-no-replicas": (
        mutants.with_slots(mutants.hide_replica_hosts),
        "convergence/never-started",
        Scenario(rules={"office:clock": replace(rule("*"), single=False)}),
    ),
    "ignores-restarts": (
        mutants.with_desired(restart=NO_CAUSE),
        "commands/restart-unfinished",
        replace(RESTART_OF_DB, waits=False),
    ),
    "never-responds": (mutants.dropping(mutants.is_response), "commands/unanswered", STOP_OF_DB),
    "responds-twice": (
        mutants.with_outputs(lambda output: [output] * (1 + mutants.is_response(output))),
        "invariant/every-request-gets-one-response",
        STOP_OF_DB,
    ),
    "never-ends-a-plan": (
        mutants.without("views._plans.forget"),
        "invariant/every-plan-and-command-finishes",
        RESTART_OF_DB,
    ),
    "keeps-stops-from-the-plugin": (
        mutants.with_outputs(mutants.clear_instructions),
        "invariant/convergence",
        STOP_OF_DB,
    ),
    "overlooks-changes-of-hosts": (
        mutants.without("control_loop.mark_host"),
        "invariant/the-incremental-result-equals-a-full-evaluation",
        replace(ONE_SERVICE, commands=((30.0, "alpha", Action.DRAIN, "gamma"),), waits=False),
    ),
    "never-warns": (
        mutants.NeverWarns,
        "invariant/a-warning-names-each-program-that-is-down",
        Scenario(
            rules={"shop:db": rule("gamma", strategy=Strategy.CONTINUE)}, faults=(CRASH_OF_DB,)
        ),
    ),
}

#: The mutants whose scenarios are checked with all properties.
STRICT_MUTANTS: Final[dict[str, Mutant]] = {
    "moves-continue-programs": (
        mutants.with_strategy(Strategy.CONTINUE, Strategy.RESTART_PROCESS),
        "cause/start",
        Scenario(
            rules={"shop:db": rule("gamma", "beta", strategy=Strategy.CONTINUE)},
            faults=(Fault(30.0, "lose power", ("gamma",), 20.0),),
        ),
    ),
    "has-no-back-off": (
        mutants.with_slots(mutants.forget_restart_attempts),
        "cause/back-off",
        Scenario(
            rules={"shop:db": rule("gamma")},
            faults=(Fault(30.0, "crashes soon", ("shop:db", "gamma"), 30.0),),
        ),
    ),
    "stops-a-program-unasked": (
        mutants.stopping("blog:store"),
        "cause/stop",
        Scenario(rules={"blog:store": rule("gamma")}, lasts_s=45.0),
    ),
    "stops-an-unmanaged-program": (
        mutants.stopping("yard:gate"),
        "cause/outside-rules",
        replace(ONE_SERVICE, programs={"yard:gate": Program(autostart=1.0)}, lasts_s=45.0),
    ),
    "repeats-jobs": (mutants.RepeatsJobs, "job-once/repeated", INIT_JOB),
    "does-not-wait-for-init-jobs": (
        mutants.with_rules(lambda rule: replace(rule, wait_exit=False)),
        "order/start",
        INIT_JOB,
    ),
    "answers-early": (mutants.AnswersEarly, "commands/false-success", RESTART_OF_DB),
    "always-reports-failure": (
        mutants.with_outputs(mutants.fail_every_response),
        "commands/false-failure",
        RESTART_OF_DB,
    ),
    "ignores-required": (
        mutants.with_rules(lambda rule: replace(rule, required=False)),
        "order/start",
        Scenario(
            rules={
                "shop:db": replace(rule("gamma"), required=True),
                "shop:web": replace(rule("beta"), start_sequence=2),
            },
            programs={"shop:db": Program(start_failures=1.0)},
            manual=("shop",),
            commands=((30.0, "alpha", Action.START_APPLICATION, "shop"),),
        ),
    ),
    "ignores-stop-sequences": (
        mutants.with_rules(lambda rule: replace(rule, stop_sequence=1)),
        "order/stop",
        Scenario(
            rules={"shop:db": rule("gamma"), "shop:web": replace(rule("beta"), start_sequence=2)},
            programs={"shop:web": Program(stop_time_s=(4.0, 4.0))},
            commands=((30.0, "alpha", Action.STOP_APPLICATION, "shop"),),
        ),
    ),
    "stops-all-applications-at-once": (
        mutants.with_slots(mutants.ignore_application_sequence),
        "order/stop",
        SCENARIOS["stop-all-survives-the-loss-of-the-master"],
    ),
    "starts-all-applications-at-once": (
        mutants.with_slots(mutants.ignore_application_sequence),
        "order/start",
        SCENARIOS["start-all-survives-the-loss-of-the-master"],
    ),
    "rolls-everything-at-once": (
        mutants.with_requests(lambda command: msgspec.structs.replace(command, at_a_time=99)),
        "order/rolling",
        Scenario(
            rules={f"shop:web_{number}": rule("gamma") for number in range(4)},
            commands=((30.0, "alpha", Action.ROLLING_RESTART, "shop:*"),),
        ),
    ),
    "ignores-distribution": (
        mutants.with_rules(
            application=lambda rule: replace(rule, distribution=Distribution.ALL_INSTANCES)
        ),
        "placement/split",
        Scenario(
            rules={
                "shop:db": replace(rule("beta", "gamma"), expected_loading=60),
                "shop:web": replace(rule("beta", "gamma"), expected_loading=60, start_sequence=0),
            },
            colocated=("shop",),
            commands=((30.0, "alpha", Action.START, "shop:web"),),
        ),
    ),
    "moves-for-a-side-program": (
        mutants.with_rules(lambda rule: replace(rule, required=True)),
        "no-harm/interrupted",
        Scenario(
            rules=dict.fromkeys(("shop:web", "shop:worker"), rule("beta", "gamma")),
            colocated=("shop",),
            faults=(Fault(30.0, "crashes soon", ("shop:worker", "beta", "gamma"), 60.0),),
        ),
    ),
    "ignores-apart": (
        mutants.with_rules(lambda rule: replace(rule, apart="")),
        "placement/not-apart",
        Scenario(
            rules={
                "shop:db": replace(rule("gamma", "beta"), apart="db"),
                "shop:standby": replace(rule("beta", "gamma"), apart="db"),
            },
            faults=(Fault(30.0, "lose power", ("gamma",), 30.0),),
        ),
    ),
    "starts-before-readiness": (IGNORES_READINESS, "order/start", TWO_CHECKED),
    "rolls-before-readiness": (IGNORES_READINESS, "order/rolling", TWO_CHECKED),
    "drains-before-readiness": (
        IGNORES_READINESS,
        "order/drain",
        replace(
            TWO_CHECKED,
            rules={**TWO_CHECKED.rules, "shop:cache": rule("alpha")},  # it does not move as a whole
            commands=((40.0, "alpha", Action.DRAIN, "beta"),),
        ),
    ),
    "ignores-requires": (
        mutants.with_rules(lambda rule: replace(rule, requires=())),
        "order/requires",
        BLOCKED_FOR_A_WHILE,
    ),
    "never-unblocks": (
        mutants.with_rules(lambda r: replace(r, requires=tuple(f"{e}:none" for e in r.requires))),
        "convergence/still-blocked",
        BLOCKED_FOR_A_WHILE,
    ),
    "has-no-failover": (
        mutants.with_slots(mutants.keep_on_previous_host),
        "convergence/not-failed-over",
        Scenario(
            rules={"shop:db": rule("gamma", "beta")},
            faults=(Fault(30.0, "lose power", ("gamma",), 10.0),),
            absent="gamma",
        ),
    ),
    "does-not-restart-after-a-crash": (
        mutants.with_strategy(Strategy.RESTART_PROCESS, Strategy.CONTINUE),
        "availability/down",
        Scenario(rules={"shop:db": rule("gamma")}, faults=(CRASH_OF_DB,)),
    ),
    "gives-up-after-five-restarts": (
        mutants.with_rules(lambda rule: replace(rule, restart_limit=5)),
        "availability/down",
        SCENARIOS["service-returns-after-an-outage"],
    ),
    "ignores-the-restart-limit": (
        mutants.with_rules(lambda rule: replace(rule, restart_limit=None)),
        "cause/restart-limit",
        SCENARIOS["new-master-forgets-the-restart-limit"],
    ),
    "stays-on-a-sick-host": (
        mutants.with_slots(mutants.keep_on_previous_host),
        "availability/down",
        SCENARIOS["service-with-autorestart-leaves-a-sick-host"],
    ),
    "ignores-move-after": (
        mutants.with_rules(lambda rule: replace(rule, move_after=0)),
        "no-harm/moved-early",
        SCENARIOS["service-waits-before-it-leaves-a-sick-host"],
    ),
    "waits-for-ever": (
        mutants.with_rules(lambda rule: replace(rule, move_after=None)),
        "availability/down",
        SCENARIOS["service-waits-before-it-leaves-a-sick-host"],
    ),
    "keeps-a-replaced-copy": (
        mutants.with_policy(conciliation=ConciliationStrategy.USER),
        "availability/several-copies",
        SCENARIOS["replaced-copy-is-stopped-after-a-pause"],
    ),
    "waits-for-a-host-that-is-shut-down": (
        mutants.with_slots(mutants.keep_on_previous_host),
        "availability/down",
        SCENARIOS["service-leaves-a-host-that-is-shut-down"],
    ),
    "ignores-stop-application": (
        mutants.with_strategy(Strategy.STOP_APPLICATION, Strategy.CONTINUE),
        "convergence/strategy-ignored",
        Scenario(
            rules={
                "shop:db": rule("gamma", strategy=Strategy.STOP_APPLICATION),
                "shop:web": rule("beta"),
            },
            faults=(CRASH_OF_DB,),
        ),
    ),
}
MUTANTS: Final = STORM_MUTANTS | STRICT_MUTANTS

#: The scenarios that the real core has passed. Several mutants share a scenario.
_passed: list[Scenario] = []


def assert_real_core_passes(scenario: Scenario) -> None:
    if scenario not in _passed:
        assert run_world(scenario.world()).failures == {}
        _passed.append(scenario)


@pytest.mark.parametrize("name", MUTANTS)
def test_deliberately_broken_core_fails_a_scenario_that_the_real_core_passes(name: str) -> None:
    core, failure, scenario = MUTANTS[name]
    assert_real_core_passes(scenario)

    checked = replace(scenario, is_storm=name in STORM_MUTANTS)
    assert failure in run_world(checked.world(core)).failures


#: The failure, the scenario, and the attribute that is replaced, with its value.
PATCHES: Final = {
    "has-no-limit-of-health-restarts": (
        "health/restart-limit",
        ALWAYS_HANGS,
        (health, "HEALTH_RESTART_DELAYS_S", (0,) * 7),
    ),
    "ignores-a-stop-during-a-health-restart": (
        "health/after-stop",
        replace(ALWAYS_HANGS, commands=((47.0, "alpha", Action.STOP, "shop:db"),)),
        (tracker.RunTracker, "stop_by_command", mutants.stop_unless_restarting),
    ),
    "does-not-pause-between-passes": (
        "no-harm/repeated",
        SCENARIOS["application-rests-after-it-has-tried-each-host"],
        (moves, "PASS_PAUSE_S", 5),
    ),
    "distrusts-a-standby-for-too-long": (
        "no-harm/interrupted",
        SCENARIOS["side-program-fails-a-while-after-a-failover"],
        (Slot, "worked_on", ""),
    ),
    "moves-a-working-service-for-the-fault-of-another": (
        "no-harm/bystander",
        SCENARIOS["failing-service-leaves-a-working-one-alone"],
        (Bystanders, "_working", []),
    ),
    "never-gives-up-a-sick-host": (
        "availability/down",
        SCENARIOS["service-with-autorestart-leaves-a-sick-host"],
        (health, "HOST_FAILURES_MAX", 1_000_000),
    ),
}


@pytest.mark.parametrize("name", PATCHES)
def test_deliberately_patched_code_fails_a_scenario_that_the_real_code_passes(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    failure, scenario, (owner, attribute, value) = PATCHES[name]
    assert_real_core_passes(scenario)
    monkeypatch.setattr(owner, attribute, value)
    assert failure in run_world(scenario.world()).failures


MOVED_DURING_PAUSE: Final = "pause/moved"


def paused_and_restarted() -> World:
    """Return a simulation that restarts a paused service, which is not on its preferred host."""
    commands = (
        (5.0, "alpha", Action.DRAIN, "gamma"),
        (15.0, "alpha", Action.UNDRAIN, "gamma"),
        (35.0, "alpha", Action.RESTART, "shop:db"),
    )
    world = replace(ONE_SERVICE, commands=commands, lasts_s=50.0).world()
    pause_once(world, "shop", at_s=30.0, for_s=25.0)
    return world


def test_core_that_holds_no_paused_program_fails_a_scenario(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert run_world(paused_and_restarted()).failures == {}
    monkeypatch.setattr(placement, "held_host", lambda _application, _slot: "")
    assert MOVED_DURING_PAUSE in run_world(paused_and_restarted()).failures


def test_every_checked_property_has_a_broken_core_that_violates_it() -> None:
    failures = [failure for _, failure, _ in MUTANTS.values()]
    failures += [failure for failure, _, _ in PATCHES.values()]
    failures += [failure for failure, _, _ in DEPLOYMENT_PATCHES.values()]
    failures.append(MOVED_DURING_PAUSE)
    assert {failure.partition("/")[0] for failure in failures} >= set(Property)
