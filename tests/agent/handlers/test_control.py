"""The commands that control: each asks the core for one input, or is refused in Supervisor's
terms with a text that says why, and what to do."""

from __future__ import annotations

from typing import Any

import pytest
from supervisor.xmlrpc import Faults

from supvisors.agent.handlers import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    Strategies,
    perform,
)
from supvisors.core.inputs import DirectCommand, Input, MasterRequest, RemoteQuery
from supvisors.core.messages import Request
from supvisors.core.state.process import ProcessOnAddress
from supvisors.core.view import Intent, PlanStatus
from supvisors.model import (
    ApplicationRule,
    ConciliationStrategy,
    ExtraArgs,
    ProcessInfo,
    ProcessRule,
    ProcessState,
    StartingStrategy,
    SupvisorsState,
    SupvisorsStatus,
)
from tests.agent.handlers.contexts import VIEW, WEB_2, see
from tests.core.fixed_rules import FixedRules

RULES = FixedRules(
    {"web:web_1": ProcessRule(start_sequence=1)}, {"web": ApplicationRule(start_sequence=1)}
)
#: web is managed and has a rank, cron is not managed.
SIGHT = see(VIEW, RULES)
CONFLICT = see(VIEW, RULES, conflicts=("web:web_1",))


def of(sight: CommandContext, **changes: Any) -> CommandContext:
    """Return a sight with fields of its view changed."""
    return see(sight.view, sight.rules, **changes)


def disabled(*names: str, wanted: Any = "disabled", kind: Any = "process") -> CommandContext:
    return of(SIGHT, intents=tuple(Intent(kind, name, wanted, 1, "alpha") for name in names))


def knows(*names: str, address: str = "alpha") -> tuple[ProcessOnAddress, ...]:
    infos = []
    for number, name in enumerate(names):
        group, _, process = name.partition(":")
        infos.append(ProcessInfo(group, process, ProcessState.STOPPED, event_ns=number))
    return tuple(ProcessOnAddress(address, info) for info in infos)


def plea(verb: Any, *names: str, wait: bool = True, **wanted: Any) -> MasterRequest:
    return MasterRequest(5, Request(verb, names, **wanted), wait)


# --- what is asked for ---------------------------------------------------------------------


@pytest.mark.parametrize(
    ("sight", "name", "params", "asked"),
    [
        (SIGHT, "start_application", ["", "web", True], plea("start_application", "web")),
        (
            SIGHT,
            "start_application",
            ["less_loaded", "web", False],
            plea("start_application", "web", strategy="LESS_LOADED", wait=False),
        ),
        (
            SIGHT,
            "restart_application",
            [2, "web", True],
            plea("restart_application", "web", strategy="MOST_LOADED"),
        ),
        (SIGHT, "stop_application", ["web", True], plea("stop_application", "web")),
        (
            SIGHT,
            "start_process",
            ["0", "web:web_2", "-v", False],
            plea("start_process", "web:web_2", strategy="CONFIG", argument="-v", wait=False),
        ),
        (SIGHT, "start_process", ["", "cron", "", True], plea("start_process", "cron:cron")),
        (
            SIGHT,
            "restart_process",
            ["", "web:*", "", True],
            plea("restart_process", "web:web_1", "web:web_2"),
        ),
        (
            SIGHT,
            "rolling_restart",
            ["web:*", 2, True],
            plea("rolling_restart", "web:web_1", at_a_time=2),
        ),
        (
            disabled("web:web_1"),  # it runs: the master leaves it, and names it
            "restart_process",
            ["", "web:*", "", True],
            plea("restart_process", "web:web_1", "web:web_2"),
        ),
        (
            disabled("web:web_2"),
            "restart_process",
            ["", "web:*", "", True],
            plea("restart_process", "web:web_1"),
        ),
        (
            SIGHT,
            "stop_process",
            ["web:*", True],
            plea("stop_process", "web:web_1", "web:web_2"),
        ),
        (
            SIGHT,
            "stop_process",
            ["web:web_2", False],
            plea("stop_process", "web:web_2", wait=False),
        ),
        (
            of(SIGHT, infos=knows("web:web_1")),
            "start_args",
            ["web:web_1", "-v", True],
            DirectCommand(5, ("web:web_1",), "-v"),
        ),
        (
            CONFLICT,
            "conciliate",
            ["SENICIDE"],
            plea("conciliate", strategy="SENICIDE", wait=False),
        ),
        (CONFLICT, "conciliate", [3], plea("conciliate", strategy="RESTART", wait=False)),
        (SIGHT, "restart", [], plea("restart", wait=False)),
        (SIGHT, "shutdown", [], plea("shutdown", wait=False)),
        (SIGHT, "drain", ["beta", True], plea("drain", "beta")),
        (
            disabled("beta", wanted="drained", kind="address"),
            "undrain",
            ["beta"],
            plea("undrain", "beta"),
        ),
        (
            SIGHT,
            "disable",
            ["web:*"],
            plea("disable", "web:web_1", "web:web_2"),
        ),
        (
            disabled("web:web_2"),
            "enable",
            ["web:*"],
            plea("enable", "web:web_2"),
        ),
        (
            SIGHT,
            "restart_on_host",
            ["web:*", "alpha", "-v", False],
            plea("restart_process", "web:web_1", argument="-v", address="alpha", wait=False),
        ),
        (SIGHT, "move_process", ["web:*", "beta", True], plea("move", "web:web_1", address="beta")),
        (CONFLICT, "keep_copy", ["web:*", "beta", True], plea("keep", "web:web_1", address="beta")),
        (
            SIGHT,
            "tail_process",
            ["web:web_1", "", "stdout", 100],
            RemoteQuery(5, "tail", "alpha", "web:web_1", "stdout 100"),
        ),
        (
            SIGHT,
            "tail_process",
            ["cron", "beta", "stderr", 100],
            RemoteQuery(5, "tail", "beta", "cron:cron", "stderr 100"),
        ),
    ],
)
def test_a_command_asks_for_one_input(
    sight: CommandContext, name: str, params: list[object], asked: Input
) -> None:
    wait = perform(sight, name, params)
    assert isinstance(wait, Deferred)
    assert wait.order(5) == asked
    gives_text = name == "tail_process"
    assert wait.answer("") == ("" if gives_text else True)
    assert wait.answer("a") == ("a" if gives_text else True)


