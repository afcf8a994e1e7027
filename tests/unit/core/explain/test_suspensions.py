"""What operators see of a suspension, and the default of a program that cannot be suspended."""

from __future__ import annotations

import io
from dataclasses import replace
from typing import Any

import pytest
from rich.console import Console

from supvisors.agent.handlers import perform
from supvisors.agent.handlers.queries import cluster_summary, metrics
from supvisors.cli.commands.rules import describe_rule
from supvisors.cli.commands.status import show_status
from supvisors.cli.show.causes import headline
from supvisors.core.explain.dry_run import fencing_warning, suspension_note
from supvisors.core.explain.health import AlarmWatch
from supvisors.core.protocol.outputs import InstructPlugin, LogEntry, Output, RunLocal
from supvisors.domain.model import AlarmState, AlarmStatus, ProcessState
from supvisors.domain.rules import ApplicationRule, Failover, ProcessRule, RunningFailureStrategy
from supvisors.journal import HistoryEntry
from supvisors.journal.system_history import SystemHistory
from supvisors.web.hooks.conditions import alarm_condition
from supvisors.web.routes.metrics import cluster_samples
from supvisors.wire.sync.cluster import Cluster
from tests.support.agent.contexts import context_for
from tests.support.core.executing import ExecutingCluster
from tests.support.core.health import fields_of
from tests.support.messages import assert_mentions

WEB = "shop:web"
HOSTS = ("alpha", "beta", "gamma")
SHOP = ApplicationRule(1, failover=Failover.SPREAD)
DEFAULT = ProcessRule(
    start_sequence=1,
    has_failover=True,
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
)


class RenewingCluster(ExecutingCluster):
    """Also applies the master's renewals, without which no self-fenced program starts."""

    def _perform(self, name: str, output: Output) -> None:
        if isinstance(output, RunLocal) and output.action == "renew":
            self.nodes[name].tap.runs.permit.renew(float(output.argument))
        super()._perform(name, output)


def started(rule: ProcessRule = DEFAULT, hosts: tuple[str, ...] = HOSTS) -> ExecutingCluster:
    cluster = RenewingCluster(*hosts, rules={WEB: rule}, shop=SHOP)
    cluster.seconds(2)
    assert cluster.where(WEB) == ["alpha"]
    return cluster


def set_suspended(cluster: ExecutingCluster, is_suspended: bool, host: str = "alpha") -> None:
    """Report a change as the plugin does when the permit guard has made it."""
    tap = cluster.nodes[host].tap
    tap.runs.set_suspended(WEB, is_suspended=is_suspended)
    record = tap.changed_reports()
    assert record is not None
    cluster.handle_input(host, record)


def cut_off() -> ExecutingCluster:
    """Return a cluster in which alpha has been alone, with a suspended program, for 20 s."""
    cluster = started()
    cluster.nodes["beta"].is_up = cluster.nodes["gamma"].is_up = False
    set_suspended(cluster, True)
    cluster.seconds(20)
    return cluster


def query(cluster: ExecutingCluster, name: str, *params: str, host: str = "alpha") -> Any:
    core = cluster.nodes[host].core
    return perform(context_for(core.view(), core.rules), name, params)


def status_lines(status: Any) -> list[str]:
    out = io.StringIO()
    show_status(Console(file=out, width=400), status, status["now_ms"])
    return out.getvalue().splitlines()


def row_of_program(status: Any) -> str:
    (row,) = (line for line in status_lines(status) if line.startswith(WEB))
    return row


def history(cluster: ExecutingCluster) -> list[HistoryEntry]:
    entries = SystemHistory(None)
    for output in cluster.nodes["alpha"].outputs:
        if isinstance(output, LogEntry):
            entries.add(output)
    return [each for each in entries.since(0) if "suspen" in each.what]


