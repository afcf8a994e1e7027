"""The supervisorctl plugin: argument parsing, usage errors, faults and result formatting.

The commands run in Supervisor's real Controller, and their RPC calls are recorded.
"""

from __future__ import annotations

import io
from types import SimpleNamespace
from typing import Any
from xmlrpc.client import Fault

import pytest
from supervisor import rpcinterface
from supervisor.supervisorctl import Controller, DefaultControllerPlugin, LSBInitExitStatuses
from supervisor.xmlrpc import Faults

from supvisors import supvisorsctl
from supvisors.api.table import SPECS
from supvisors.supervisorctl import _explain_rejections, make_supvisors_controller_plugin
from supvisors.supervisorctl.arguments import usage
from supvisors.supervisorctl.commands import COMMANDS
from supvisors.supervisorctl.rendering import table, tree


class Server:
    """A fake supervisord that returns canned responses and records the calls."""

    def __init__(self) -> None:
        self.answers: dict[str, Any] = {}
        self.calls: list[tuple[Any, ...]] = []
        self.supervisor = SimpleNamespace(getVersion=lambda: rpcinterface.API_VERSION)
        self.supvisors = self

    def __getattr__(self, method: str) -> Any:
        def call(*params: Any) -> Any:
            self.calls.append((method, *params))
            answer = self.answers.get(method, True)
            if isinstance(answer, Fault):
                raise answer
            return answer

        return call


@pytest.fixture
def server() -> Server:
    return Server()


def run(
    server: Server,
    line: str,
    interactive: bool = False,
    factory: Any = make_supvisors_controller_plugin,
) -> tuple[str, int]:
    """Run a line of supervisorctl; return what it prints, and its exit status."""
    options: Any = SimpleNamespace(
        prompt="supervisor",
        plugin_factories=[
            ("default", DefaultControllerPlugin, {}),
            ("supvisors", factory, {}),
        ],
        interactive=interactive,
        getServerProxy=lambda: server,
    )
    printed = io.StringIO()
    controller = Controller(options, stdout=printed)
    controller.onecmd(line)
    return printed.getvalue(), controller.exitstatus


# --- words ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("line", "call", "printed"),
    [
        ("sstart_application eyes", ("start_application", "", "eyes", True), "eyes: started"),
        (
            "sstart_application --nowait --strategy=LESS_LOADED eyes",
            ("start_application", "LESS_LOADED", "eyes", False),
            "eyes: will be started",
        ),
        (
            "srestart_application --strategy=1 eyes",
            ("restart_application", 1, "eyes", True),
            "eyes: restarted",
        ),
        ("sstop_application eyes", ("stop_application", "eyes", True), "eyes: stopped"),
        (
            "sstart_process g:n  --more 'two  words' ",
            ("start_process", "", "g:n", "--more 'two  words'", True),
            "g:n: started",
        ),
        ("sstart_process g:n", ("start_process", "", "g:n", "", True), "g:n: started"),
        ("srestart_process n", ("restart_process", "", "n", "", True), "n: restarted"),
        (
            "sstart_args --nowait n -v",
            ("start_args", "n", "-v", False),
            "n: will be started",
        ),
        ("sstop_process g:*", ("stop_process", "g:*", True), "g:*: stopped"),
        ("sconciliate 3", ("conciliate", 3), "3: conciliation started"),
        ("sconciliate", ("conciliate", ""), "conciliation started"),
        ("sconciliate STOP", ("conciliate", "STOP"), "STOP: conciliation started"),
        ("senable g:n", ("enable", "g:n"), "g:n: enabled"),
        ("sdisable g:n", ("disable", "g:n"), "g:n: disabled"),
        ("srestart", ("restart",), "restarting"),
        ("sshutdown", ("shutdown",), "shutting down"),
    ],
)
def test_a_command_calls_its_method(
    server: Server, line: str, call: tuple[Any, ...], printed: str
) -> None:
    assert run(server, line) == (f"{printed}\n", LSBInitExitStatuses.SUCCESS)
    assert server.calls == [call]


