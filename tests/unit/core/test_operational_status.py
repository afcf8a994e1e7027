"""The failure flags of an application that has an `operational_status`."""

from __future__ import annotations

from supvisors.domain.model import HealthState
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ApplicationRule, ProcessRule
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster, ranks

RULES = {**ranks(db=1, web_1=2, web_2=2), "shop:tool": ProcessRule()}
FORMULA = "'db' and any('web_.*')"
NONE = (False, False)
MAJOR = (True, False)
MINOR = (False, True)


def shop(formula: str) -> dict[str, ApplicationRule]:
    return {"shop": ApplicationRule(1, operational_status=formula)}


def flags(cluster: ManagedCluster) -> tuple[bool, bool]:
    status = cluster.application("shop")
    return status.major_failure, status.minor_failure


def running(formula: str = FORMULA) -> ManagedCluster:
    cluster = ManagedCluster(RULES, shop(formula))
    cluster.run_for(3)
    return cluster


def crash(cluster: ManagedCluster, name: str) -> None:
    cluster.report_states(f"shop:{name}", "alpha", S.EXITED, expected=False)


def test_false_formula_is_no_failure_while_the_application_starts() -> None:
    cluster = ManagedCluster(RULES, shop(FORMULA))
    assert cluster.execute_first() == "start shop:db at alpha"
    assert cluster.where("shop:db") == ("alpha",)
    assert flags(cluster) == NONE


def test_formula_replaces_required_in_the_flags() -> None:
    cluster = running()
    cluster.report_states("shop:tool", "alpha", S.STARTING, S.BACKOFF, S.FATAL)
    assert flags(cluster) == NONE  # it is not in the start sequence
    crash(cluster, "web_1")
    assert flags(cluster) == MINOR
    crash(cluster, "web_2")
    assert flags(cluster) == MAJOR
    crash(cluster, "db")
    assert flags(cluster) == NONE  # the application is no longer running


def test_expected_exit_is_true() -> None:
    cluster = running()
    cluster.report_states("shop:db", "alpha", S.EXITED)
    cluster.run_for(1)
    assert flags(cluster) == NONE


def test_process_that_is_not_ready_is_false() -> None:
    cluster = running()
    for state, expected in ((HealthState.UNHEALTHY, MAJOR), (HealthState.READY, NONE)):
        cluster.deliver("alpha", cluster.taps["alpha"].health("shop:db", state))
        assert flags(cluster) == expected


def test_new_rules_change_the_flags() -> None:
    cluster = running()
    crash(cluster, "web_1")
    for formula, expected in (("all('web_.*')", MAJOR), ("'db'", MINOR), ("", MAJOR)):
        cluster.apply_rules(FixedRules(RULES, shop(formula)))
        cluster.run_for(1)
        assert flags(cluster) == expected
