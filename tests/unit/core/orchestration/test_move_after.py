"""A service that has worked on its host is retried there until it has failed for `move_after`."""

from __future__ import annotations

import re

import pytest

from supvisors.core.explain.health import group_problems
from supvisors.core.protocol.records import Assignment, DesiredState, RunRecord
from supvisors.core.reconciler.model import Cluster, Slot
from supvisors.core.reconciler.move_after import failing_s
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import BY_COMMAND, HealthState, Phase
from tests.support.core.shop import Shop
from tests.support.messages import assert_mentions

DB = "shop:db"
WEB = "shop:web"
RULES = """<starting_strategy>CONFIG</starting_strategy>
  <program name="db"><required>true</required></program>
  <program name="web"><required>true</required>{}</program>"""
LIVENESS = '<liveness tcp="80"/>'

both = pytest.mark.parametrize("failover", ["together", "spread"])


def started(failover: str = "together", move_after: int | str | None = 300, web: str = "") -> Shop:
    """Return a shop whose database and web server have become ready on beta."""
    shop = Shop("db web", RULES.format(web), failover=failover, move_after=move_after).started()
    shop.run_for(1)
    assert shop.where(DB) == shop.where(WEB) == ("beta",)
    return shop


def hosts_tried(shop: Shop, name: str = "web") -> list[str]:
    return list(dict.fromkeys(shop.path(name)))


def crash(shop: Shop) -> None:
    """Let the web server crash, and wait until it runs again."""
    (host,) = shop.where(WEB)
    shop.report_states(WEB, host, S.EXITED, expected=False)
    shop.execute_all()
    while not shop.where(WEB):
        shop.run_for(1)


def crash_three_times(shop: Shop) -> None:
    """End the web server's run as its host does at the third failure in a row."""
    (host,) = shop.where(WEB)
    shop.report_states(WEB, host, S.BACKOFF, S.FATAL)
    shop.execute_all()
    while not shop.where(WEB):
        shop.run_for(1)


# --- the wait ------------------------------------------------------------------------------


@pytest.mark.slow
@both
def test_service_leaves_a_faulty_host_after_its_wait(failover: str) -> None:
    shop = started(failover)
    shop.breaks("web", "beta")
    shop.run_for(295)
    assert hosts_tried(shop) == ["beta"]

    shop.run_for(40)
    assert shop.where(WEB) == ("gamma",)


@both
def test_short_outage_on_all_hosts_moves_nothing(failover: str) -> None:
    shop = started(failover)
    shop.breaks("web")
    shop.run_for(45)
    shop.answers.clear()
    shop.run_for(31)
    assert shop.where(WEB) == ("beta",)
    assert hosts_tried(shop) == shop.path("db") == ["beta"]


@pytest.mark.slow
@both
def test_never_keeps_a_service_even_on_a_standby_on_which_it_has_not_worked(failover: str) -> None:
    shop = started(failover, "never")
    shop.breaks("web", "gamma")
    shop.lose("beta")
    shop.run_for(400)
    assert hosts_tried(shop) == ["beta", "gamma"]
    assert_mentions(shop.why(WEB).slots[0].text, "stays on gamma", "move_after is never")


@both
@pytest.mark.parametrize("move_after", [None, "never"])
@pytest.mark.parametrize("event", ["drain", "loss"])
def test_drain_or_loss_of_the_host_ends_the_wait(
    failover: str, move_after: str | None, event: str
) -> None:
    shop = started(failover, move_after)
    shop.breaks("web", "beta")
    shop.run_for(5)

    if event == "drain":
        shop.set_intent("drained", "beta")
    else:
        shop.lose("beta")
    shop.run_for(12)
    assert shop.where(DB) == shop.where(WEB) == ("gamma",)


@both
@pytest.mark.parametrize(
    ("check", "has_passed", "hosts"),
    [("", False, ["gamma"]), (LIVENESS, True, ["gamma"]), (LIVENESS, False, ["gamma", "delta"])],
)
def test_service_waits_on_a_new_host_once_it_has_been_ready_and_live_there(
    failover: str, check: str, has_passed: bool, hosts: list[str]
) -> None:
    shop = started(failover, web=check)
    shop.lose("beta")
    shop.run_for(2)
    if has_passed:
        tap = shop.taps["gamma"]
        shop.deliver("gamma", tap.health(WEB, HealthState.READY))
        run = tap.runs.run(WEB)
        assert run is not None
        tap.runs.health.record_evidence(WEB, run.execution_id, "")
        reports = tap.changed_reports()
        assert reports is not None
        shop.deliver("gamma", reports)

    shop.breaks("web", "gamma")
    shop.run_for(10)
    assert hosts_tried(shop) == ["beta", *hosts]


@pytest.mark.slow
def test_service_waits_again_on_the_host_to_which_a_pass_returns() -> None:
    shop = started("spread", 60)
    shop.breaks("web")
    while "delta" not in shop.path("web"):
        shop.run_for(1)

    attempts = len(shop.path("web"))
    shop.run_for(85)
    assert set(shop.path("web")[attempts:]) == {"beta"}
    shop.run_for(45)
    assert "gamma" in shop.path("web")[attempts:]