@pytest.mark.parametrize(
    ("line", "call"),
    [
        ("stail g:n", ("tail_process", "g:n", "", "stdout", 1600)),
        ("stail --host=beta g:n", ("tail_process", "g:n", "beta", "stdout", 1600)),
        (
            "stail --bytes=99 --address=beta g:n stderr",
            ("tail_process", "g:n", "beta", "stderr", 99),
        ),
    ],
)
def test_tail_output_is_printed_unchanged(server: Server, line: str, call: tuple[Any, ...]) -> None:
    server.answers["tail_process"] = "one\n  two\n"
    assert run(server, line) == ("one\n  two\n", LSBInitExitStatuses.SUCCESS)
    assert server.calls == [call]


@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("sstart_application", "<application> is missing"),
        ("sstart_application --nowait", "<application> is missing"),
        ("sstart_application eyes ears", "unexpected argument 'ears'"),
        ("sstate now", "unexpected argument 'now'"),
        ("sstop_process --strategy=STOP n", "unknown option --strategy"),
        ("sstop_process --nowait=1 n", "invalid option --nowait=1. Hint: use --nowait"),
        ("sstart_process --strategy n", "invalid option --strategy. Hint: use --strategy=STRATEGY"),
        ("stail --bytes=two n", "--bytes=two: invalid literal"),
    ],
)
def test_invalid_arguments_are_rejected_with_the_usage(server: Server, line: str, why: str) -> None:
    name = line.split()[0]
    printed, status = run(server, line)
    assert f"Error: {name}: {why}" in printed
    assert f"{usage(COMMANDS[name].params)}\t" in printed
    assert (status, server.calls) == (LSBInitExitStatuses.INVALID_ARGS, [])


def test_a_plan_takes_the_name_as_an_argument(server: Server) -> None:
    assert run(server, "splan_start shop")[1] == LSBInitExitStatuses.SUCCESS
    assert server.calls[0][:2] == ("plan_start", "shop")


@pytest.mark.parametrize("name", COMMANDS)
def test_each_command_matches_its_method_signature_and_has_help(server: Server, name: str) -> None:
    command = COMMANDS[name]
    spec = SPECS[command.method]
    assert spec.required_count <= len(command.params.split()) <= len(spec.parameters)
    if command.method_for_name:
        assert len(SPECS[command.method_for_name].parameters) == 1
    printed, _ = run(server, f"help {name}")
    assert printed.splitlines()[-1].startswith(name)
    assert SPECS[command.method].help in printed


def test_no_command_shadows_a_builtin(server: Server) -> None:
    own = {name[3:] for name in dir(DefaultControllerPlugin) if name.startswith("do_")}
    assert own.isdisjoint(COMMANDS)
    assert "status <name>" in run(server, "help status")[0]
    printed, _ = run(server, "help")
    assert "supvisors commands" in printed
    assert set(COMMANDS) <= set(printed.split())


@pytest.mark.parametrize(("answer", "asked"), [("y", 1), ("yes", 1), ("n", 0), ("", 0)])
@pytest.mark.parametrize("name", ["srestart", "sshutdown"])
def test_cluster_restart_and_shutdown_need_confirmation_when_interactive(
    server: Server, monkeypatch: pytest.MonkeyPatch, name: str, answer: str, asked: int
) -> None:
    monkeypatch.setattr("builtins.input", lambda _question: answer)
    run(server, name, interactive=True)
    assert len(server.calls) == asked


# --- faults --------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("fault", "status"),
    [
        ("BAD_NAME", LSBInitExitStatuses.GENERIC),
        ("FAILED", LSBInitExitStatuses.GENERIC),
        ("NOT_RUNNING", LSBInitExitStatuses.NOT_RUNNING),
        ("ABNORMAL_TERMINATION", LSBInitExitStatuses.NOT_RUNNING),
        ("UNKNOWN_METHOD", LSBInitExitStatuses.UNIMPLEMENTED_FEATURE),
    ],
)
def test_a_fault_is_printed_with_its_reason(server: Server, fault: str, status: int) -> None:
    server.answers["stop_process"] = Fault(getattr(Faults, fault), f"{fault}: a reason")
    assert run(server, "sstop_process g:n") == (f"g:n: ERROR ({fault}: a reason)\n", status)


