"""Tests the control commands: each produces one core input or is rejected with a reason."""

from __future__ import annotations

from typing import Any

import pytest
from supervisor.xmlrpc import Faults

from supvisors.agent.handlers import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    Strategies,
    Survey,
    perform,
)
from supvisors.core.protocol.inputs import DirectCommand, Input, MasterRequest, RemoteQuery
from supvisors.core.state.process import ProcessOnAddress
from supvisors.core.view import Intent, PlanStatus
from supvisors.domain.model import ProcessState, SupvisorsState, SupvisorsStatus
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import (
    ApplicationRule,
    ConciliationStrategy,
    ExtraArgs,
    ProcessRule,
    StartingStrategy,
)
from tests.support.agent.contexts import VIEW, WEB_2, context_for
from tests.support.command_requests import request_of
from tests.support.core.commands import command_for
from tests.support.core.fixed_rules import FixedRules
from tests.support.messages import assert_mentions

RULES = FixedRules(
    {"web:web_1": ProcessRule(start_sequence=1)}, {"web": ApplicationRule(start_sequence=1)}
)
#: web is managed and has a start sequence; cron is not managed.
CONTEXT = context_for(VIEW, RULES)
CONFLICT = context_for(VIEW, RULES, conflicts=("web:web_1",))


def of(context: CommandContext, **changes: Any) -> CommandContext:
    """Return a copy of the context with the given fields of its view replaced."""
    return context_for(context.view, context.rules, **changes)


def disabled(*names: str, wanted: Any = "disabled", kind: Any = "process") -> CommandContext:
    return of(CONTEXT, intents=tuple(Intent(kind, name, wanted, 1, "alpha") for name in names))


def knows(*names: str, address: str = "alpha") -> tuple[ProcessOnAddress, ...]:
    infos = []
    for number, name in enumerate(names):
        group, _, process = name.partition(":")
        infos.append(ProcessInfo(group, process, ProcessState.STOPPED, event_ns=number))
    return tuple(ProcessOnAddress(address, info) for info in infos)


def master_request(action: Any, *names: str, wait: bool = True, **wanted: Any) -> MasterRequest:
    return MasterRequest(5, command_for(action, names, **wanted), wait)


# --- accepted commands ---------------------------------------------------------------------