def test_a_suspended_application_is_down_until_it_continues() -> None:
    cluster = started()
    set_suspended(cluster, True)
    cluster.seconds(3)
    for node in cluster.nodes.values():
        fields = fields_of(node.core)
        assert fields["application_health"]["shop"] == "Down"
        (problem,) = fields["problems"]
        assert (problem["code"], problem["subject"]) == ("programs_suspended", "host:alpha")
        assert problem["applications"] == ["shop"]
        assert "recover" not in problem["hint"]
        assert [(e["namespec"], e["address"]) for e in fields["suspensions"]] == [(WEB, "alpha")]

    set_suspended(cluster, False)
    cluster.agree(*HOSTS)
    assert fields_of(cluster.nodes["beta"].core)["application_health"]["shop"] == "Healthy"


def test_status_of_a_cut_off_host_gives_the_cause_and_duration_and_offers_recovery() -> None:
    cluster = cut_off()
    status = query(cluster, "get_status")
    status["now_ms"] = cluster.nodes["alpha"].tap.wall_ns() // 1_000_000
    assert_mentions(headline(status, status), "shop was suspended on alpha 20 s", "directors")

    assert_mentions(row_of_program(status), "RUNNING (suspended)", "20 s")
    lines = status_lines(status)
    (warning,) = (line for line in lines if line.startswith("warning: alpha suspended"))
    assert_mentions(warning, WEB, "20 s", "gone for good", "supvisors cluster recover")


def test_a_member_reports_its_own_suspension_without_a_director() -> None:
    hosts = (*HOSTS, "delta")
    rules = {WEB: replace(DEFAULT, addresses=("delta", "alpha"))}
    cluster = ExecutingCluster(*hosts, directors=HOSTS, is_star=True, rules=rules, shop=SHOP)
    cluster.seconds(2)
    for name in HOSTS:
        cluster.nodes[name].is_up = False
    set_suspended(cluster, True, "delta")
    cluster.seconds(20)
    status = query(cluster, "get_status", host="delta")
    assert status["application_health"]["shop"] == "Down"
    assert "programs_suspended" in [each["code"] for each in status["warning_details"]]


def test_a_suspension_on_a_lost_host_does_not_affect_the_replacement() -> None:
    cluster = started()
    set_suspended(cluster, True)
    cluster.nodes["alpha"].is_up = False
    cluster.seconds(20)
    fields = fields_of(cluster.nodes["beta"].core)
    assert "suspensions" not in fields
    assert fields["application_health"]["shop"] == "Healthy"


def test_a_suspension_raises_an_alarm_whose_alert_names_the_cause() -> None:
    core = cut_off().nodes["alpha"].core
    view = core.view()
    watch = AlarmWatch()
    watch.assess(0, view, ())
    alarm = AlarmStatus("shop", AlarmState.DOWN)
    assert watch.assess(1, view, ()) == (alarm,)

    alert = alarm_condition(alarm, cluster_summary(view, core.rules, ""))
    assert alert.code == "programs_suspended"
    assert_mentions(alert.text, "alpha suspended shop:web", "20 s", "directors")


def test_why_gives_the_cause_and_duration_of_a_suspension() -> None:
    explanation = cut_off().nodes["alpha"].core.why(WEB)
    assert explanation is not None
    (slot,) = explanation.slots
    assert slot.reason == "suspended"
    assert_mentions(slot.text, "alpha", "20 s", "directors")


def test_metrics_list_a_suspended_process() -> None:
    core = cut_off().nodes["alpha"].core
    samples = cluster_samples(Cluster(), cluster_summary(core.brief_view(), core.rules, ""))
    ((_, lasted_s, *labels),) = (e for e in samples if e[0] == "process_suspended_seconds")
    assert lasted_s >= 20
    assert labels == ["shop", "web", "alpha"]
    assert metrics(core.peer_list("alpha"), core.rules, None, None).processes[0][2] is False


