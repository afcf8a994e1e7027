"""Under `failover`, a fault of one program interrupts another only if the application needs it."""

from __future__ import annotations

import pytest

from supvisors.core.explain.dry_run import try_loss
from supvisors.core.view import Unready
from supvisors.domain.model import HealthLevel
from supvisors.domain.model import ProcessState as S
from supvisors.domain.runs import BY_COMMAND, HealthState
from tests.support.core.shop import HOSTS, Shop
from tests.support.messages import assert_mentions

REQUIRED_WEB = '<program name="web"><required>true</required></program>'


def sequenced(**sequences: int) -> str:
    return "".join(
        f'<program pattern="^{name}"><start_sequence>{number}</start_sequence></program>'
        for name, number in sequences.items()
    )


# --- when an application moves -------------------------------------------------------------


def test_side_program_is_retried_in_place_and_only_degrades_its_application() -> None:
    shop = Shop("web worker").started()
    shop.breaks("worker")
    shop.run_for(60)
    assert shop.path("web") == ["beta"]
    assert shop.path("worker")[4:6] == ["beta", "beta"]
    assert shop.health is HealthLevel.DEGRADED


@pytest.mark.parametrize("fault", ["host is lost", "host is drained"])
def test_side_program_that_never_started_does_not_keep_a_local_restart_in_force(fault: str) -> None:
    shop = Shop("web redis worker", REQUIRED_WEB).started()
    shop.breaks("worker")
    shop.ask_master("restart_application", "shop", strategy="LOCAL")
    shop.run_for(10)
    (home,) = shop.where("shop:web")

    if fault == "host is lost":
        shop.lose(home)
    else:
        shop.ask_master("drain", home)
    shop.run_for(10)
    assert shop.where("shop:web") == shop.where("shop:redis") not in ((), (home,))


def test_application_moves_if_only_its_address_still_works() -> None:
    shop = Shop("web ip").started()
    shop.breaks("web", "beta")
    shop.run_for(3)
    assert shop.where("shop:web") == shop.where("shop:ip") == ("gamma",)


@pytest.mark.slow
def test_application_is_down_and_keeps_trying_all_hosts_while_no_service_works() -> None:
    shop = Shop("web ip").started()
    shop.breaks("web")
    shop.run_for(120)
    assert shop.health is HealthLevel.DOWN
    del shop.answers["shop:web at delta"]
    shop.run_for(32)
    assert shop.where("shop:web") == ("delta",)


def test_failing_address_moves_its_application() -> None:
    shop = Shop("web ip").started()
    shop.breaks("ip", "beta")
    shop.run_for(3)
    assert shop.path("web") == ["beta", "gamma"]
    assert shop.why("shop:ip").rule.required


@pytest.mark.slow
@pytest.mark.parametrize("other", ["redis", "worker"])
def test_required_program_tries_each_host_once_with_doubling_pauses_between_passes(
    other: str,
) -> None:
    shop = Shop(f"web {other}", REQUIRED_WEB).started()
    shop.breaks("web")
    one_pass = ["gamma", "delta", "beta"]
    for seconds, passes in ((590, 1), (50, 2), (1150, 2), (90, 3)):
        shop.run_for(seconds)
        assert shop.path(other) == ["beta", *one_pass * passes]
    assert shop.health is HealthLevel.DOWN


@pytest.mark.slow
@pytest.mark.parametrize("reset", ["health", "update", "start"])
def test_health_an_update_or_a_start_clears_the_hosts_tried(reset: str) -> None:
    shop = Shop("web redis", REQUIRED_WEB).started()
    shop.breaks("web")
    shop.run_for(10)
    shop.answers.clear()
    if reset == "update":
        shop.update("beta", ["web", "redis"])
    elif reset == "start":
        shop.ask_master("start_process", "shop:web")
    shop.run_for(620 if reset == "health" else 1)
    assert shop.core._orchestrator.slots.record("shop").failed_homes == ()
    shop.breaks("web", "beta")
    shop.run_for(3)
    assert shop.where("shop:web") == ("gamma",)


@pytest.mark.slow
def test_application_returns_to_the_host_on_which_it_last_worked() -> None:
    shop = Shop("web redis", REQUIRED_WEB).started()
    shop.breaks("web", "beta")
    shop.run_for(40)
    shop.breaks("web")
    shop.run_for(40)
    assert shop.path("redis") == ["beta", "gamma", "delta", "gamma"]


