"""The failure flags of an application that has an `operational_status`."""

from __future__ import annotations

from supvisors.domain.model import ApplicationRule, HealthState, ProcessRule
from supvisors.domain.model import ProcessState as S
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster, ranks

RULES = {**ranks(db=1, web_1=2, web_2=2), "shop:tool": ProcessRule()}
FORMULA = "'db' and any('web_.*')"
NONE = (False, False)
MAJOR = (True, False)
MINOR = (False, True)


def shop(formula: str) -> dict[str, ApplicationRule]:
    return {"shop": ApplicationRule(1, operational_status=formula)}


def flags(it: ManagedCluster) -> tuple[bool, bool]:
    status = it.application("shop")
    return status.major_failure, status.minor_failure


def running(formula: str = FORMULA) -> ManagedCluster:
    it = ManagedCluster(RULES, shop(formula))
    it.run_for(3)
    return it


def crash(it: ManagedCluster, name: str) -> None:
    it.report_states(f"shop:{name}", "alpha", S.EXITED, expected=False)


def test_false_formula_is_no_failure_while_the_application_starts() -> None:
    it = ManagedCluster(RULES, shop(FORMULA))
    assert it.execute_first() == "start shop:db at alpha"
    assert it.where("shop:db") == ("alpha",)
    assert flags(it) == NONE


def test_formula_replaces_required_in_the_flags() -> None:
    it = running()
    it.report_states("shop:tool", "alpha", S.STARTING, S.BACKOFF, S.FATAL)
    assert flags(it) == NONE  # it is not in the start sequence
    crash(it, "web_1")
    assert flags(it) == MINOR
    crash(it, "web_2")
    assert flags(it) == MAJOR
    crash(it, "db")
    assert flags(it) == NONE  # the application is no longer running


def test_expected_exit_is_true() -> None:
    it = running()
    it.report_states("shop:db", "alpha", S.EXITED)
    it.run_for(1)
    assert flags(it) == NONE


def test_process_that_is_not_ready_is_false() -> None:
    it = running()
    for state, expected in ((HealthState.UNHEALTHY, MAJOR), (HealthState.READY, NONE)):
        it.deliver("alpha", it.taps["alpha"].health("shop:db", state))
        assert flags(it) == expected


def test_new_rules_change_the_flags() -> None:
    it = running()
    crash(it, "web_1")
    for formula, expected in (("all('web_.*')", MAJOR), ("'db'", MINOR), ("", MAJOR)):
        it.apply_rules(FixedRules(RULES, shop(formula)))
        it.run_for(1)
        assert flags(it) == expected