def test_history_has_a_suspension_once_and_its_duration() -> None:
    cluster = cut_off()
    earlier = cluster.nodes["alpha"].outputs
    cluster.start("alpha")
    cluster.nodes["alpha"].outputs[:0] = earlier
    cluster.seconds(2)
    set_suspended(cluster, False)

    began, ended = history(cluster)
    assert (began.code, began.who, began.is_failure) == ("programs_suspended", "alpha", True)
    assert_mentions(f"{began.what} {began.why}", WEB, "directors")
    assert ended.code == "programs_continued"
    assert_mentions(ended.what, WEB, "22 s")


def test_history_does_not_claim_that_a_killed_process_has_continued() -> None:
    cluster = cut_off()
    cluster.report_states(WEB, "alpha", ProcessState.STOPPING, ProcessState.STOPPED)
    codes = [each.code for each in history(cluster)]
    assert codes == ["programs_suspended", "suspended_programs_ended"]


def test_only_a_sudden_loss_of_the_majority_is_predicted_to_suspend() -> None:
    cluster = started()
    core = cluster.nodes["alpha"].core
    assert not suspension_note(core.view(), core.snapshot, "beta")

    cluster.nodes["gamma"].is_up = False
    cluster.seconds(20)
    assert_mentions(suspension_note(core.view(), core.snapshot, "beta"), "shop", "suspended")
    assert not suspension_note(core.view(), core.snapshot, "alpha")
    assert not fencing_warning(core.view(), core.snapshot, {"beta"})


def test_the_rules_show_the_default_and_keep_the_number() -> None:
    rule = query(started(), "get_process_rules", WEB)[0]
    assert (rule["self_fence"], rule["suspends"]) == (0, True)
    assert "self_fence suspend" in describe_rule(rule)


def load_client(cluster: ExecutingCluster, *hosts: str) -> None:
    """Let hosts define the program with a command such as `docker run`."""
    for host in hosts:
        tap = cluster.nodes[host].tap
        info = replace(tap.known["shop", "web"], can_suspend=False)
        cluster.handle_input(host, tap.add("shop", [info]))
    cluster.seconds(2)


@pytest.mark.parametrize(
    ("rule", "hosts", "expected"),
    [
        (DEFAULT, HOSTS, (10, False)),
        (DEFAULT, HOSTS[:2], (0, False)),
        (DEFAULT, HOSTS[:1], (0, False)),
        (replace(DEFAULT, addresses=("alpha",)), HOSTS, (0, False)),
        (replace(DEFAULT, is_suspension_explicit=True), HOSTS, (0, True)),
        (replace(DEFAULT, is_unfenced=True), HOSTS, (0, False)),
        (replace(DEFAULT, self_fence=30), HOSTS, (30, False)),
    ],
)
def test_a_client_gets_auto_only_where_another_program_would_be_suspended(
    rule: ProcessRule, hosts: tuple[str, ...], expected: tuple[int, bool]
) -> None:
    cluster = started(rule, hosts)
    load_client(cluster, *hosts)
    cluster.request("alpha", "restart_application", "shop")
    cluster.seconds(3)

    runs = cluster.nodes["alpha"].tap.runs
    instruction = runs.instruction(WEB)
    assert (instruction.self_fence_s, instruction.suspends) == expected
    run = runs.run(WEB)
    assert run is not None
    assert (run.is_alive, run.self_fence_s) == (True, expected[0])
    (shown,) = query(cluster, "get_process_rules", WEB)
    assert (shown["self_fence"], shown["suspends"]) == expected


def test_a_new_agent_never_tells_the_plugin_that_a_client_is_unfenced() -> None:
    cluster = started()
    load_client(cluster, *HOSTS)
    cluster.start("beta")
    cluster.seconds(3)
    sent = (each for each in cluster.nodes["beta"].outputs if isinstance(each, InstructPlugin))
    assert {program.self_fence_s for each in sent for program in each.instructions.programs} == {10}


