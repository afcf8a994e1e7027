"""Extra arguments belong to a process until it is stopped, whoever starts it meanwhile."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core import Policy
from supvisors.core.inputs import CallReceived, DirectCommand
from supvisors.core.messages import Call, RequestAction
from supvisors.core.outputs import RunLocal, SendCallResult
from supvisors.core.records import Cause, CauseKind, DesiredState
from supvisors.model import BY_COMMAND, ExtraArgs, RunningFailureStrategy
from supvisors.model import ProcessState as S
from tests.core.managed import Managed, ranks
from tests.core.stage import LOCAL, of

WEB = "shop:web"
TOOL = "free:tool"
GIVEN = "one 'two three'"


@pytest.fixture
def it() -> Managed:
    """Return a site where web was stopped, and then started with arguments."""
    moved = RunningFailureStrategy.RESTART_PROCESS
    rules = {
        name: replace(rule, running_failure_strategy=moved) for name, rule in ranks(web=1).items()
    }
    made = Managed(rules, plain=[TOOL])
    made.obey()
    made.ask_master("stop_application", "shop")
    made.obey()
    made.ask_master("start_process", WEB, argument=GIVEN)
    made.obey()
    assert starts(made) == ["", GIVEN]
    return made


def starts(it: Managed, name: str = WEB) -> list[str]:
    """Return the arguments of all starts of a process so far."""
    return [told.argument for told in it.done if (told.verb, told.namespec) == ("start", name)]


def test_a_repair_after_a_crash_starts_it_with_them(it: Managed) -> None:
    it.tell(WEB, LOCAL, S.EXITED, expected=False)
    it.obey()
    assert starts(it)[2:] == [GIVEN]


@pytest.mark.parametrize(
    ("verb", "name"),
    [
        ("restart_application", "shop"),
        ("restart_process", WEB),
        ("rolling_restart", WEB),
        ("drain", LOCAL),
    ],
)
def test_who_restarts_or_moves_it_starts_it_with_them(
    it: Managed, verb: RequestAction, name: str
) -> None:
    it.ask_master(verb, name)
    it.obey()
    assert starts(it)[2:] == [GIVEN]


def test_its_host_is_lost(it: Managed) -> None:
    it.ask_master("drain", LOCAL)
    it.obey()
    assert it.where(WEB) == ("beta",)
    it.lose("beta")
    it.obey()
    assert it.where(WEB) != ()
    assert starts(it)[2:] == [GIVEN, GIVEN]


def test_a_restart_with_others_gives_it_those(it: Managed) -> None:
    it.ask_master("restart_process", WEB, argument="other")
    it.ask_master("restart_application", "shop")
    it.obey()
    it.ask_master("restart_application", "shop")
    it.obey()
    assert starts(it)[2:] == ["other", "other"]


@pytest.mark.parametrize("ends", ["stop_application", "stop", "command"])
def test_a_stop_ends_them(it: Managed, ends: str) -> None:
    match ends:
        case "stop_application":
            it.ask_master("stop_application", "shop")
        case "stop":
            it.wish("stopped", WEB)
        case _:
            it.tell(WEB, LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    it.obey()
    it.ask_master("start_application", "shop")
    it.obey()
    assert starts(it)[2:] == [""]


def test_a_stop_of_what_is_disabled_ends_them_too(it: Managed) -> None:
    it.wish("disabled", WEB)
    it.wish("stopped", WEB)
    it.obey()
    it.wish("auto", WEB)
    it.ask_master("start_application", "shop")
    it.obey()
    assert starts(it)[2:] == [""]


def test_while_it_is_disabled_it_has_them(it: Managed) -> None:
    it.wish("disabled", WEB)
    it.wish("auto", WEB)
    it.ask_master("restart_application", "shop")
    it.obey()
    assert starts(it)[2:] == [GIVEN]


def test_a_start_on_this_host_gives_them(it: Managed) -> None:
    it.wish("stopped", WEB)
    it.obey()
    it.turn(DirectCommand(101, (WEB,), "-v"))
    it.obey()
    it.ask_master("restart_application", "shop")
    it.obey()
    assert starts(it)[2:] == ["-v", "-v"]


def test_a_plain_start_has_none(it: Managed) -> None:
    it.tell(WEB, LOCAL, S.EXITED)
    it.tell(WEB, LOCAL, S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.ask_master("restart_application", "shop")
    it.obey()
    assert starts(it)[2:] == [""]


def test_an_update_that_stops_it_is_no_stop(it: Managed) -> None:
    it.seconds(1)  # so that its last start was seen
    it.update(LOCAL, ["web"])
    it.seconds(2)
    it.obey()
    assert starts(it)[2:] == [GIVEN]


def test_what_no_rule_names_has_them_too(it: Managed) -> None:
    it.ask_master("start_process", TOOL, argument="-v")
    it.obey()
    it.ask_master("restart_process", TOOL)
    it.obey()
    it.wish("stopped", TOOL)
    it.obey()
    it.ask_master("start_process", TOOL)
    it.obey()
    assert starts(it, TOOL) == ["-v", "-v", ""]


def test_they_are_kept_over_a_restart_of_everything(it: Managed) -> None:
    kept = it.core.table.stored[DesiredState(WEB).key]
    assert isinstance(kept, DesiredState)
    assert kept.arguments.arguments == GIVEN


# --- who may add them ------------------------------------------------------------------------


def shut(allowed: ExtraArgs, by_rule: bool = True) -> Managed:
    """Return a site where web runs on alpha, and its arguments are not everybody's affair."""
    strategy = RunningFailureStrategy.RESTART_PROCESS
    own = allowed if by_rule else None
    rule = replace(ranks(web=1)[WEB], running_failure_strategy=strategy, extra_args=own)
    made = Managed({WEB: rule}, policy=None if by_rule else Policy(extra_args=allowed))
    made.obey()
    return made


