"""The commands of a storm follow from its seed, and the workload covers the rules."""

from __future__ import annotations

from supvisors.domain.rules import RunningFailureStrategy, StartingFailureStrategy
from tests.stress.chaos.commands import RpcAction, calm_commands, storm_commands
from tests.stress.chaos.workload import APPLICATIONS, PROGRAMS, configuration

HOSTS = ("alpha", "beta", "gamma")


def test_commands_are_reproducible_and_cover_every_action_host_and_target() -> None:
    for generate in (storm_commands, calm_commands):
        assert generate(1, 2, HOSTS) == generate(1, 2, HOSTS)
        commands = [command for storm in range(200) for command in generate(1, storm, HOSTS)]
        assert {command.action for command in commands} == set(RpcAction)
        assert {command.host for command in commands} == set(HOSTS)
        assert {command.target for command in commands} >= {*PROGRAMS, *APPLICATIONS, *HOSTS}


def test_only_the_selected_commands_are_generated() -> None:
    assert storm_commands(1, 2, HOSTS, ()) == []
    assert {each.action for each in storm_commands(1, 2, HOSTS, [RpcAction.DRAIN])} == {
        RpcAction.DRAIN
    }


def test_the_workload_has_every_failure_strategy_and_every_kind_of_program() -> None:
    rules = configuration(HOSTS).programs
    # With these two, the first crash of a storm would end the cluster that the storm tests.
    # tests/support/sim/placements.py and tests/integration/rules/test_placement.py cover them.
    ending = {RunningFailureStrategy.SHUTDOWN, RunningFailureStrategy.RESTART}
    running = {rule.running_failure_strategy for rule in rules.values()}
    assert running == set(RunningFailureStrategy) - ending
    required = [rule for rule in rules.values() if rule.required]
    assert {rule.starting_failure_strategy for rule in required} == set(StartingFailureStrategy)
    assert {rule.single for rule in rules.values()} == {True, False}
    kinds = {
        (PROGRAMS[name].duration_s > 0, rule.start_sequence > 0, rule.wait_exit)
        for name, rule in rules.items()
    }
    jobs = {(True, True, False), (True, False, False), (True, True, True)}
    assert kinds == {*jobs, (False, True, False), (False, False, False)}