def test_a_client_gets_auto_when_a_third_host_joins() -> None:
    cluster = started(hosts=HOSTS[:2])
    load_client(cluster, "alpha", "beta")
    cluster.join("alpha", "gamma")
    load_client(cluster, "gamma")
    assert [e.tap.runs.instruction(WEB).self_fence_s for e in cluster.nodes.values()] == [10] * 3


@pytest.mark.parametrize(("directors", "fence_s"), [(HOSTS, 10), (HOSTS[:1], 0)])
def test_a_member_gives_a_client_the_same_default_as_the_master(
    directors: tuple[str, ...], fence_s: int
) -> None:
    hosts = (*HOSTS, "delta")
    rules = {WEB: DEFAULT}
    cluster = ExecutingCluster(*hosts, directors=directors, is_star=True, rules=rules, shop=SHOP)
    load_client(cluster, *hosts)
    assert {e.tap.runs.instruction(WEB).self_fence_s for e in cluster.nodes.values()} == {fence_s}


@pytest.mark.slow
def test_an_update_does_not_wait_for_a_member_that_still_runs_a_client() -> None:
    hosts = (*HOSTS, "delta")
    rules = {WEB: replace(DEFAULT, addresses=("delta", "alpha"))}
    cluster = RenewingCluster(*hosts, directors=HOSTS, is_star=True, rules=rules, shop=SHOP)
    orchestrator = cluster.nodes["alpha"].core._orchestrator
    orchestrator.slots.rules_at = 1  # only stored rules change the `self_fence` of a run
    load_client(cluster, *hosts)
    cluster.request("alpha", "restart_application", "shop")
    cluster.seconds(3)
    assert cluster.where(WEB) == ["delta"]

    # The new release has an ordinary command, and a standby loads it first.
    tap = cluster.nodes["alpha"].tap
    info = replace(tap.known["shop", "web"], can_suspend=True)
    cluster.handle_input("alpha", tap.add("shop", [info]))
    cluster.seconds(3)

    (outcome,) = orchestrator.control_loop.of_program(WEB).values()
    assert [each.action for each in outcome.commands] == ["self_fence"]
    assert orchestrator.deployments._programs.pending_start(["shop"]) == ""


@pytest.mark.parametrize(
    ("rule", "suspends"),
    [
        (DEFAULT, True),
        (replace(DEFAULT, addresses=("alpha",)), False),
        (replace(DEFAULT, addresses=("alpha", "no-such-host")), False),
    ],
)
def test_only_a_program_that_could_start_elsewhere_is_suspended(
    rule: ProcessRule, suspends: bool
) -> None:
    assert started(rule).nodes["alpha"].tap.runs.instruction(WEB).suspends == suspends


def test_a_replica_is_not_suspended() -> None:
    assert DEFAULT.suspends
    assert not replace(DEFAULT, single=False).suspends


def test_a_paused_program_is_not_suspended() -> None:
    cluster = started()
    cluster.request("alpha", "pause", "shop")
    cluster.seconds(3)
    assert not cluster.nodes["alpha"].tap.runs.instruction(WEB).suspends


def one_of_two_hosts(host: str) -> Any:
    """Return the status on a host whose partner has vanished. The program ran on alpha."""
    cluster = started(hosts=HOSTS[:2])
    cluster.nodes["beta" if host == "alpha" else "alpha"].is_up = False
    cluster.seconds(20)
    return query(cluster, "get_status", host=host)


def test_standby_of_two_hosts_does_not_claim_that_the_program_of_its_lost_partner_runs() -> None:
    status = one_of_two_hosts("beta")
    assert headline(status, status).startswith("shop may be down, because only 1 of 2 hosts")
    assert "RUNNING (last known)" in row_of_program(status)
    assert ":00:" not in row_of_program(status), "its uptime is unknown"


def test_active_one_of_two_hosts_shows_its_own_program_as_running() -> None:
    status = one_of_two_hosts("alpha")
    assert headline(status, status).startswith("This host can take nothing over, because only 1")
    assert "last known" not in row_of_program(status)
