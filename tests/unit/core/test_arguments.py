"""Tests that a process keeps its extra arguments across restarts until it is stopped."""

from __future__ import annotations

from dataclasses import replace

import msgspec
import pytest

from supvisors.bus.validation import InvalidValueError, check_call
from supvisors.core import Policy
from supvisors.core.operators.commands.programs import StartPrograms
from supvisors.core.protocol.inputs import CallReceived, DirectCommand
from supvisors.core.protocol.messages import Call
from supvisors.core.protocol.outputs import RunLocal, SendCallResult
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ExtraArgs, RunningFailureStrategy
from supvisors.domain.runs import BY_COMMAND, CauseCode, ProcessCause
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL, of

WEB = "shop:web"
TOOL = "free:tool"
GIVEN = "one 'two three'"


@pytest.fixture
def cluster() -> ManagedCluster:
    """Return a cluster where web was stopped and then started with extra arguments."""
    moved = RunningFailureStrategy.RESTART_PROCESS
    rules = {
        name: replace(rule, running_failure_strategy=moved) for name, rule in ranks(web=1).items()
    }
    made = ManagedCluster(rules, plain=[TOOL])
    made.execute_all()
    made.ask_master("stop_application", "shop")
    made.execute_all()
    made.ask_master("start_process", WEB, argument=GIVEN)
    made.execute_all()
    assert starts(made) == ["", GIVEN]
    return made


def starts(cluster: ManagedCluster, name: str = WEB) -> list[str]:
    """Return the arguments of all starts of a process so far."""
    return [
        sent.argument for sent in cluster.done if (sent.action, sent.namespec) == ("start", name)
    ]


def test_restart_after_a_crash_keeps_the_extra_arguments(cluster: ManagedCluster) -> None:
    cluster.report_states(WEB, LOCAL, S.EXITED, expected=False)
    cluster.execute_all()
    assert starts(cluster)[2:] == [GIVEN]


@pytest.mark.parametrize(
    ("action", "name"),
    [
        ("restart_application", "shop"),
        ("restart_process", WEB),
        ("rolling_restart", WEB),
        ("drain", LOCAL),
    ],
)
def test_restart_or_drain_keeps_the_extra_arguments(
    cluster: ManagedCluster, action: str, name: str
) -> None:
    cluster.ask_master(action, name)
    cluster.execute_all()
    assert starts(cluster)[2:] == [GIVEN]


def test_failover_keeps_the_extra_arguments(cluster: ManagedCluster) -> None:
    cluster.ask_master("drain", LOCAL)
    cluster.execute_all()
    assert cluster.where(WEB) == ("beta",)
    cluster.lose("beta")
    cluster.execute_all()
    assert cluster.where(WEB) != ()
    assert starts(cluster)[2:] == [GIVEN, GIVEN]


def test_restart_with_new_arguments_replaces_the_old_ones(cluster: ManagedCluster) -> None:
    cluster.ask_master("restart_process", WEB, argument="other")
    cluster.ask_master("restart_application", "shop")
    cluster.execute_all()
    cluster.ask_master("restart_application", "shop")
    cluster.execute_all()
    assert starts(cluster)[2:] == ["other", "other"]