def asked_for(sight: CommandContext, name: str, *params: object) -> Any:
    wait = perform(sight, name, params)
    assert isinstance(wait, Deferred)
    return wait.order(5)


def test_without_a_word_conflicts_are_resolved_as_the_option_says() -> None:
    strategies = Strategies(False, StartingStrategy.CONFIG, ConciliationStrategy.INFANTICIDE)
    asked = asked_for(see(CONFLICT.view, RULES, strategies=strategies), "conciliate", "")
    assert asked.wanted.strategy == "INFANTICIDE"


@pytest.mark.parametrize("allowed", list(ExtraArgs))
def test_arguments_are_added_where_rules_and_options_let_one(allowed: ExtraArgs) -> None:
    strategies = Strategies(
        False, StartingStrategy.CONFIG, ConciliationStrategy.USER, extra_args=allowed
    )
    sight = see(VIEW, RULES, strategies=strategies, infos=knows("web:web_1"))
    ways: dict[tuple[Any, ...], bool] = {
        ("start_args", "web:web_1", "-v", True): allowed is not ExtraArgs.NONE,
        ("start_process", "", "web:web_1", "-v", True): allowed is ExtraArgs.ALL,
    }
    for (name, *params), may in ways.items():
        if may:
            assert asked_for(sight, name, *params)
        else:
            with pytest.raises(CommandRejectedError, match="web:web_1 accepts"):
                perform(sight, name, params)


def test_a_disabled_process_is_left_out_of_the_start_of_a_group() -> None:
    asked = asked_for(disabled("web:web_1"), "start_process", "", "web:*", "", True)
    assert asked.wanted.names == ("web:web_2",)


def test_an_application_that_is_being_started_can_be_stopped() -> None:
    idle = of(SIGHT, processes=(), plans=(PlanStatus("p1", "start", "web"),))
    assert asked_for(idle, "stop_application", "web", True) == plea("stop_application", "web")


def test_an_application_that_is_down_can_be_held_down() -> None:
    idle = of(SIGHT, processes=(WEB_2,))
    assert asked_for(idle, "stop_application", "web", True) == plea("stop_application", "web")


def test_what_a_process_wrote_is_read_where_it_ran_last() -> None:
    infos = (*knows("web:web_2", "cron:cron", address="beta"), *knows("cron:cron"))
    asked = asked_for(of(SIGHT, infos=infos), "tail_process", "cron", "", "stdout", 100)
    assert asked.address == "beta"


# --- what is refused -----------------------------------------------------------------------

NO_MASTER = of(SIGHT, master=None, why_no_master="no master: waiting for beta")
NO_QUORUM = of(
    SIGHT,
    has_quorum=False,
    needs_recovery=True,
    why_no_master="no quorum: 1 of 2 hosts can be reached. Hint: bring the missing hosts back",
)
ENDING = of(SIGHT, supvisors=SupvisorsStatus(SupvisorsState.SHUTTING_DOWN))
LONG = "x" * 8001