def test_a_supervisord_without_the_plugin_is_reported_with_a_hint(server: Server) -> None:
    server.answers["get_conflicts"] = Fault(Faults.UNKNOWN_METHOD, "UNKNOWN_METHOD")
    printed, status = run(server, "sconflicts")
    assert "has no method supvisors.get_conflicts. Hint: add [rpcinterface:supvisors]" in printed
    assert status == LSBInitExitStatuses.UNIMPLEMENTED_FEATURE


def test_an_unknown_plugin_option_is_reported() -> None:
    printed: list[str] = []
    controller = SimpleNamespace(output=printed.append, options=SimpleNamespace(plugins=[]))
    make_supvisors_controller_plugin(controller, colour="red")
    assert "'colour'" in printed[0]


# --- results -------------------------------------------------------------------------------

ADDRESS = {"address_name": "alpha", "statename": "RUNNING", "loading": 12}
APPLICATION = {
    "application_name": "eyes",
    "statename": "STARTING",
    "major_failure": True,
    "minor_failure": True,
}
PROCESS = {
    "application_name": "eyes",
    "process_name": "left",
    "statename": "RUNNING",
    "addresses": ["alpha", "beta"],
}


def test_statuses_are_printed_as_tables(server: Server) -> None:
    server.answers = {
        "get_all_addresses_info": [ADDRESS, {**ADDRESS, "address_name": "b", "loading": 0}],
        "get_address_info": ADDRESS,
        "get_all_applications_info": [APPLICATION],
        "get_process_info": [PROCESS],
        "get_all_process_info": [],
    }
    assert run(server, "saddresses")[0] == (
        "alpha  RUNNING  loading 12%\nb      RUNNING  loading 0%\n"
    )
    assert run(server, "saddresses alpha beta")[0] == "alpha  RUNNING  loading 12%\n" * 2
    assert server.calls[-2:] == [("get_address_info", "alpha"), ("get_address_info", "beta")]
    assert run(server, "sapplications")[0] == "eyes  STARTING  major and minor failure\n"
    assert run(server, "sprocesses eyes:left")[0] == "eyes:left  RUNNING  alpha, beta\n"
    assert run(server, "sprocesses")[0] == "none\n"


def test_sstatus_prints_state_processes_and_warnings(server: Server) -> None:
    server.answers["get_status"] = {
        "supvisors": {"statename": "OPERATION"},
        "master": "",
        "addresses": [ADDRESS],
        "applications": [APPLICATION],
        "processes": [PROCESS],
        "warnings": ["beta and alpha differ"],
    }
    printed, _ = run(server, "sstatus")
    assert printed.splitlines()[0] == "OPERATION, master none"
    for line in ("eyes:left  RUNNING  alpha, beta", "WARNING: beta and alpha differ"):
        assert line in printed.splitlines()


def test_nested_values_are_printed_as_an_indented_tree() -> None:
    value = {
        "rule": {"addresses": ["a", "b"], "required": False, "none": []},
        "last": [{"state": "FATAL", "why": "two\nlines"}, {"state": "STOPPED", "refused": {}}],
        "text": "two\nlines",
        "empty": "",
    }
    assert tree(value) == [
        "rule:",
        "  addresses: a, b",
        "  required: False",
        "  none: none",
        "last:",
        "  - state: FATAL",
        "    why:",
        "      two",
        "      lines",
        "  - state: STOPPED",
        "    refused:",
        "text:",
        "  two",
        "  lines",
        "empty: -",
    ]
    assert tree([]) == table([]) == ["none"]
    assert tree(["a", "b"]) == ["- a", "- b"]
    assert tree("1.1") == ["1.1"]
    assert tree({"date_ms": 1_769_860_800_123.0}) == ["date_ms: 1769860800123"]
    assert tree(0.5) == ["0.5"]


# --- the aliases of classic Supvisors ------------------------------------------------------

CLASSIC = supvisorsctl.make_supvisors_controller_plugin