@pytest.mark.parametrize("ends", ["stop_application", "stop", "command"])
def test_stop_clears_the_extra_arguments(cluster: ManagedCluster, ends: str) -> None:
    match ends:
        case "stop_application":
            cluster.ask_master("stop_application", "shop")
        case "stop":
            cluster.set_intent("stopped", WEB)
        case _:
            cluster.report_states(WEB, LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    cluster.execute_all()
    cluster.ask_master("start_application", "shop")
    cluster.execute_all()
    assert starts(cluster)[2:] == [""]


def test_stop_of_a_disabled_program_clears_the_extra_arguments(cluster: ManagedCluster) -> None:
    cluster.set_intent("disabled", WEB)
    cluster.set_intent("stopped", WEB)
    cluster.execute_all()
    cluster.set_intent("auto", WEB)
    cluster.ask_master("start_application", "shop")
    cluster.execute_all()
    assert starts(cluster)[2:] == [""]


def test_disable_and_enable_keep_the_extra_arguments(cluster: ManagedCluster) -> None:
    cluster.set_intent("disabled", WEB)
    cluster.set_intent("auto", WEB)
    cluster.ask_master("restart_application", "shop")
    cluster.execute_all()
    assert starts(cluster)[2:] == [GIVEN]


def test_direct_start_sets_the_extra_arguments(cluster: ManagedCluster) -> None:
    cluster.set_intent("stopped", WEB)
    cluster.execute_all()
    cluster.handle_input(DirectCommand(101, (WEB,), "-v"))
    cluster.execute_all()
    cluster.ask_master("restart_application", "shop")
    cluster.execute_all()
    assert starts(cluster)[2:] == ["-v", "-v"]


def test_supervisorctl_start_clears_the_extra_arguments(cluster: ManagedCluster) -> None:
    cluster.report_states(WEB, LOCAL, S.EXITED)
    cluster.report_states(WEB, LOCAL, S.STARTING, S.RUNNING, cause=BY_COMMAND)
    cluster.ask_master("restart_application", "shop")
    cluster.execute_all()
    assert starts(cluster)[2:] == [""]


def test_update_keeps_the_extra_arguments(cluster: ManagedCluster) -> None:
    cluster.seconds(1)  # so that its last start was seen
    cluster.update(LOCAL, ["web"])
    cluster.seconds(2)
    cluster.execute_all()
    assert starts(cluster)[2:] == [GIVEN]


def test_unmanaged_program_keeps_its_extra_arguments_until_it_is_stopped(
    cluster: ManagedCluster,
) -> None:
    cluster.ask_master("start_process", TOOL, argument="-v")
    cluster.execute_all()
    cluster.ask_master("restart_process", TOOL)
    cluster.execute_all()
    cluster.set_intent("stopped", TOOL)
    cluster.execute_all()
    cluster.ask_master("start_process", TOOL)
    cluster.execute_all()
    assert starts(cluster, TOOL) == ["-v", "-v", ""]


def test_extra_arguments_are_stored_in_the_replicated_table(cluster: ManagedCluster) -> None:
    kept = cluster.core.table.stored[DesiredState(WEB).key]
    assert isinstance(kept, DesiredState)
    assert kept.arguments.arguments == GIVEN


# --- restricted arguments ----------------------------------------------------------------


def shut(allowed: ExtraArgs, by_rule: bool = True) -> ManagedCluster:
    """Return a cluster where web runs on alpha with the given `extra_args` policy."""
    strategy = RunningFailureStrategy.RESTART_PROCESS
    own = allowed if by_rule else None
    rule = replace(ranks(web=1)[WEB], running_failure_strategy=strategy, extra_args=own)
    made = ManagedCluster({WEB: rule}, policy=None if by_rule else Policy(extra_args=allowed))
    made.execute_all()
    return made


def ask_of(cluster: ManagedCluster, argument: str, by: str = "gamma") -> CallReceived:
    """Return a call from another host that starts web on alpha with extra arguments."""
    heartbeat = cluster.core._coordinator.heartbeats.next_number - 1
    call = Call(
        f"{by}-{argument}",
        "start",
        WEB,
        argument,
        None,
        "1",
        heartbeat,
        5,
        ProcessCause(text="forged text"),
    )
    return CallReceived(
        by, replace(call, command=Cause(0, CauseKind.START, f"{by}#1", subject=WEB))
    )


def test_cause_of_a_direct_start_is_formatted_by_the_called_host(cluster: ManagedCluster) -> None:
    cluster.forget()
    cluster.handle_input(ask_of(cluster, ""))
    assert [each.cause for each in of(RunLocal, cluster.outputs)] == [
        ProcessCause(
            CauseCode.OPERATOR, f"an operator started {WEB}", "start_process request gamma#1"
        )
    ]


@pytest.mark.parametrize("by_rule", [True, False])
@pytest.mark.parametrize("allowed", list(ExtraArgs))
def test_arguments_from_another_host_are_accepted_only_if_extra_args_is_all(
    allowed: ExtraArgs, by_rule: bool
) -> None:
    cluster = shut(allowed, by_rule)
    cluster.forget()
    cluster.handle_input(ask_of(cluster, "--other"))
    is_all = allowed is ExtraArgs.ALL
    assert [each.argument for each in of(RunLocal, cluster.outputs)] == ["--other"] * is_all
    faults = [each.answer.text for each in of(SendCallResult, cluster.outputs)]
    assert faults == [] if is_all else faults[0].startswith(f"{WEB} accepts")
    cluster.forget()
    cluster.handle_input(ask_of(cluster, ""))
    assert [each.argument for each in of(RunLocal, cluster.outputs)] == [""]


@pytest.mark.parametrize("allowed", [ExtraArgs.LOCAL, ExtraArgs.NONE])
def test_master_rejects_restricted_extra_arguments(allowed: ExtraArgs) -> None:
    cluster = shut(allowed)
    response = cluster.response(cluster.ask_master("restart_process", WEB, argument=GIVEN))
    assert response is not None
    assert response.text.startswith(f"{WEB} accepts")
    assert cluster.execute_all() == []


def test_restricted_arguments_in_a_peers_desired_state_are_ignored() -> None:
    cluster = shut(ExtraArgs.LOCAL)
    cause = Cause(10**10, CauseKind.START, arguments="--other")
    cluster.handle_input(
        cluster.peers["gamma"].got(DesiredState(WEB, start=cause, arguments=cause))
    )
    cluster.ask_master("restart_process", WEB)
    cluster.execute_all()
    assert starts(cluster) == ["", ""]


def test_local_arguments_apply_only_on_their_own_host() -> None:
    cluster = shut(ExtraArgs.LOCAL)
    cluster.set_intent("stopped", WEB)
    cluster.execute_all()
    cluster.handle_input(DirectCommand(101, (WEB,), "-v"))
    cluster.execute_all()
    cluster.report_states(WEB, LOCAL, S.EXITED, expected=False)
    cluster.execute_all()
    assert starts(cluster)[1:] == ["-v", "-v"]
    cluster.forget()
    cluster.handle_input(ask_of(cluster, "", "beta"))  # as the next master does
    assert [each.argument for each in of(RunLocal, cluster.outputs)] == ["-v"]
    cluster.ask_master("drain", LOCAL)
    cluster.execute_all()
    assert (cluster.where(WEB), starts(cluster)[-1]) == (("beta",), "")


def test_a_peer_cannot_pass_its_arguments_off_as_the_masters_own() -> None:
    request = StartPrograms((WEB,), by=f"{LOCAL}#1", keeps_arguments=True)
    call = Call("gamma-1", "request", "", "", None, "1", 1, 5, request=request)
    check_call(call)
    with pytest.raises(InvalidValueError, match="extra arguments"):
        check_call(replace(call, request=msgspec.structs.replace(request, extra_args="--other")))