def test_service_that_waits_on_two_faulty_hosts_goes_on_to_the_third() -> None:
    shop = started("spread", 10)
    while len(shop.path("web")) < 20 and shop.where(WEB) != ("delta",):
        shop.run_for(3)
        crash_three_times(shop)
    assert hosts_tried(shop) == ["beta", "gamma", "delta"]


# --- the sum -------------------------------------------------------------------------------


@pytest.mark.slow
@both
def test_one_crash_and_a_short_outage_eight_minutes_later_move_nothing(failover: str) -> None:
    shop = started(failover)
    crash(shop)
    shop.run_for(480)
    shop.breaks("web")
    shop.run_for(45)
    assert hosts_tried(shop) == ["beta"]


@both
def test_one_crash_after_an_outage_that_has_used_up_the_wait_moves_nothing(failover: str) -> None:
    shop = started(failover, 30)
    shop.breaks("web")
    shop.run_for(28)
    shop.answers.clear()
    shop.run_for(60)

    crash(shop)
    assert hosts_tried(shop) == ["beta"]


@pytest.mark.slow
@both
def test_host_that_crashes_a_service_every_45_s_is_left(failover: str) -> None:
    shop = started(failover, 60)
    for _ in range(10):
        shop.run_for(45)
        crash_three_times(shop)
        if shop.where(WEB) != ("beta",):
            break
    assert shop.where(WEB) == ("gamma",)
    assert len(shop.path("web")) > 5