@pytest.mark.parametrize(
    ("context", "name", "params", "asked"),
    [
        (
            CONTEXT,
            "start_application",
            ["", "web", True],
            master_request("start_application", "web"),
        ),
        (
            CONTEXT,
            "start_application",
            ["less_loaded", "web", False],
            master_request("start_application", "web", strategy="LESS_LOADED", wait=False),
        ),
        (
            CONTEXT,
            "restart_application",
            [2, "web", True],
            master_request("restart_application", "web", strategy="MOST_LOADED"),
        ),
        (CONTEXT, "stop_application", ["web", True], master_request("stop_application", "web")),
        (
            CONTEXT,
            "start_process",
            ["0", "web:web_2", "-v", False],
            master_request(
                "start_process", "web:web_2", strategy="CONFIG", argument="-v", wait=False
            ),
        ),
        (
            CONTEXT,
            "start_process",
            ["", "cron", "", True],
            master_request("start_process", "cron:cron"),
        ),
        (
            CONTEXT,
            "restart_process",
            ["", "web:*", "", True],
            master_request("restart_process", "web:web_1", "web:web_2"),
        ),
        (
            CONTEXT,
            "restart_programs",
            ["web:*", "", "", "", 2, True, 0],
            master_request("rolling_restart", "web:web_1", at_a_time=2),
        ),
        (
            disabled("web:web_1"),  # it is running, so the master skips and reports it
            "restart_process",
            ["", "web:*", "", True],
            master_request("restart_process", "web:web_1", "web:web_2"),
        ),
        (
            disabled("web:web_2"),
            "restart_process",
            ["", "web:*", "", True],
            master_request("restart_process", "web:web_1"),
        ),
        (
            CONTEXT,
            "stop_process",
            ["web:*", True],
            master_request("stop_process", "web:web_1", "web:web_2"),
        ),
        (
            CONTEXT,
            "stop_process",
            ["web:web_2", False],
            master_request("stop_process", "web:web_2", wait=False),
        ),
        (
            of(CONTEXT, infos=knows("web:web_1")),
            "start_args",
            ["web:web_1", "-v", True],
            DirectCommand(5, ("web:web_1",), "-v"),
        ),
        (
            CONFLICT,
            "conciliate",
            ["SENICIDE"],
            master_request("conciliate", strategy="SENICIDE", wait=False),
        ),
        (CONFLICT, "conciliate", [4], master_request("conciliate", strategy="RESTART", wait=False)),
        (CONTEXT, "shutdown", [], master_request("shutdown", wait=False)),
        (CONTEXT, "drain", ["beta", True], master_request("drain", "beta")),
        (
            disabled("beta", wanted="drained", kind="address"),
            "undrain",
            ["beta"],
            master_request("undrain", "beta"),
        ),
        (
            CONTEXT,
            "disable",
            ["web:*"],
            master_request("disable", "web:web_1", "web:web_2"),
        ),
        (
            disabled("web:web_2"),
            "enable",
            ["web:*"],
            master_request("enable", "web:web_2"),
        ),
        (
            CONTEXT,
            "restart_programs",
            ["web:*", "", "alpha", "-v", 0, False, 0],
            master_request(
                "restart_process", "web:web_1", argument="-v", address="alpha", wait=False
            ),
        ),
        (
            CONTEXT,
            "move_process",
            ["web:*", "beta", True],
            master_request("move", "web:web_1", address="beta"),
        ),
        (
            CONFLICT,
            "keep_copy",
            ["web:*", "beta", True],
            master_request("keep", "web:web_1", address="beta"),
        ),
        (
            CONTEXT,
            "tail_process",
            ["web:web_1", "", "stdout", 100],
            RemoteQuery(5, "tail", "alpha", "web:web_1", "stdout 100"),
        ),
        (
            CONTEXT,
            "tail_process",
            ["cron", "beta", "stderr", 100],
            RemoteQuery(5, "tail", "beta", "cron:cron", "stderr 100"),
        ),
    ],
)
def test_control_command_produces_one_core_input(
    context: CommandContext, name: str, params: list[object], asked: Input
) -> None:
    wait = request_of(context, name, params)
    assert isinstance(wait, Deferred)
    assert wait.make_input(5) == asked
    gives_text = name == "tail_process"
    assert wait.make_result("") == ("" if gives_text else True)
    assert wait.make_result("a") == ("a" if gives_text else True)


def asked_for(context: CommandContext, name: str, *params: object) -> Any:
    wait = request_of(context, name, params)
    assert isinstance(wait, Deferred)
    return wait.make_input(5)


def test_conciliate_defaults_to_the_configured_strategy() -> None:
    strategies = Strategies(False, StartingStrategy.CONFIG, ConciliationStrategy.INFANTICIDE)
    asked = asked_for(context_for(CONFLICT.view, RULES, strategies=strategies), "conciliate", "")
    assert asked.wanted.strategy == "INFANTICIDE"


def test_strategy_numbers_are_those_of_classic_supvisors() -> None:
    starting = "CONFIG LESS_LOADED MOST_LOADED LOCAL LESS_LOADED_NODE MOST_LOADED_NODE"
    for number, name in enumerate(starting.split()):
        asked = asked_for(CONTEXT, "start_process", number, "web:web_1", "", True)
        assert asked.wanted.strategy == name
    conciliation = {0: "SENICIDE", 1: "INFANTICIDE", 3: "STOP", 4: "RESTART", 5: "RUNNING_FAILURE"}
    for number, name in conciliation.items():
        assert asked_for(CONFLICT, "conciliate", number).wanted.strategy == name
    with pytest.raises(CommandRejectedError, match="USER"):
        request_of(CONFLICT, "conciliate", [2])


