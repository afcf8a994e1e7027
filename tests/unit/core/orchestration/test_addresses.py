"""The hosts that labels, `#` and `@` select in a running cluster."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.domain.notice import Notice
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import Origin
from tests.support.core.desired import Parts
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster, S
from tests.support.core.notices import warned

WEB = "shop:web"


def rule(*addresses: str, single: bool = True) -> ProcessRule:
    restart = RunningFailureStrategy.RESTART_PROCESS
    return ProcessRule(
        start_sequence=1, addresses=addresses, single=single, running_failure_strategy=restart
    )


def set_labels(cluster: ManagedCluster, host: str, *labels: str) -> None:
    cluster.peers[host].heartbeat = replace(cluster.peers[host].heartbeat, labels=labels)
    cluster.seconds(1)


def numbered(cluster: ManagedCluster, host: str, name: str, index: int) -> None:
    """Give a host one program whose name uses `process_num`."""
    cluster.remove_group(host)
    cluster.deliver(
        host, cluster.taps[host].add("shop", [ProcessInfo("shop", name, S.STOPPED, index=index)])
    )


def label_warnings(cluster: ManagedCluster) -> list[Notice]:
    return [each for each in warned(cluster.core.view(), "label_unknown") if each.item == "gpu"]


def test_a_program_starts_as_soon_as_a_host_has_its_label() -> None:
    cluster = ManagedCluster({WEB: rule("@gpu"), "shop:probe": rule("@gpu", single=False)})
    assert cluster.pending() == []
    assert len(label_warnings(cluster)) == 1
    set_labels(cluster, "gamma", "gpu")
    assert sorted(cluster.execute_all()) == ["start shop:probe at gamma", "start shop:web at gamma"]
    assert label_warnings(cluster) == []
    assert dict(cluster.why(WEB).places)["beta"] == "is not among the addresses in its rule"


def test_warns_about_a_program_with_instances_each_for_which_no_host_is_selected() -> None:
    cluster = ManagedCluster({"shop:probe_3": rule("@", single=False)})
    assert warned(cluster.core.view(), "no_allowed_host", "process:shop:probe_3")


def test_a_host_that_is_down_keeps_its_position_in_a_label() -> None:
    rules = {f"shop:web_{n}": replace(rule("#", "@gpu"), start_sequence=0) for n in (0, 1)}
    cluster = ManagedCluster(rules)
    set_labels(cluster, "gamma", "gpu")
    set_labels(cluster, "beta", "gpu")
    cluster.lose("beta")
    cluster.ask_master("start_process", "shop:web_1")
    assert cluster.execute_all() == ["start shop:web_1 at gamma"]
    assert dict(cluster.why("shop:web_0").places) == {
        "alpha": "is not among the addresses in its rule",
        "beta": "is SILENT",
        "gamma": "is not selected: # in its rule selects beta",
    }


def test_a_change_of_labels_moves_no_running_process_but_applies_to_the_next_start() -> None:
    cluster = ManagedCluster({WEB: rule("#", "@gpu")})
    set_labels(cluster, "gamma", "gpu")
    assert cluster.execute_all() == ["start shop:web at gamma"]
    set_labels(cluster, "beta", "gpu")
    assert cluster.run_for(3) == []
    cluster.ask_master("restart_process", WEB)
    assert cluster.execute_all() == ["stop shop:web at gamma", "start shop:web at beta"]


def test_the_crash_of_a_process_on_a_member_that_has_lost_its_label_is_handled() -> None:
    cluster = ManagedCluster({WEB: rule("@gpu")}, directors=("alpha",))
    set_labels(cluster, "gamma", "gpu")
    assert cluster.execute_all() == ["start shop:web at gamma"]
    set_labels(cluster, "gamma")
    set_labels(cluster, "beta", "gpu")
    assert cluster.run_for(3) == []
    cluster.report_states(WEB, "gamma", S.EXITED, expected=False)
    assert cluster.run_for(15) == ["start shop:web at beta"]


def test_the_reported_index_takes_precedence_over_the_number_in_the_name() -> None:
    cluster = ManagedCluster({"shop:disk_01": replace(rule("#"), start_sequence=0)})
    for host in ("alpha", "beta", "gamma"):
        numbered(cluster, host, "disk_01", 0)
    cluster.ask_master("start_process", "shop:disk_01")
    assert cluster.execute_all() == ["start shop:disk_01 at alpha"]


def test_the_index_that_a_member_reports_does_not_move_a_process_off_another_host() -> None:
    cluster = ManagedCluster(
        {"shop:disk_0": replace(rule("#"), start_sequence=0)}, directors=("alpha",)
    )
    numbered(cluster, "gamma", "disk_0", 1)
    cluster.ask_master("start_process", "shop:disk_0")
    assert cluster.execute_all() == ["start shop:disk_0 at alpha"]


def shuts_down(*addresses: str) -> ProcessRule:
    return replace(rule(*addresses), running_failure_strategy=RunningFailureStrategy.SHUTDOWN)


def test_shutdown_overrides_autorestart_once_a_change_of_labels_selects_the_host() -> None:
    cluster = ManagedCluster(
        {"shop:web_1": replace(shuts_down("#", "@gpu", "alpha"), start_sequence=0)}
    )
    set_labels(cluster, "beta", "gpu")
    set_labels(cluster, "gamma", "gpu")
    assert not cluster.taps["alpha"].runs.instruction("shop:web_1").reports_crashes
    set_labels(cluster, "gamma")
    assert cluster.taps["alpha"].runs.instruction("shop:web_1").reports_crashes


@pytest.mark.parametrize("origin", Origin)
def test_on_a_member_shutdown_overrides_autorestart_only_for_the_masters_start(
    origin: Origin,
) -> None:
    member = Parts("member")
    member.processes.reread(FixedRules({WEB: shuts_down("#")}, {"shop": ApplicationRule()}))
    member.install("member", WEB)
    member.elect("alpha")
    member.run_iteration()
    member.report("member", WEB, origin)
    instruction = member.instruction(WEB)
    assert instruction is not None
    assert instruction.reports_crashes == (origin is Origin.MASTER)