def test_later_programs_return_after_a_pass_that_did_not_repair_an_earlier_one() -> None:
    shop = Shop("mailer web", sequenced(mailer=1, web=2)).started()
    shop.breaks("mailer")
    shop.run_for(60)
    assert shop.path("web") == ["beta", "beta"]
    assert shop.where("shop:web") == ("beta",)


def test_no_fault_moves_an_application_while_a_required_program_is_stopped() -> None:
    shop = Shop("web ip redis", REQUIRED_WEB).started()
    shop.ask_master("stop_process", "shop:ip")
    shop.breaks("web", "beta")
    shop.run_for(20)
    assert shop.path("redis") == ["beta"]


def test_stopping_the_healthy_services_does_not_let_an_old_failure_move_the_application() -> None:
    shop = Shop("web dashboard").started()
    shop.breaks("dashboard")
    shop.run_for(10)
    shop.ask_master("stop_process", "shop:web")
    shop.run_for(40)
    shop.ask_master("start_process", "shop:dashboard")
    shop.run_for(10)
    assert set(shop.path("dashboard")) == {"beta"}


def test_last_working_service_moves_although_a_side_program_is_stopped() -> None:
    shop = Shop("web dashboard").started()
    shop.ask_master("stop_process", "shop:dashboard")
    shop.execute_all()
    shop.breaks("web", "beta", "gamma")
    shop.run_for(5)
    assert shop.where("shop:web") == ("delta",)


@pytest.mark.slow
def test_failures_that_alternate_between_a_job_and_a_service_are_paced() -> None:
    job = '<program name="load"><wait_exit>true</wait_exit></program>'
    shop = Shop("load web", job + sequenced(web=2))
    shop.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    shop.breaks("load", "beta", "delta")
    shop.breaks("web", "gamma")
    shop.run_for(90)
    before = len(shop.path("web"))
    shop.run_for(90)
    assert len(shop.path("web")) - before == 3


# --- the trial of a new home ---------------------------------------------------------------


@pytest.mark.parametrize(
    ("has_worked", "elements", "home"),
    [
        (False, "", "delta"),
        (True, "", "gamma"),
        (False, '<program name="web"><required>false</required></program>', "gamma"),
    ],
)
def test_failover_passes_a_standby_only_while_a_program_is_on_trial_there(
    has_worked: bool, elements: str, home: str
) -> None:
    shop = Shop("web redis", elements).started()
    shop.lose("beta")
    if has_worked:
        shop.run_for(2)
    shop.breaks("web", "gamma")
    shop.run_for(10)
    assert shop.where("shop:redis") == (home,)


def test_program_that_was_failing_before_a_failover_does_not_prolong_it() -> None:
    shop = Shop("web worker").started()
    shop.breaks("worker")
    shop.run_for(10)
    shop.lose("beta")
    shop.run_for(60)
    assert shop.path("web") == ["beta", "gamma"]


@pytest.mark.slow
def test_failover_does_not_cut_the_back_off_of_a_crashing_side_program_short() -> None:
    shop = Shop("web worker").started()
    while len(shop.path("worker")) < 8:
        if shop.where("shop:worker"):
            shop.report_states("shop:worker", "beta", S.EXITED, expected=False)
        shop.run_for(1)
    shop.report_states("shop:worker", "beta", S.EXITED, expected=False)
    shop.lose("beta")
    shop.run_for(5)
    assert (shop.where("shop:web"), shop.where("shop:worker")) == (("gamma",), ())
    shop.run_for(20)
    assert shop.where("shop:worker") == ("gamma",)


@pytest.mark.slow
def test_side_program_that_fails_on_all_standbys_causes_only_one_pass() -> None:
    shop = Shop("web worker").started()
    shop.breaks("worker", "gamma", "delta")
    shop.lose("beta")
    shop.run_for(700)
    shop.come_back("beta")
    shop.run_for(40)
    assert shop.path("web") == ["beta", "gamma", "delta"]


def test_side_program_on_trial_does_not_cost_a_program_that_the_next_host_lacks() -> None:
    shop = Shop("web redis worker", only={"redis": ["beta", "gamma"]}).started()
    shop.breaks("worker", "gamma")
    shop.lose("beta")
    shop.run_for(10)
    assert shop.where("shop:redis") == ("gamma",)


def test_slow_program_is_left_to_finish_its_start_once_all_hosts_are_tried() -> None:
    shop = Shop("web", '<program name="web"><readiness tcp="80"/></program>').started()
    shop.answers["shop:web"] = (S.STARTING,)
    shop.lose("beta")
    for host in ("gamma", "delta"):
        shop.run_for(2)
        shop.deliver(host, shop.taps[host].health("shop:web", HealthState.LATE))
    shop.run_for(60)
    assert shop.path("web") == ["beta", "gamma", "delta"]