@pytest.mark.parametrize(
    ("line", "equivalent"),
    [
        ("master", "smaster"),
        ("strategies", "sstrategies"),
        ("conflicts", "sconflicts"),
        ("address_status", "saddresses"),
        ("instance_status all", "saddresses"),
        ("instance_status a b", "saddresses a; saddresses b"),
        ("application_info shop", "sapplications shop"),
        ("application_rules a b", "sapplication_rules a; sapplication_rules b"),
        ("process_rules g:*", "sprocess_rules g:*"),
        ("conciliate STOP", "sconciliate STOP"),
        (
            "start_application LOCAL a b",
            "sstart_application --strategy=LOCAL a; sstart_application --strategy=LOCAL b",
        ),
        ("restart_application 1 a", "srestart_application --strategy=1 a"),
        ("stop_application a b", "sstop_application a; sstop_application b"),
        ("start_process CONFIG g:a", "sstart_process --strategy=CONFIG g:a"),
        ("restart_process CONFIG g:a", "srestart_process --strategy=CONFIG g:a"),
        ("stop_process g:a g:b", "sstop_process g:a; sstop_process g:b"),
        ("start_args g:a -x 'y  z'", "sstart_args g:a -x 'y  z'"),
        ("start_process_args 0 g:a --x y", "sstart_process --strategy=0 g:a --x y"),
        (
            "start_any_process 0 ^a b$",
            "sstart_any_process --strategy=0 ^a; sstart_any_process --strategy=0 b$",
        ),
        ("start_any_process_args 0 ^a -x y", "sstart_any_process --strategy=0 ^a -x y"),
        ("test_start_application LOCAL a", "splan_start --strategy=LOCAL a"),
        ("test_start_process CONFIG g:a", "splan_start --strategy=CONFIG g:a"),
        ("restart_sequence", "srestart_sequence"),
        ("loglevel debug", "schange_log_level debug"),
        ("sreload", "srestart"),
        ("sversion", "sversion"),
    ],
)
def test_a_classic_alias_calls_and_prints_the_same_as_our_command(
    line: str, equivalent: str
) -> None:
    ours = Server()
    classic = Server()
    for each in (ours, classic):
        each.answers = {"get_all_addresses_info": [], "get_address_info": []}
        each.answers |= {"get_application_info": [], "start_any_process": "g:chosen"}
    printed = "".join(run(ours, each)[0] for each in equivalent.split("; "))
    assert run(classic, line, factory=CLASSIC) == (printed, LSBInitExitStatuses.SUCCESS)
    assert classic.calls == ours.calls != []
    name = line.split()[0]
    assert run(classic, f"help {name}", factory=CLASSIC)[0].splitlines()[-1].startswith(name)


def test_a_classic_alias_for_all_processes_leaves_out_the_agent(server: Server) -> None:
    server.answers["get_all_process_info"] = [
        {"application_name": name, "process_name": name} for name in ("camera", "supvisors")
    ]
    assert run(server, "stop_process all", factory=CLASSIC)[0] == "camera:camera: stopped\n"


@pytest.mark.parametrize("line", ["start_application", "start_any_process CONFIG", "loglevel"])
def test_a_classic_alias_rejects_missing_arguments(server: Server, line: str) -> None:
    printed, status = run(server, line, factory=CLASSIC)
    assert "is missing" in printed
    assert (status, server.calls) == (LSBInitExitStatuses.INVALID_ARGS, [])


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("shop:db", "spawn error"),
        ("shop:db is disabled", "disabled"),
        ("shop:db has self_fence", "shop:db has self_fence"),
    ],
)
def test_start_shows_a_rejection_whatever_its_wording(text: str, shown: str) -> None:
    own = DefaultControllerPlugin(None)  # type: ignore[arg-type]  # it prints nothing here
    _explain_rejections(own)
    fault = {"status": Faults.SPAWN_ERROR, "description": f"SPAWN_ERROR: {text}"}
    assert own._startresult({**fault, "group": "shop", "name": "db"}) == f"shop:db: ERROR ({shown})"