#: Every command that only a master does, with words that are accepted.
OF_MASTER: list[tuple[str, list[object]]] = [
    ("start_application", ["", "web", True]),
    ("stop_application", ["web", True]),
    ("restart_application", ["", "web", True]),
    ("start_process", ["", "web:web_1", "", True]),
    ("restart_process", ["", "web:web_1", "", True]),
    ("rolling_restart", ["web:*", 1, True]),
    ("start_on_host", ["web:web_2", "beta", "", True]),
    ("restart_on_host", ["web:web_1", "alpha", "", True]),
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
    "rolling_restart",
    "start_on_host",
    "restart_on_host",
    "move_process",
    "drain",
}


def refusal(sight: CommandContext, name: str, *params: object) -> tuple[str, str]:
    with pytest.raises(CommandRejectedError) as error:
        perform(sight, name, params)
    assert hasattr(Faults, error.value.fault), "supervisorctl ends at one that it does not know"
    return error.value.fault, error.value.text


def test_an_application_is_stopped_without_a_master_too() -> None:
    wait = perform(NO_MASTER, "stop_application", ["web", True])
    assert isinstance(wait, Deferred)
    order = wait.order(7)
    assert isinstance(order, MasterRequest)
    assert order.wanted == Request("stop_process", ("web:web_1", "web:web_2"))


@pytest.mark.parametrize(("name", "params"), [r for r in OF_MASTER if r[0] != "stop_application"])
def test_what_a_master_does_needs_one(name: str, params: list[object]) -> None:
    without = of(NO_MASTER, conflicts=("web:web_1",))
    assert refusal(without, name, *params) == ("FAILED", "no master: waiting for beta")
    silent = of(without, why_no_master="")
    assert "supvisors status" in refusal(silent, name, *params)[1]


@pytest.mark.parametrize(("name", "params"), OF_MASTER)
def test_nothing_is_begun_while_everything_ends(name: str, params: list[object]) -> None:
    fault, text = refusal(of(ENDING, conflicts=("web:web_1",)), name, *params)
    assert fault == "SHUTDOWN_STATE"
    assert text.startswith("Supvisors is SHUTTING_DOWN and accepts no new commands. Hint: ")


@pytest.mark.parametrize(("name", "params"), OF_MASTER)
def test_what_starts_something_needs_a_quorum(name: str, params: list[object]) -> None:
    sight = of(NO_QUORUM, conflicts=("web:web_1",))
    if name in STARTING:
        fault, text = refusal(sight, name, *params)
        assert fault == "FAILED"
        assert text.startswith("no quorum: 1 of 2 hosts can be reached")
        assert "bring the missing hosts back" in text
    else:
        assert isinstance(perform(sight, name, params), Deferred)


@pytest.mark.parametrize("sight", [NO_MASTER, NO_QUORUM, ENDING])
def test_what_acts_directly_needs_neither(sight: CommandContext) -> None:
    assert asked_for(sight, "stop_process", "web:web_1", True)
    assert asked_for(of(sight, infos=knows("web:web_1")), "start_args", "web:web_1", "", True)
    assert asked_for(of(sight, infos=knows("web:web_1")), "stop_on_host", "web:*", "alpha", True)
    assert asked_for(sight, "disable", "web:web_1")


UNMANAGED = (
    "cron is not managed: the rules file does not define its start and stop order. Add it to the "
    "rules file, or use 'cron:*' to start or stop its processes directly"
)
UNRANKED = see(VIEW, FixedRules(applications={"web": ApplicationRule()}))