# --- definitions that differ between hosts -------------------------------------------------


def test_definition_that_only_the_lost_host_had_is_ignored() -> None:
    required = '<program pattern="web"><required>true</required></program>'
    shop = Shop("web_0 web_1 worker", required, only={"web_1": ["beta"], "worker": ["beta"]})
    shop.started().lose("beta")
    shop.run_for(2)
    assert shop.where("shop:web_0") == ("gamma",)
    assert shop.health is HealthLevel.HEALTHY
    notices = shop.core.view().notices
    assert [e.subject for e in notices if e.code == "program_not_defined"] == [
        "process:shop:worker"
    ]


def shop_that_has_lost_its_only_database() -> Shop:
    rules = '<program name="web"><requires>:db</requires></program>'
    shop = Shop("db web mail", rules, only={"db": ["beta"]}).started()

    (standbys,) = shop.core.view().standbys
    assert not standbys.ready
    lacking = {each.address for each in standbys.others if each.reason is Unready.LACKS_PROGRAMS}
    assert lacking >= {"gamma", "delta"}

    shop.lose("beta")
    shop.run_for(10)
    assert shop.path("mail") == ["beta"]
    return shop


def test_application_waits_for_the_only_host_that_has_a_program_which_another_requires() -> None:
    shop = shop_that_has_lost_its_only_database()
    shop.come_back("beta")
    shop.run_for(5)
    assert [shop.path(name) for name in ("db", "web", "mail")] == [["beta", "beta"]] * 3


def test_hint_about_a_missing_program_starts_the_programs_that_do_not_need_it() -> None:
    shop = shop_that_has_lost_its_only_database()
    warnings = [str(each) for each in shop.core.view().notices if "shop:mail" in each.subject]
    assert_mentions(str(warnings), "start a host that has shop:db", "'supvisors stop shop:db'")

    shop.ask_master("stop_process", "shop:db")
    shop.run_for(5)
    assert shop.where("shop:mail") == ("gamma",)


def test_failover_prefers_the_host_that_defines_all_programs_as_predicted() -> None:
    shop = Shop("web worker", only={"web": ["beta", "delta"]}).started()
    predicted = try_loss(shop.core.view(), shop.core.snapshot, "beta")
    shop.lose("beta")
    shop.run_for(2)
    assert shop.where("shop:web") == shop.where("shop:worker") == ("delta",)
    assert {each.address for each in predicted.commands} == {"delta"}


def test_why_names_what_each_host_lacks_if_none_qualifies() -> None:
    shop = Shop("web ip worker", REQUIRED_WEB, only={"web": ["beta"], "ip": ["gamma"]}).started()
    places = dict(shop.why("shop:worker").places)
    lacking = [[name for name in ("shop:ip", "shop:web") if name in places[h]] for h in HOSTS]
    assert lacking == [["shop:ip"], ["shop:web"], ["shop:ip", "shop:web"]]


# --- what starts and stops wait for --------------------------------------------------------


@pytest.mark.parametrize("failover", ["together", "spread"])
@pytest.mark.parametrize("action", ["stop_process", "restart_process"])
def test_busy_worker_delays_neither_a_repair_nor_a_restart(failover: str, action: str) -> None:
    shop = Shop("web worker", sequenced(web=2), failover=failover).started()
    shop.busy = {"shop:worker"}
    shop.ask_master(action, "shop:worker")
    shop.execute_all()
    shop.report_states("shop:web", shop.where("shop:web")[0], S.EXITED, expected=False)
    shop.execute_all()
    shop.ask_master("restart_process", "shop:web")
    shop.execute_all()
    assert len(shop.path("web")) == 3


def test_drain_moves_the_programs_of_a_spread_application_independently() -> None:
    first = "<starting_strategy>CONFIG</starting_strategy>"
    shop = Shop("web_0 web_1 worker", first + sequenced(web=2), failover="spread").started()
    shop.busy = {"shop:worker"}
    shop.ask_master("drain", "beta")
    assert [each for each in shop.execute_all() if "web" in each] == [
        "stop shop:web_0 at beta",
        "start shop:web_0 at gamma",
        "stop shop:web_1 at beta",
        "start shop:web_1 at gamma",
    ]