@pytest.mark.parametrize("allowed", list(ExtraArgs))
def test_extra_arguments_are_accepted_only_if_the_policy_allows_them(allowed: ExtraArgs) -> None:
    strategies = Strategies(
        False, StartingStrategy.CONFIG, ConciliationStrategy.USER, extra_args=allowed
    )
    context = context_for(VIEW, RULES, strategies=strategies, infos=knows("web:web_1"))
    ways: dict[tuple[Any, ...], bool] = {
        ("start_args", "web:web_1", "-v", True): allowed is not ExtraArgs.NONE,
        ("start_process", "LOCAL", "web:web_1", "-v", True): allowed is not ExtraArgs.NONE,
        ("start_programs", "web:web_1", "", "alpha", "-v", False, True): allowed
        is not ExtraArgs.NONE,
        ("start_programs", "web:web_1", "", "beta", "-v", False, True): allowed is ExtraArgs.ALL,
    }
    for (name, *params), may in ways.items():
        if may:
            assert asked_for(context, name, *params)
        else:
            with pytest.raises(CommandRejectedError, match="web:web_1 accepts"):
                request_of(context, name, params)


def test_a_disabled_process_is_left_out_of_the_start_of_a_group() -> None:
    asked = asked_for(disabled("web:web_1"), "start_process", "", "web:*", "", True)
    assert asked.wanted.names == ("web:web_2",)


def test_an_application_that_is_being_started_can_be_stopped() -> None:
    idle = of(CONTEXT, processes=(), plans=(PlanStatus("p1", "start", "web"),))
    assert asked_for(idle, "stop_application", "web", True) == master_request(
        "stop_application", "web"
    )


def test_stop_is_accepted_for_an_application_that_has_already_failed() -> None:
    idle = of(CONTEXT, processes=(WEB_2,))
    assert asked_for(idle, "stop_application", "web", True) == master_request(
        "stop_application", "web"
    )


def test_tail_defaults_to_the_host_where_the_process_last_ran() -> None:
    infos = (*knows("web:web_2", "cron:cron", address="beta"), *knows("cron:cron"))
    asked = asked_for(of(CONTEXT, infos=infos), "tail_process", "cron", "", "stdout", 100)
    assert asked.address == "beta"


# --- rejected commands ---------------------------------------------------------------------

NO_MASTER = of(CONTEXT, master=None, why_no_master="no master: waiting for beta")
NO_QUORUM = of(
    CONTEXT,
    has_quorum=False,
    needs_recovery=True,
    why_no_master="no quorum: 1 of 2 hosts can be reached. Hint: bring the missing hosts back",
)
ENDING = of(CONTEXT, supvisors=SupvisorsStatus(SupvisorsState.SHUTTING_DOWN))
LONG = "x" * 8001

#: Every command that needs a master, with valid parameters.
OF_MASTER: list[tuple[str, list[object]]] = [
    ("start_application", ["", "web", True]),
    ("stop_application", ["web", True]),
    ("restart_application", ["", "web", True]),
    ("start_process", ["", "web:web_1", "", True]),
    ("restart_process", ["", "web:web_1", "", True]),
    ("restart_programs", ["web:*", "", "", "", 1, True, 0]),
    ("start_programs", ["web:web_2", "", "beta", "", False, True]),
    ("restart_programs", ["web:web_1", "", "alpha", "", 0, True, 0]),
    ("move_process", ["web:web_1", "beta", True]),
    ("keep_copy", ["web:web_1", "alpha", True]),
    ("conciliate", ["STOP"]),
    ("drain", ["beta", True]),
    ("restart", []),
    ("shutdown", []),
]
STARTING = {
    "start_application",
    "restart_application",
    "start_process",
    "restart_process",
    "start_programs",
    "restart_programs",
    "move_process",
    "drain",
}


