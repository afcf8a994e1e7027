"""A service that fails directly after an operator's action is retried in place."""

from __future__ import annotations

import pytest

from supvisors.domain.model import ProcessState as S
from supvisors.domain.runs import BY_COMMAND, HealthState
from supvisors.rules import parse_rules
from supvisors.supervision.runs.disturbances import SETTLE_S
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import LOCAL
from tests.support.messages import assert_mentions

DB = "shop:db"
WEB = "shop:web"
RULES = """<root><application name="shop">
  <failover>{}</failover><addresses>{}, gamma</addresses>
  <program name="web"><required>true</required>{}</program>
  <program name="db"><required>true</required></program>
</application></root>"""
CANNOT_START = (S.STARTING, S.BACKOFF, S.FATAL)


def shop(failover: str = "together", home: str = "beta", requires: str = "") -> ManagedCluster:
    rules, _ = parse_rules(RULES.format(failover, home, requires).encode(), "rules.xml", None)
    programs = {f"shop:{name}": rules.process("shop", name) for name in ("db", "web")}
    cluster = ManagedCluster(programs, {"shop": rules.application("shop")})
    cluster.run_for(5)
    return cluster


def restart_with_bad_code(cluster: ManagedCluster) -> None:
    """Restart the web server, and check that only it is retried, and only on its host."""
    (host,) = cluster.where(WEB)
    cluster.answers[f"{WEB} at {host}"] = CANNOT_START
    cluster.ask_master("restart_process", WEB)

    stop, *starts = cluster.run_for(10)
    assert stop == f"stop {WEB} at {host}"
    assert set(starts) == {f"start {WEB} at {host}"}
    assert len(starts) > 2


@pytest.mark.parametrize("failover", ["together", "spread"])
def test_service_with_bad_code_is_retried_in_place_until_the_code_is_corrected(
    failover: str,
) -> None:
    cluster = shop(failover)
    before = cluster.where(DB), cluster.where(WEB)
    restart_with_bad_code(cluster)

    cluster.answers.clear()
    cluster.run_for(10)
    assert (cluster.where(DB), cluster.where(WEB)) == before


@pytest.mark.parametrize(("failover", "name"), [("together", "shop"), ("spread", WEB)])
def test_warning_names_the_restart_and_offers_a_move(failover: str, name: str) -> None:
    cluster = shop(failover)
    restart_with_bad_code(cluster)

    warnings = str(cluster.core.view().warnings)
    assert_mentions(warnings, "an operator restarted it", f"supvisors move {name} HOST")
    assert_mentions(cluster.why(WEB).slots[0].hint, f"supvisors move {name} HOST")


def test_move_takes_along_the_program_that_is_being_retried() -> None:
    cluster = shop()
    restart_with_bad_code(cluster)

    request = cluster.ask_master("move", DB, WEB, address="gamma")
    cluster.run_for(3)
    assert cluster.where(DB) == cluster.where(WEB) == ("gamma",)
    assert (response := cluster.response(request)) is not None
    assert not response.fault, response.text


@pytest.mark.parametrize("command", ["move", "drain"])
def test_server_does_not_hold_up_the_move_of_the_failing_database_that_it_requires(
    command: str,
) -> None:
    cluster = shop(requires="<requires>:db</requires>")
    cluster.answers[f"{DB} at beta"] = CANNOT_START
    cluster.ask_master("restart_process", DB)
    cluster.run_for(5)
    assert cluster.where(WEB) == ("beta",)

    if command == "move":
        request = cluster.ask_master("move", DB, WEB, address="gamma")
    else:
        request = cluster.ask_master("drain", "beta")
    cluster.run_for(10)
    assert cluster.where(DB) == cluster.where(WEB) == ("gamma",)
    assert (response := cluster.response(request)) is not None
    assert not response.fault, response.text


def test_service_that_has_not_worked_again_is_retried_in_place_after_a_move() -> None:
    cluster = shop()
    restart_with_bad_code(cluster)

    cluster.answers[WEB] = CANNOT_START
    cluster.ask_master("move", DB, WEB, address="gamma")
    commands = cluster.run_for(15)
    assert [each for each in commands if DB in each] == [
        f"stop {DB} at beta",
        f"start {DB} at gamma",
    ]


def test_service_that_worked_leaves_a_faulty_host_to_which_it_was_moved() -> None:
    cluster = shop()
    cluster.answers[f"{WEB} at gamma"] = CANNOT_START
    cluster.ask_master("move", DB, WEB, address="gamma")
    cluster.run_for(15)
    assert cluster.where(DB) == cluster.where(WEB) == ("beta",)


def test_warning_about_a_failed_check_after_a_restart_offers_a_move() -> None:
    cluster = shop()
    cluster.ask_master("restart_process", WEB)
    cluster.run_for(2)

    cluster.deliver("beta", cluster.taps["beta"].health(WEB, HealthState.UNHEALTHY, "timed out"))
    cluster.run_for(2)
    assert_mentions(str(cluster.core.view().warnings), "unhealthy", "supvisors move shop HOST")


@pytest.mark.parametrize("failover", ["together", "spread"])
@pytest.mark.parametrize("event", ["drain", "loss"])
def test_drain_or_loss_of_the_host_still_moves_the_service(failover: str, event: str) -> None:
    cluster = shop(failover)
    (host,) = cluster.where(WEB)
    restart_with_bad_code(cluster)

    if event == "drain":
        cluster.set_intent("drained", host)
    else:
        cluster.lose(host)
    cluster.run_for(12)
    assert cluster.where(DB) == cluster.where(WEB) != (host,)
    assert cluster.where(WEB)


@pytest.mark.slow
def test_failure_of_another_program_long_after_the_restart_moves_the_application() -> None:
    cluster = shop()
    restart_with_bad_code(cluster)

    cluster.run_for(SETTLE_S)
    cluster.answers[f"{DB} at beta"] = CANNOT_START
    cluster.report_states(DB, "beta", S.EXITED, expected=False)
    cluster.run_for(40)
    assert cluster.where(DB) == cluster.where(WEB) == ("gamma",)


def test_start_of_a_stopped_database_does_not_move_the_server_that_has_failed_without_it() -> None:
    cluster = shop(home=LOCAL)
    cluster.report_states(DB, LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    cluster.answers[WEB] = CANNOT_START
    cluster.report_states(WEB, LOCAL, S.EXITED, expected=False)
    cluster.run_for(10)

    cluster.ask_master("start_process", DB)
    commands = cluster.run_for(10)
    assert set(commands) == {f"start {DB} at {LOCAL}", f"start {WEB} at {LOCAL}"}