def test_drain_stops_no_more_spread_programs_than_fit_elsewhere() -> None:
    loading = '<program pattern="."><expected_loading>40</expected_loading></program>'
    only = {"web": ["beta", "gamma"], "worker": ["beta", "gamma"], "redis": ["gamma"]}
    first = "<starting_strategy>CONFIG</starting_strategy>"
    shop = Shop("redis web worker", first + loading, failover="spread", only=only).started()
    shop.ask_master("drain", "beta")
    shop.run_for(2)
    assert sorted(shop.where("shop:web") + shop.where("shop:worker")) == ["beta", "gamma"]


@pytest.mark.slow
def test_failed_init_job_blocks_the_later_programs_after_an_operators_move() -> None:
    job = '<program name="load"><wait_exit>true</wait_exit></program>'
    shop = Shop("load web", job + sequenced(web=2))
    shop.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    shop.started().breaks("load")
    shop.ask_master("move", "shop:web", address="gamma")
    shop.run_for(10)
    assert shop.path("load")[:2] == ["beta", "gamma"]
    assert shop.path("web") == ["beta"]


def test_worker_stops_first_and_the_address_last() -> None:
    shop = Shop("ip redis web worker", sequenced(ip=2)).started()
    shop.ask_master("drain", "beta")
    for name in ("worker", "web", "redis", "ip"):
        assert shop.pending() == [f"stop shop:{name} at beta"]
        shop.execute_first()


def test_worker_stops_before_a_web_server_that_requires_the_store() -> None:
    requires = '<program name="web"><requires>:store</requires></program>'
    shop = Shop("store web worker", requires).started()
    shop.ask_master("drain", "beta")
    for name in ("worker", "web", "store"):
        assert shop.pending() == [f"stop shop:{name} at beta"]
        shop.execute_first()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("meanwhile", "home"),
    [("nothing", "gamma"), ("loss", "gamma"), ("health", "beta"), ("stop", "beta")],
)
def test_failed_program_is_retried_in_place_while_its_move_awaits_a_busy_worker(
    meanwhile: str, home: str
) -> None:
    shop = Shop("redis web worker_0 worker_1", REQUIRED_WEB).started()
    shop.busy = {"shop:worker_0"}
    shop.breaks("web", "beta")
    shop.run_for(2)
    shop.answers.clear()
    shop.run_for(620 if meanwhile == "health" else 10)
    assert shop.where("shop:web") == shop.where("shop:redis") == ("beta",)
    if meanwhile == "stop":
        shop.ask_master("stop_process", "shop:web")
    if meanwhile == "loss":
        shop.lose("beta")
    else:
        shop.report_states("shop:worker_0", "beta", S.STOPPED)
    shop.run_for(5)
    assert shop.path("worker_0") == shop.path("worker_1") == ["beta", home]
    assert shop.path("redis") == list(dict.fromkeys(("beta", home)))


def test_drain_finishes_although_a_program_was_restarted_by_hand_during_a_slow_stop() -> None:
    shop = Shop("redis web worker").started()
    shop.busy = {"shop:worker"}
    shop.ask_master("drain", "beta")
    shop.run_for(2)
    shop.report_states("shop:web", "beta", S.STOPPING, S.STOPPED)
    shop.report_states("shop:web", "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    shop.run_for(2)
    shop.report_states("shop:worker", "beta", S.STOPPED)
    shop.run_for(3)
    assert {shop.where(f"shop:{name}") for name in ("redis", "web", "worker")} == {("gamma",)}


def test_one_ready_process_satisfies_a_spread_program() -> None:
    abort = "<starting_failure_strategy>ABORT</starting_failure_strategy>"
    mail = '<application name="mail"><failover>spread</failover><requires>shop</requires>'
    shop = Shop(
        "cache_0 cache_1 web mail:send",
        abort + sequenced(cache=1, web=2),
        failover="spread",
        others=f"{mail}</application>",
    )
    shop.breaks("cache_1")
    shop.run_for(3)
    assert shop.where("shop:web")
    assert shop.where("mail:send")
    assert shop.health is HealthLevel.DEGRADED


def test_one_shot_program_is_repeated_only_from_the_beginning_or_by_name() -> None:
    shop = Shop("web worker warmup").started()
    shop.answers["shop:warmup"] = (S.STARTING, S.RUNNING, S.EXITED)
    shop.report_states("shop:warmup", "beta", S.EXITED)
    shop.ask_master("stop_process", "shop:worker")
    shop.execute_all()
    shop.ask_master("start_application", "shop")
    assert shop.execute_all() == ["start shop:worker at beta"]
    shop.ask_master("start_process", "shop:warmup")
    shop.execute_all()
    shop.lose("beta")
    shop.run_for(2)
    assert shop.path("warmup") == ["beta", "beta", "gamma"]
    assert shop.health is HealthLevel.HEALTHY