@pytest.mark.parametrize(
    ("sight", "name", "params", "fault", "text"),
    [
        (
            SIGHT,
            "start_application",
            ["", "wep", True],
            "BAD_NAME",
            "no application is named 'wep'; known: cron, web",
        ),
        (
            SIGHT,
            "stop_process",
            ["cron", True],
            "NOT_RUNNING",
            "cron:cron is not running on any host: there is nothing to stop",
        ),
        (SIGHT, "start_application", ["", "cron", True], "FAILED", UNMANAGED),
        (SIGHT, "stop_application", ["cron", True], "FAILED", UNMANAGED),
        (SIGHT, "restart_application", ["", "cron", True], "FAILED", UNMANAGED),
        (
            UNRANKED,
            "start_application",
            ["", "web", True],
            "FAILED",
            "no process of web has a start_sequence above 0, so nothing would start. Hint: set "
            "start_sequence in the rules file, or start 'web:*'",
        ),
        (
            SIGHT,
            "start_process",
            ["FASTEST", "web:web_1", "", True],
            "BAD_ARGUMENTS",
            "unknown starting strategy 'FASTEST'. Hint: choose one of 0 CONFIG, 1 LESS_LOADED, 2 "
            "MOST_LOADED, or omit it to use the configured strategy",
        ),
        (
            SIGHT,
            "start_application",
            [3, "web", True],
            "BAD_ARGUMENTS",
            "unknown starting strategy '3'. Hint: choose one of 0 CONFIG, 1 LESS_LOADED, 2 "
            "MOST_LOADED, or omit it to use the configured strategy",
        ),
        (
            SIGHT,
            "restart_process",
            ["", "web:web_9", "", True],
            "BAD_NAME",
            "no process is named 'web:web_9'; known: cron:cron, web:web_1, web:web_2",
        ),
        (
            SIGHT,
            "start_process",
            ["", "web:web_1", LONG, True],
            "BAD_ARGUMENTS",
            "the extra arguments are too long: the limit is 8000 characters",
        ),
        (
            of(SIGHT, infos=knows("web:web_1")),
            "start_args",
            ["web:web_1", LONG, True],
            "BAD_ARGUMENTS",
            "the extra arguments are too long: the limit is 8000 characters",
        ),
        (
            of(SIGHT, infos=knows("web:web_1", address="beta")),
            "start_args",
            ["web:web_1", "", True],
            "BAD_NAME",
            "web:web_1 is not configured on this host (alpha). Hint: name a host that has the "
            "program, with 'supvisors start web:web_1 --address HOST'",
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
            "rolling_restart",
            ["web:*", 1, True],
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
            SIGHT,
            "rolling_restart",
            ["web:*", 0, True],
            "BAD_ARGUMENTS",
            "cannot restart 0 processes at a time: the number must be 1 or more",
        ),
        (
            SIGHT,
            "rolling_restart",
            ["web:web_2", 1, True],
            "NOT_RUNNING",
            "web:web_2 is not running on any host. Hint: start it with 'supvisors start web:web_2'",
        ),
        (
            see(disabled("web:web_2", wanted="stopped").view, RULES, processes=(WEB_2,)),
            "stop_application",
            ["web", True],
            "NOT_RUNNING",
            "no process of web is running or due to start: there is nothing to stop",
        ),
        (
            SIGHT,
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
            "the USER strategy does not resolve conflicts. Hint: choose one of SENICIDE, "
            "INFANTICIDE, STOP, RESTART, RUNNING_FAILURE",
        ),
        (
            CONFLICT,
            "conciliate",
            ["x"],
            "BAD_ARGUMENTS",
            "unknown conciliation strategy 'x'. Hint: choose one of 0 SENICIDE, 1 INFANTICIDE, 2 "
            "STOP, 3 RESTART, 4 RUNNING_FAILURE, 5 USER, or omit it to use the configured strategy",
        ),
        (
            SIGHT,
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
            SIGHT,
            "undrain",
            ["beta"],
            "FAILED",
            "beta is not drained: there is nothing to undo",
        ),
        (
            SIGHT,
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
            SIGHT,
            "tail_process",
            ["web:*", "", "stdout", 100],
            "BAD_NAME",
            "'web:*' is a group, but this command needs a single process. Hint: choose one of "
            "web:web_1, web:web_2",
        ),
        (
            SIGHT,
            "tail_process",
            ["web:web_1", "omega", "stdout", 100],
            "BAD_NAME",
            "no host is named 'omega'; known: alpha, beta",
        ),
        (
            SIGHT,
            "tail_process",
            ["web:web_1", "", "stdin", 100],
            "BAD_ARGUMENTS",
            "unknown channel 'stdin'. Hint: use stdout or stderr",
        ),
        (
            SIGHT,
            "tail_process",
            ["web:web_1", "", "stdout", 65537],
            "BAD_ARGUMENTS",
            "invalid length 65537: it must be from 1 to 65536 bytes",
        ),
        (
            SIGHT,
            "tail_process",
            ["cron", "", "stdout", 100],
            "BAD_NAME",
            "no host has reported a state for cron:cron. Hint: specify the host",
        ),
    ],
)
def test_what_cannot_be_done_is_refused(
    sight: CommandContext, name: str, params: list[object], fault: str, text: str
) -> None:
    assert refusal(sight, name, *params) == (fault, text)


def test_rejection_without_a_quorum_has_only_one_hint() -> None:
    _, text = refusal(NO_QUORUM, "start_application", "", "web", True)
    assert text.count("Hint:") == 1
    assert "start --here" in text


def test_recovery_on_a_working_master_does_not_refer_to_the_same_host() -> None:
    _, text = refusal(of(SIGHT, master=SIGHT.view.local), "recover_quorum")
    assert "no recovery is needed" in text