@pytest.mark.slow
@both
@pytest.mark.parametrize("tool", ["supvisors start", "supervisorctl restart"])
def test_script_that_starts_a_service_does_not_keep_it_on_a_faulty_host(
    failover: str, tool: str
) -> None:
    shop = started(failover, 60)
    shop.breaks("web", "beta")
    for _ in range(4):
        shop.run_for(25)
        if shop.where(WEB):
            break
        if tool == "supervisorctl restart":
            shop.report_states(WEB, "beta", S.STARTING, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
            shop.run_for(1)
        shop.ask_master("start_process", WEB)
    assert shop.where(WEB) == ("gamma",)


@pytest.mark.slow
@pytest.mark.parametrize(("uptime_s", "host"), [(500, "gamma"), (610, "beta")])
def test_ten_minutes_of_uptime_clear_the_sum(uptime_s: int, host: str) -> None:
    shop = started("spread", 60)
    shop.breaks("web", "beta")
    shop.run_for(40)
    shop.answers.clear()
    while not shop.where(WEB):
        shop.run_for(1)

    shop.run_for(uptime_s)
    shop.breaks("web", "beta")
    shop.run_for(35)
    assert shop.path("web")[-1] == host


@both
@pytest.mark.parametrize("excuse", ["pause", "stop"])
def test_sum_begins_again_after_a_pause_or_the_stop_of_a_required_program(
    failover: str, excuse: str
) -> None:
    shop = started(failover, 20)
    shop.breaks("web", "beta")
    shop.run_for(14)

    begin, end = ("pause", "resume") if excuse == "pause" else ("stop_process", "start_process")
    name = "shop" if excuse == "pause" else DB
    shop.ask_master(begin, name)
    shop.run_for(40)
    shop.ask_master(end, name)
    shop.run_for(19)
    assert hosts_tried(shop) == ["beta"]

    shop.run_for(70)
    assert shop.where(WEB) == ("gamma",)


@both
def test_service_that_has_failed_during_a_pause_is_tried_in_place_even_without_a_wait(
    failover: str,
) -> None:
    shop = started(failover, 0)
    shop.ask_master("pause", "shop")
    shop.run_for(1)
    shop.report_states(WEB, "beta", S.BACKOFF, S.FATAL)
    shop.run_for(3)

    shop.ask_master("resume", "shop")
    shop.run_for(3)
    assert shop.path("web") == ["beta", "beta"]


# --- what the operator sees and can do -----------------------------------------------------


@pytest.mark.parametrize(
    ("failover", "mover", "name"), [("together", "shop", "shop"), ("spread", "it", WEB)]
)
def test_warning_and_why_show_the_wait_and_offer_a_move_and_a_pause(
    failover: str, mover: str, name: str
) -> None:
    shop = started(failover)
    shop.breaks("web", "beta")
    shop.run_for(48)

    (problem,) = group_problems(shop.core.view())
    (warning,) = problem.warnings
    why = shop.why(WEB).slots[0]
    for text in (problem.reason, warning.title, why.text):
        assert re.search(rf"failing on beta for 4\d s\. In about 4 min, {mover} tries gamma", text)
    for hint in (warning.hint, why.hint):
        assert_mentions(hint, f"'supvisors move {name} gamma'", "'supvisors pause shop'")
    assert {each.command for each in problem.actions} >= {"move_process", "pause"}


def test_warning_shows_the_wait_during_an_attempt_that_hangs() -> None:
    shop = started()
    shop.answers[WEB] = (S.STARTING,)
    shop.report_states(WEB, "beta", S.EXITED, expected=False)
    shop.run_for(5)
    assert not shop.core.view().warnings

    shop.run_for(30)
    assert_mentions(str(shop.core.view().warnings), "shop tries gamma", "supvisors move shop gamma")


def test_late_process_that_passes_its_liveness_check_announces_no_move() -> None:
    shop = started(web=LIVENESS)
    shop.deliver("beta", shop.taps["beta"].health(WEB, HealthState.LATE, "timed out"))
    shop.run_for(2)
    assert "shop tries gamma" in shop.why(WEB).slots[0].text

    shop.run_for(125)
    assert "tries" not in shop.why(WEB).slots[0].text


def test_single_crash_announces_no_move() -> None:
    shop = started()
    crash(shop)
    shop.run_for(2)
    assert "tries" not in shop.why(WEB).slots[0].text
    assert not shop.core.view().warnings


def test_optional_program_announces_no_move_while_another_service_works() -> None:
    shop = Shop("web mailer", move_after=None).started()
    shop.breaks("mailer")
    shop.run_for(10)
    why = shop.why("shop:mailer").slots[0]
    assert_mentions(why.text, "shop stays on beta", "not required")
    assert "supvisors move" not in why.hint


def test_warning_about_a_failed_check_shows_the_wait() -> None:
    shop = started()
    shop.deliver("beta", shop.taps["beta"].health(WEB, HealthState.UNHEALTHY, "timed out"))
    shop.run_for(2)
    assert_mentions(str(shop.core.view().warnings), "unhealthy", "'supvisors move shop gamma'")


@both
def test_move_takes_along_the_service_that_is_waiting(failover: str) -> None:
    shop = started(failover)
    shop.breaks("web", "beta")
    shop.run_for(10)

    request = shop.ask_master("move", DB, WEB, address="delta")
    shop.run_for(3)
    assert shop.where(DB) == shop.where(WEB) == ("delta",)
    assert (response := shop.response(request)) is not None
    assert not response.fault, response.text


@pytest.mark.parametrize("command", ["move", "drain"])
def test_server_does_not_hold_up_the_move_of_the_failing_database_that_it_requires(
    command: str,
) -> None:
    shop = started(web="<requires>:db</requires>")
    shop.breaks("db", "beta")
    shop.run_for(5)
    assert shop.where(WEB) == ("beta",)

    if command == "move":
        request = shop.ask_master("move", DB, WEB, address="gamma")
    else:
        request = shop.ask_master("drain", "beta")
    shop.run_for(10)
    assert shop.where(DB) == shop.where(WEB) == ("gamma",)
    assert (response := shop.response(request)) is not None
    assert not response.fault, response.text


def test_move_takes_along_a_chain_of_programs_that_are_down_because_of_the_database() -> None:
    proxy = '<program name="proxy"><requires>:web</requires></program>'
    rules = RULES.format("<requires>:db</requires>") + proxy
    shop = Shop("db web proxy", rules, move_after=None).started()
    crash(shop)
    shop.breaks("db", "beta")
    shop.run_for(1)
    shop.report_states(WEB, "beta", S.EXITED, expected=False)
    shop.run_for(5)

    request = shop.ask_master("move", DB, "shop:proxy", address="gamma")
    shop.run_for(3)
    assert shop.where(DB) == shop.where(WEB) == shop.where("shop:proxy") == ("gamma",)
    assert (response := shop.response(request)) is not None
    assert not response.fault, response.text


@both
@pytest.mark.parametrize("command", ["move", "drain"])
def test_move_or_drain_interrupts_an_attempt_that_hangs(failover: str, command: str) -> None:
    shop = Shop("web", failover=failover, move_after=None).started()
    shop.breaks("web", "beta")
    shop.run_for(3)
    shop.answers[f"{WEB} at beta"] = (S.STARTING,)
    shop.run_for(10)

    if command == "move":
        request = shop.ask_master("move", WEB, address="gamma")
    else:
        request = shop.ask_master("drain", "beta")
    shop.run_for(2)
    assert shop.where(WEB) == ("gamma",)
    assert (response := shop.response(request)) is not None
    assert not response.fault, response.text


def test_service_that_worked_leaves_a_faulty_host_to_which_it_was_moved() -> None:
    shop = started()
    shop.breaks("web", "gamma")
    shop.ask_master("move", DB, WEB, address="gamma")
    shop.run_for(15)
    assert shop.where(DB) == shop.where(WEB) == ("beta",)


def test_time_without_a_quorum_is_no_failing_time() -> None:
    """The host had suspended the attempt that was under way."""
    run = RunRecord("beta", "b1", 2, phase=Phase.STARTING)
    assignment = Assignment(WEB, "", run, failed_at=1, failing_ms=20_000)
    slot = Slot(WEB, "", ProcessRule(), DesiredState(WEB), assignment=assignment, changed_s=100.0)
    assert failing_s(Cluster({}, now_s=700.0, quorum_since_s=695.0), slot) == 25.0