def rejection(context: CommandContext, name: str, *params: object) -> tuple[str, str]:
    with pytest.raises(CommandRejectedError) as error:
        request_of(context, name, params)
    assert hasattr(Faults, error.value.fault), "supervisorctl ends at one that it does not know"
    return error.value.fault, error.value.text


def test_stop_application_stops_processes_directly_without_a_master() -> None:
    wait = request_of(NO_MASTER, "stop_application", ["web", True])
    assert isinstance(wait, Deferred)
    order = wait.make_input(7)
    assert isinstance(order, MasterRequest)
    assert order.wanted == command_for(
        "stop_process", ("web:web_1", "web:web_2"), is_for_application=True
    )


def test_stop_all_without_a_master_also_covers_unreported_programs() -> None:
    assert asked_for(NO_MASTER, "stop_all_applications", True) == master_request(
        "stop_process", "web:web_1", "web:web_2", is_for_all=True
    )


@pytest.mark.parametrize(("name", "params"), [r for r in OF_MASTER if r[0] != "stop_application"])
def test_master_command_is_rejected_without_a_master(name: str, params: list[object]) -> None:
    without = of(NO_MASTER, conflicts=("web:web_1",))
    assert rejection(without, name, *params) == ("FAILED", "no master: waiting for beta")
    silent = of(without, why_no_master="")
    assert "supvisors status" in rejection(silent, name, *params)[1]


@pytest.mark.parametrize(("name", "params"), OF_MASTER)
def test_master_command_is_rejected_during_a_shutdown(name: str, params: list[object]) -> None:
    fault, text = rejection(of(ENDING, conflicts=("web:web_1",)), name, *params)
    assert fault == "SHUTDOWN_STATE"
    assert_mentions(text, "SHUTTING_DOWN", "Hint: ")


@pytest.mark.parametrize(("name", "params"), OF_MASTER)
def test_command_that_starts_processes_is_rejected_without_a_quorum(
    name: str, params: list[object]
) -> None:
    context = of(NO_QUORUM, conflicts=("web:web_1",))
    if name in STARTING:
        fault, text = rejection(context, name, *params)
        assert fault == "FAILED"
        assert_mentions(text, "no quorum", "1 of 2")

        # `start --here` would run a second copy beside the one on the missing host.
        assert "--here" not in text
        assert ("'supervisorctl start'" in text) == (name != "drain")
        assert "bring the missing hosts back" in text
    else:
        assert isinstance(perform(context, name, params), Survey if name == "restart" else Deferred)


@pytest.mark.parametrize("context", [NO_MASTER, NO_QUORUM, ENDING])
def test_direct_command_needs_neither_master_nor_quorum(context: CommandContext) -> None:
    assert asked_for(context, "stop_process", "web:web_1", True)
    assert asked_for(of(context, infos=knows("web:web_1")), "start_args", "web:web_1", "", True)
    assert asked_for(of(context, infos=knows("web:web_1")), "stop_programs", "web:*", "alpha", True)
    assert asked_for(context, "disable", "web:web_1")


UNRANKED = context_for(VIEW, FixedRules(applications={"web": ApplicationRule()}))


UNMANAGED = (
    "cron is not managed, so it has no start and stop order. Give it the option failover, or use "
    "'cron:*' to start or stop its processes directly"
)


