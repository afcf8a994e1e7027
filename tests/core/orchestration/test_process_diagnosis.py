"""Which processes operators are warned of: those that fail, lack, or run too often."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core import Policy
from supvisors.core.cluster.diagnosis import lasting
from supvisors.model import (
    BY_COMMAND,
    ApplicationRule,
    ConciliationStrategy,
    ProcessRule,
    RunningFailureStrategy,
)
from supvisors.model import ProcessState as S
from tests.core.managed import Managed, ranks
from tests.core.stage import LOCAL

WEB = "shop:web"
DB = "shop:db"


def warnings(it: Managed, about: str = "") -> list[str]:
    return [each for each in it.core.view().warnings if each.startswith(about)]


def shop(**rule: object) -> Managed:
    """Return a shop that runs: two required programs, of which `web` has more of a rule."""
    rules = ranks(db=1, web=2)
    rules[WEB] = replace(rules[WEB], **rule)  # type: ignore[arg-type]
    it = Managed(rules, plain=("tool:tool",))
    it.obey()
    assert warnings(it) == []
    return it


def test_what_has_failed_with_its_reason_until_it_runs() -> None:
    it = shop()
    it.tell(WEB, LOCAL, S.EXITED, expected=False)
    (warning,) = warnings(it)
    assert warning.startswith(
        "shop:web is EXITED for 0 s: it ended, on alpha. Not restarted because "
        "running_failure_strategy is CONTINUE (the default). Hint: "
    )
    assert "run 'supvisors start shop:web' to start it" in warning
    it.ask_master("start_process", WEB)
    it.obey()
    assert warnings(it) == []


def test_what_is_fatal_whether_a_rule_names_it_or_not() -> None:
    it = shop()
    it.tell("tool:tool", LOCAL, S.STARTING, S.BACKOFF, S.FATAL)
    (warning,) = warnings(it)
    assert warning.startswith(
        "tool:tool is FATAL for 0 s: Supervisor gave up: it ended, on alpha. Hint: "
    )


def test_what_no_rule_names_may_end_as_it_likes() -> None:
    it = shop()
    it.tell("tool:tool", LOCAL, S.STARTING, S.RUNNING, S.EXITED, expected=False)
    assert warnings(it) == []


def test_a_program_of_many_hosts_that_is_fatal_on_one() -> None:
    it = shop()
    it.tell("tool:tool", LOCAL, S.STARTING, S.RUNNING)
    it.tell("tool:tool", "beta", S.STARTING, S.BACKOFF, S.FATAL)
    (warning,) = warnings(it)
    assert warning.startswith(
        "tool:tool is FATAL on beta for 0 s: Supervisor gave up: it ended. Hint: "
    )


def test_what_was_fatal_on_one_host_and_runs_on_another_is_well() -> None:
    it = shop()
    it.tell(WEB, "beta", S.STARTING, S.BACKOFF, S.FATAL)
    assert warnings(it) == []


def test_what_was_lost_with_its_host() -> None:
    it = shop(addresses=("beta",))
    it.lose("beta")
    (warning,) = warnings(it, WEB)
    assert "shop:web is FATAL" in warning
    assert (
        "its host beta was lost. Not moved because running_failure_strategy is CONTINUE (the "
        "default). Hint: bring beta back"
    ) in warning


def test_what_fits_nowhere() -> None:
    it = Managed(ranks(web=1), {"shop": ApplicationRule(0)}, only={WEB: ("beta",)})
    it.wish("drained", "beta")
    it.ask_master("start_application", "shop")
    it.obey()
    it.seconds(5)
    (warning,) = warnings(it, WEB)
    assert "no host can run it" in warning
    assert "beta is drained" in warning


def test_what_an_operator_stopped_is_no_matter_unless_what_runs_needs_it() -> None:
    it = shop()
    it.wish("stopped", WEB)
    it.tell(WEB, LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    (warning,) = warnings(it)
    assert ("stopped by an operator on alpha. Hint: run 'supvisors start shop:web'") in warning
    it.wish("disabled", WEB)
    assert "'supvisors enable shop:web'" in warnings(it)[0]
    it.wish("stopped", DB)
    it.tell(DB, LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert warnings(it) == [], "all of it is stopped on purpose"


def test_program_that_runs_although_it_is_recorded_as_stopped() -> None:
    it = shop(required=False)
    it.wish("stopped", WEB)
    it.seconds(1)
    (warning,) = warnings(it)
    assert warning.startswith(
        "still running although recorded as stopped (operator alpha#1: stop_process shop:web): "
        "shop:web on alpha. Hint: "
    )
    it.obey()
    assert warnings(it) == []


def test_an_optional_program_that_an_operator_stopped() -> None:
    it = shop(required=False)
    it.tell(WEB, LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert it.application("shop").minor_failure
    assert warnings(it) == []


def test_what_a_failure_strategy_has_stopped() -> None:
    it = shop(running_failure_strategy=RunningFailureStrategy.STOP_APPLICATION)
    it.tell(WEB, LOCAL, S.EXITED, expected=False)
    it.obey()
    assert [each.split(":")[1].split()[0] for each in warnings(it)] == ["db", "web"]
    assert "STOP_APPLICATION" in warnings(it, DB)[0]


def test_what_nobody_has_asked_for() -> None:
    it = Managed(ranks(web=1), {"shop": ApplicationRule(0)}, plain=("tool:tool",))
    assert warnings(it) == []


def test_what_a_plan_sees_to() -> None:
    it = Managed(ranks(db=1, web=2))
    assert it.pending() == ["start shop:db at alpha"]
    assert warnings(it) == []


def test_a_job_that_is_done() -> None:
    it = Managed({WEB: ProcessRule(required=True, start_sequence=1, wait_exit=True)})
    it.answers[WEB] = (S.STARTING, S.RUNNING, S.EXITED)
    it.obey()
    assert warnings(it) == []


def test_two_copies_of_what_shall_have_one() -> None:
    rules = ranks(web=1)
    it = Managed(rules, policy=Policy(conciliation=ConciliationStrategy.USER))
    it.obey()
    it.tell(WEB, "beta", S.STARTING, S.RUNNING)
    (warning,) = warnings(it)
    assert warning.startswith("shop:web has been running on alpha and beta for 0 s, ")
    assert "'supvisors conciliate STRATEGY'" in warning
    assert "INFANTICIDE keeps the oldest copy (on alpha)" in warning
    assert "SENICIDE keeps the newest copy (on beta)" in warning
    assert all(f" {name} stops all" in warning for name in ("RESTART", "STOP", "RUNNING_FAILURE"))
    it.tell(WEB, "beta", S.STOPPING, S.STOPPED)
    assert warnings(it) == []


def test_a_copy_that_lacks() -> None:
    it = Managed({WEB: ProcessRule(required=True, start_sequence=1, single=False)})
    it.obey()
    assert warnings(it) == []
    it.tell(WEB, "beta", S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert warnings(it) == [
        "shop:web is not running on beta, although its rule requires a copy there: it was stopped "
        f"on beta ({BY_COMMAND}). Hint: to start it, run 'supvisors start shop:web --address beta'"
    ]
    it.wish("drained", "beta")
    assert warnings(it) == []


@pytest.mark.parametrize(
    ("seconds", "words"),
    [(-1, "0 s"), (119, "119 s"), (120, "2 min"), (7200, "2 h"), (172_800, "2 days")],
)
def test_times_in_words(seconds: float, words: str) -> None:
    assert lasting(seconds) == words


def test_a_program_that_was_removed_from_its_only_allowed_host() -> None:
    it = shop(addresses=("beta",), required=False)
    it.update("beta", ["db"])
    it.live(5)  # the update could still add it again
    (warning,) = warnings(it, WEB)
    assert "the program was removed from beta. Hint: " in warning


def test_warning_names_the_lost_host_and_not_the_replicas_that_were_stopped() -> None:
    it = Managed({WEB: ProcessRule(start_sequence=1, single=False)})
    it.obey()
    for host in (LOCAL, "beta"):
        it.ask_master("stop_process", WEB, address=host)
        it.obey()
    it.lose("gamma")
    (warning,) = warnings(it, WEB)
    assert "its host gamma was lost" in warning