def ask_of(it: Managed, argument: str, by: str = "gamma") -> CallReceived:
    """Return what a member asks of alpha: to start web with arguments."""
    heartbeat = it.core._coordinator.heartbeats.next_number - 1
    cause = f"operator {by}#1: start {WEB}"
    return CallReceived(
        by, Call(f"{by}-{argument}", "start", WEB, argument, None, "1", heartbeat, 5, cause)
    )


@pytest.mark.parametrize("by_rule", [True, False])
@pytest.mark.parametrize("allowed", list(ExtraArgs))
def test_another_host_adds_arguments_only_where_all_may(allowed: ExtraArgs, by_rule: bool) -> None:
    it = shut(allowed, by_rule)
    it.forget()
    it.turn(ask_of(it, "--other"))
    is_all = allowed is ExtraArgs.ALL
    assert [each.argument for each in of(RunLocal, it.outputs)] == ["--other"] * is_all
    faults = [each.answer.text for each in of(SendCallResult, it.outputs)]
    assert faults == [] if is_all else faults[0].startswith(f"{WEB} accepts")
    it.forget()
    it.turn(ask_of(it, ""))
    assert [each.argument for each in of(RunLocal, it.outputs)] == [""]


@pytest.mark.parametrize("allowed", [ExtraArgs.LOCAL, ExtraArgs.NONE])
def test_nor_does_the_master_take_them(allowed: ExtraArgs) -> None:
    it = shut(allowed)
    response = it.response(it.ask_master("restart_process", WEB, argument=GIVEN))
    assert response is not None
    assert response.text.startswith(f"{WEB} accepts")
    assert it.obey() == []


def test_nor_are_they_smuggled_in_as_a_wish() -> None:
    it = shut(ExtraArgs.LOCAL)
    cause = Cause(10**10, CauseKind.START, arguments="--other")
    it.turn(it.peers["gamma"].got(DesiredState(WEB, start=cause, arguments=cause)))
    it.ask_master("restart_process", WEB)
    it.obey()
    assert starts(it) == ["", ""]


def test_those_given_on_a_host_hold_there_and_go_nowhere_else() -> None:
    it = shut(ExtraArgs.LOCAL)
    it.wish("stopped", WEB)
    it.obey()
    it.turn(DirectCommand(101, (WEB,), "-v"))
    it.obey()
    it.tell(WEB, LOCAL, S.EXITED, expected=False)
    it.obey()
    assert starts(it)[1:] == ["-v", "-v"]
    it.forget()
    it.turn(ask_of(it, "", "beta"))  # as the next master does
    assert [each.argument for each in of(RunLocal, it.outputs)] == ["-v"]
    it.ask_master("drain", LOCAL)
    it.obey()
    assert (it.where(WEB), starts(it)[-1]) == (("beta",), "")