@pytest.mark.parametrize(
    ("context", "name", "params", "fault", "text"),
    [
        (
            CONTEXT,
            "start_application",
            ["", "wep", True],
            "BAD_NAME",
            "no application is named 'wep'. Did you mean 'web'?",
        ),
        (
            CONTEXT,
            "stop_process",
            ["cron", True],
            "NOT_RUNNING",
            "cron:cron is not running on any host: there is nothing to stop",
        ),
        (CONTEXT, "start_application", ["", "cron", True], "FAILED", UNMANAGED),
        (CONTEXT, "stop_application", ["cron", True], "FAILED", UNMANAGED),
        (CONTEXT, "restart_application", ["", "cron", True], "FAILED", UNMANAGED),
        (
            UNRANKED,
            "start_application",
            ["", "web", True],
            "FAILED",
            "no process of web has a start_sequence above 0, so nothing would start. Hint: set "
            "start_sequence in its rules, or start 'web:*'",
        ),
        (
            CONTEXT,
            "start_process",
            ["FASTEST", "web:web_1", "", True],
            "BAD_ARGUMENTS",
            "unknown starting strategy 'FASTEST'. Hint: choose one of 0 CONFIG, 1 LESS_LOADED, 2 "
            "MOST_LOADED, 3 LOCAL, 4 LESS_LOADED_NODE, 5 MOST_LOADED_NODE, or omit it to use the "
            "configured strategy",
        ),
        (
            CONTEXT,
            "start_application",
            [6, "web", True],
            "BAD_ARGUMENTS",
            "unknown starting strategy '6'. Hint: choose one of 0 CONFIG, 1 LESS_LOADED, 2 "
            "MOST_LOADED, 3 LOCAL, 4 LESS_LOADED_NODE, 5 MOST_LOADED_NODE, or omit it to use the "
            "configured strategy",
        ),
        (
            CONTEXT,
            "restart_process",
            ["", "web:web_9", "", True],
            "BAD_NAME",
            "no process is named 'web:web_9'. Did you mean 'web:web_2'?",
        ),
        (
            CONTEXT,
            "start_process",
            ["", "web:web_1", LONG, True],
            "BAD_ARGUMENTS",
            "the extra arguments are too long: the limit is 8000 characters",
        ),
        (
            of(CONTEXT, infos=knows("web:web_1")),
            "start_args",
            ["web:web_1", LONG, True],
            "BAD_ARGUMENTS",
            "the extra arguments are too long: the limit is 8000 characters",
        ),
        (
            of(CONTEXT, infos=knows("web:web_1", address="beta")),
            "start_args",
            ["web:web_1", "", True],
            "BAD_NAME",
            "web:web_1 is not configured on this host (alpha). Hint: name a host that has the "
            "program, with 'supvisors start web:web_1 --host HOST'",
        ),
        (
            disabled("web:web_1"),
            "start_process",
            ["", "web:web_1", "", True],
            "FAILED",
            "web:web_1 is disabled. Hint: run 'supvisors enable web:web_1' first",
        ),
        (
            disabled("web:web_1", "web:web_2"),
            "restart_programs",
            ["web:*", "", "", "", 1, True, 0],
            "FAILED",
            "web:* is disabled. Hint: run 'supvisors enable web:*' first",
        ),
        (
            disabled("web:web_1"),
            "start_args",
            ["web:web_1", "", True],
            "FAILED",
            "web:web_1 is disabled. Hint: run 'supvisors enable web:web_1' first",
        ),
        (
            CONTEXT,
            "restart_programs",
            ["web:*", "", "", "", -1, True, 0],
            "BAD_ARGUMENTS",
            "cannot restart -1 processes at a time: the number must be 1 or more",
        ),
        (
            CONTEXT,
            "restart_programs",
            ["web:web_2", "", "", "", 1, True, 0],
            "NOT_RUNNING",
            "web:web_2 is not running on any host. Hint: start it with 'supvisors start web:web_2'",
        ),
        (
            context_for(disabled("web:web_2", wanted="stopped").view, RULES, processes=(WEB_2,)),
            "stop_application",
            ["web", True],
            "NOT_RUNNING",
            "no process of web is running or due to start: there is nothing to stop",
        ),
        (
            CONTEXT,
            "conciliate",
            ["SENICIDE"],
            "FAILED",
            "there is no conflict to resolve: no process runs on more hosts than its rule allows",
        ),
        (
            CONFLICT,
            "conciliate",
            [""],
            "BAD_ARGUMENTS",
            "a strategy is needed, and the USER strategy does not resolve conflicts. "
            "Hint: choose one of SENICIDE, "
            "INFANTICIDE, STOP, RESTART, RUNNING_FAILURE",
        ),
        (
            CONFLICT,
            "conciliate",
            ["x"],
            "BAD_ARGUMENTS",
            "unknown conciliation strategy 'x'. Hint: choose one of 0 SENICIDE, 1 INFANTICIDE, 2 "
            "USER, 3 STOP, 4 RESTART, 5 RUNNING_FAILURE, or omit it to use the configured strategy",
        ),
        (
            CONTEXT,
            "drain",
            ["omega", True],
            "BAD_NAME",
            "no host is named 'omega'; known: alpha, beta",
        ),
        (
            disabled("beta", wanted="drained", kind="address"),
            "drain",
            ["beta", True],
            "FAILED",
            "beta is already drained. Hint: run 'supvisors undrain beta' to undo that",
        ),
        (
            CONTEXT,
            "undrain",
            ["beta"],
            "FAILED",
            "beta is not drained: there is nothing to undo",
        ),
        (
            CONTEXT,
            "undrain",
            ["omega"],
            "BAD_NAME",
            "no host is named 'omega'; known: alpha, beta",
        ),
        (
            disabled("web:web_1", wanted="stopped"),
            "enable",
            ["web:web_1"],
            "FAILED",
            "web:web_1 is not disabled: there is nothing to enable",
        ),
        (
            disabled("web:web_1"),
            "disable",
            ["web:web_1"],
            "FAILED",
            "web:web_1 is already disabled. Hint: run 'supvisors enable web:web_1' to undo that",
        ),
        (
            CONTEXT,
            "tail_process",
            ["web:*", "", "stdout", 100],
            "BAD_NAME",
            "'web:*' is a group, but this command needs a single process. Hint: choose one of "
            "web:web_1, web:web_2",
        ),
        (
            CONTEXT,
            "tail_process",
            ["web:web_1", "omega", "stdout", 100],
            "BAD_NAME",
            "no host is named 'omega'; known: alpha, beta",
        ),
        (
            CONTEXT,
            "tail_process",
            ["web:web_1", "", "stdin", 100],
            "BAD_ARGUMENTS",
            "unknown channel 'stdin'. Hint: use stdout or stderr",
        ),
        (
            CONTEXT,
            "tail_process",
            ["web:web_1", "", "stdout", 65537],
            "BAD_ARGUMENTS",
            "invalid length 65537: it must be from 1 to 65536 bytes",
        ),
        (
            CONTEXT,
            "tail_process",
            ["cron", "", "stdout", 100],
            "BAD_NAME",
            "no host has reported a state for cron:cron. Hint: specify the host",
        ),
    ],
)
def test_invalid_control_command_is_rejected_with_a_reason(
    context: CommandContext, name: str, params: list[object], fault: str, text: str
) -> None:
    assert rejection(context, name, *params) == (fault, text)


def test_rejection_without_a_quorum_has_only_one_hint() -> None:
    _, text = rejection(NO_QUORUM, "start_application", "", "web", True)
    assert text.count("Hint:") == 1
    assert "supervisorctl start" in text


def test_quorum_recovery_on_a_working_master_is_rejected_as_unnecessary() -> None:
    _, text = rejection(of(CONTEXT, master=CONTEXT.view.local), "recover_quorum")
    assert "no recovery is needed" in text


@pytest.mark.parametrize("arguments", ["--name O'Brien", '"', "a\\"])
def test_a_restart_with_invalid_quoting_is_rejected_before_it_stops(arguments: str) -> None:
    with pytest.raises(CommandRejectedError) as error:
        request_of(CONTEXT, "restart_process", ["", "web:web_1", arguments, True])
    assert error.value.fault == "INCORRECT_PARAMETERS"
