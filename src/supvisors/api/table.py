"""The one table of commands. Routes, roles, OpenAPI and the Python client are read off it.

Must not touch: what a command does.
Invariants: parameters stand in the order of XML-RPC; a command that changes something is a POST.
Tests: tests/api/test_table.py.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any, Final

from supvisors.api import results
from supvisors.api.roles import Role

#: Version of the commands: the first number changes when a command changes or goes.
API_VERSION: Final = "1.5"
PREFIX: Final = "/api/v1"
#: Most that one call reads of a log, in bytes.
OUTPUT_BYTES_MAX: Final = 64 * 1024


@dataclass(frozen=True, slots=True)
class Parameter:
    """One parameter of a command.

    Attributes:
        kind: `str`, `int` or `bool`.
        default: None when the caller has to give a value.
    """

    name: str
    kind: type
    help: str
    default: str | int | bool | None = None


@dataclass(frozen=True, slots=True)
class CommandSpec:
    """One row of the table.

    Attributes:
        role: the smallest role that may call it over HTTP.
        route: method and path below `PREFIX`; '' for a command of supervisord's unix socket alone.
        result: its type; None for a command that only says that it is done.
        only_begins: it answers before its work is done, and has no `wait`.
    """

    name: str
    role: Role
    route: str
    summary: str
    parameters: tuple[Parameter, ...] = ()
    result: Any = None
    only_begins: bool = False

    @property
    def method(self) -> str:
        return self.route.partition(" ")[0]

    @property
    def path(self) -> str:
        return PREFIX + self.route.partition(" ")[2]

    @property
    def acts(self) -> bool:
        """Whether it changes something."""
        return self.method != "GET"

    def is_in_path(self, parameter: Parameter) -> bool:
        return f"{{{parameter.name}}}" in self.route


_ADDRESS = Parameter("name", str, "The name of an address.")
_APPLICATION = Parameter("name", str, "The name of an application.")
_EITHER = Parameter("name", str, "An application, `group:name` or `group:*`.")
_PROCESS = Parameter("namespec", str, "A process, `group:name`.")
_PROCESSES = Parameter("namespec", str, "A process `group:name`, or a whole group `group:*`.")
_STRATEGY = Parameter("strategy", str, "A strategy by name; empty for the one in force.", "")
_ARGS = Parameter("args", str, "Arguments to add to the command line, as in a shell.", "")
_WAIT = Parameter("wait", bool, "Answer when it is done, not when it is ordered.", default=True)
_WHERE = Parameter("address", str, "The host; empty for where the process runs or ran last.", "")
_CHANNEL = Parameter("channel", str, "`stdout` or `stderr`.", "stdout")
_LENGTH = Parameter("length", int, "Most bytes to read.", 1600)
_OFFSET = Parameter("offset", int, "The first byte; a negative one counts from the end.", -1600)
_FILE = Parameter("file", str, "`file` of the answer before, to follow a log that is rotated.", "")
_SECONDS = Parameter("seconds", int, "How far to look back.")
_AT_A_TIME = Parameter("at_a_time", int, "How many processes are down at a time.", 1)
_HOST = Parameter("host", str, "Its host name or IP address.")
_PORT = Parameter("port", int, "Its `internal_port`; 0 for that of the host that is asked.", 0)
_KEY = Parameter("key", str, "Its public key; empty for the one that is held, or for none.", "")
_MINUTES = Parameter("minutes", int, "How long the invitation counts.", 60)
_DIGEST = Parameter("digest", str, "`digest` of the reading whose changes are meant.")
_HOOK = Parameter("name", str, "The name of a hook.")
_ROLE = Parameter("role", str, "The role of the session.", "operate")
_USER = Parameter("user", str, "The name that causes and logs show.", "local")

_WATCH, _VIEW, _OPERATE, _ADMIN = Role

# fmt: off
_ROWS: Final = (
    # --- the site
    CommandSpec("get_api_version", _WATCH, "GET /version",
                "Return the version of the commands.", (), str),
    CommandSpec("get_status", _WATCH, "GET /status",
                "Return the whole site at one instant.", (), results.StatusBody),
    CommandSpec("get_supvisors_state", _WATCH, "GET /supvisors",
                "Return the state of Supvisors.", (), results.StateBody),
    CommandSpec("get_master_address", _WATCH, "GET /master",
                "Return the name of the master, empty without one.", (), str),
    CommandSpec("get_strategies", _WATCH, "GET /strategies",
                "Return the strategies.", (), results.StrategiesBody),
    CommandSpec("get_conflicts", _WATCH, "GET /conflicts",
                "Return the processes that run too often.", (), list[results.ProcessBody]),
    CommandSpec("get_plans", _WATCH, "GET /plans",
                "Return the plans under way.", (), list[results.PlanBody]),
    CommandSpec("get_warnings", _WATCH, "GET /warnings",
                "Return all that an operator should look at.", (), list[str]),
    CommandSpec("get_board", _WATCH, "GET /board",
                "Return all that the event port does not tell.", (), results.BoardBody),
    CommandSpec("get_history", _WATCH, "GET /happenings",
                "Return the history of hosts, masters, plans and orders.",
                (_SECONDS,), list[results.HappeningBody]),
    CommandSpec("conciliate", _OPERATE, "POST /conciliate",
                "Resolve all conflicts.", (_STRATEGY,), only_begins=True),
    CommandSpec("invite", _ADMIN, "POST /site/invite",
                "Return a line by which one new host joins the site.", (_MINUTES,), str),
    CommandSpec("reload_rules", _ADMIN, "POST /rules/reload",
                "Put the rules files in force, on all addresses or on none.", (), str),
    CommandSpec("restart", _ADMIN, "POST /site/restart",
                "Stop everything in order, and restart every supervisord.", only_begins=True),
    CommandSpec("shutdown", _ADMIN, "POST /site/shutdown",
                "Stop everything in order, and shut every supervisord down.", only_begins=True),
    # --- addresses
    CommandSpec("get_all_addresses_info", _WATCH, "GET /addresses",
                "Return all addresses.", (), list[results.AddressBody]),
    CommandSpec("get_address_info", _WATCH, "GET /addresses/{name}",
                "Return one address.", (_ADDRESS,), results.AddressBody),
    CommandSpec("get_host_statistics", _WATCH, "GET /addresses/{name}/statistics",
                "Return CPU, memory, load, disks and network of a host.",
                (_ADDRESS,), results.HostStatistics),
    CommandSpec("get_process_statistics", _WATCH, "GET /addresses/{name}/statistics/processes",
                "Return CPU and memory of the processes of a host.",
                (_ADDRESS,), list[results.ProcessStatistics]),
    CommandSpec("get_statistics_history", _WATCH, "GET /addresses/{name}/statistics/history",
                "Return ten minutes of statistics of a host, and of one process there.",
                (_ADDRESS, replace(_PROCESS, default="")), results.StatisticsHistoryBody),
    CommandSpec("drain", _OPERATE, "POST /addresses/{name}/drain",
                "Move the programs of a host elsewhere, and start none there.", (_ADDRESS, _WAIT)),
    CommandSpec("undrain", _OPERATE, "POST /addresses/{name}/undrain",
                "Let programs start on a drained host again.", (_ADDRESS,)),
    CommandSpec("fence", _ADMIN, "POST /addresses/{name}/fence",
                "Shut an address out.", (_ADDRESS,)),
    CommandSpec("unfence", _ADMIN, "POST /addresses/{name}/unfence",
                "Let a fenced address come back.", (_ADDRESS,)),
    CommandSpec("absent", _ADMIN, "POST /addresses/{name}/absent",
                "Say that a host is switched off, so that no quorum counts it.", (_ADDRESS,)),
    CommandSpec("add_address", _ADMIN, "POST /addresses/{name}/add",
                "Add an address to the site, or replace its key.", (_ADDRESS, _HOST, _PORT, _KEY)),
    CommandSpec("remove_address", _ADMIN, "POST /addresses/{name}/remove",
                "Take an address out of the site.", (_ADDRESS,)),
    # --- the upkeep of a host
    CommandSpec("get_versions", _WATCH, "GET /addresses/{name}/versions",
                "Return what is installed on a host, what runs, and what is to be restarted.",
                (_ADDRESS,), results.VersionsBody),
    CommandSpec("check_configuration", _ADMIN, "POST /addresses/{name}/check",
                "Run `supvisors check` on a host.", (_ADDRESS,), results.CheckBody),
    CommandSpec("reread_configuration", _ADMIN, "POST /addresses/{name}/reread",
                "Have a supervisord read its configuration; return what an update would do.",
                (_ADDRESS,), results.RereadBody),
    CommandSpec("update_groups", _ADMIN, "POST /addresses/{name}/update",
                "Begin the update that a reading has shown.",
                (_ADDRESS, _DIGEST), results.UpdateBody, only_begins=True),
    CommandSpec("get_update", _ADMIN, "GET /addresses/{name}/update",
                "Return how far the last update of a host is.", (_ADDRESS,), results.UpdateBody),
    # --- applications
    CommandSpec("get_all_applications_info", _WATCH, "GET /applications",
                "Return all applications.", (), list[results.ApplicationBody]),
    CommandSpec("get_application_info", _WATCH, "GET /applications/{name}",
                "Return one application.", (_APPLICATION,), results.ApplicationBody),
    CommandSpec("get_application_rules", _WATCH, "GET /applications/{name}/rules",
                "Return the rule of an application.",
                (_APPLICATION,), results.NamedApplicationRule),
    CommandSpec("start_application", _OPERATE, "POST /applications/{name}/start",
                "Start an application in order.", (_STRATEGY, _APPLICATION, _WAIT)),
    CommandSpec("stop_application", _OPERATE, "POST /applications/{name}/stop",
                "Stop an application in order.", (_APPLICATION, _WAIT)),
    CommandSpec("restart_application", _OPERATE, "POST /applications/{name}/restart",
                "Stop an application, then start it.", (_STRATEGY, _APPLICATION, _WAIT)),
    # --- processes
    CommandSpec("get_all_process_info", _WATCH, "GET /processes",
                "Return all processes.", (), list[results.ProcessBody]),
    CommandSpec("get_process_info", _WATCH, "GET /processes/{namespec}",
                "Return some processes.", (_PROCESSES,), list[results.ProcessBody]),
    CommandSpec("get_process_rules", _WATCH, "GET /processes/{namespec}/rules",
                "Return the rules of processes.", (_PROCESSES,), list[results.NamedProcessRule]),
    CommandSpec("get_process_facts", _WATCH, "GET /processes/{namespec}/facts",
                "Return exit code, signal, run time and restarts, for each address.",
                (_PROCESSES,), list[results.FactsBody]),
    CommandSpec("why", _WATCH, "GET /processes/{namespec}/why",
                "Return why a process is as it is.", (_PROCESS,), results.WhyBody),
    CommandSpec("tail_process", _VIEW, "GET /processes/{namespec}/tail",
                "Return the end of the output of a process.",
                (_PROCESS, _WHERE, _CHANNEL, _LENGTH), str),
    CommandSpec("read_output", _VIEW, "GET /processes/{namespec}/output",
                "Return the output of a process from an offset on.",
                (_PROCESS, _WHERE, _CHANNEL, _OFFSET, replace(_LENGTH, default=OUTPUT_BYTES_MAX),
                 _FILE), results.OutputBody),
    CommandSpec("start_process", _OPERATE, "POST /processes/{namespec}/start",
                "Start processes where their rules say.", (_STRATEGY, _PROCESSES, _ARGS, _WAIT)),
    CommandSpec("start_args", _OPERATE, "POST /processes/{namespec}/start-here",
                "Start processes on the host that is asked.", (_PROCESSES, _ARGS, _WAIT)),
    CommandSpec("stop_process", _OPERATE, "POST /processes/{namespec}/stop",
                "Stop processes wherever they run.", (_PROCESSES, _WAIT)),
    CommandSpec("restart_process", _OPERATE, "POST /processes/{namespec}/restart",
                "Stop processes, then start them.", (_STRATEGY, _PROCESSES, _ARGS, _WAIT)),
    CommandSpec("rolling_restart", _OPERATE, "POST /processes/{namespec}/rolling-restart",
                "Restart processes some at a time.", (_PROCESSES, _AT_A_TIME, _WAIT)),
    CommandSpec("enable", _OPERATE, "POST /processes/{namespec}/enable",
                "Let processes be started again.", (_PROCESSES,)),
    CommandSpec("disable", _OPERATE, "POST /processes/{namespec}/disable",
                "Let nobody start processes until they are enabled.", (_PROCESSES,)),
    # --- dry runs
    CommandSpec("plan_start", _WATCH, "GET /plans/start/{name}",
                "Return the orders that a start would give.",
                (_EITHER, _STRATEGY), results.DryRunBody),
    CommandSpec("plan_stop", _WATCH, "GET /plans/stop/{name}",
                "Return the orders that a stop would give.", (_EITHER,), results.DryRunBody),
    CommandSpec("plan_restart", _WATCH, "GET /plans/restart/{name}",
                "Return the orders that a restart would give.",
                (_EITHER, _STRATEGY), results.DryRunBody),
    CommandSpec("plan_rolling_restart", _WATCH, "GET /plans/rolling-restart/{namespec}",
                "Return the orders that a rolling restart would give.",
                (_PROCESSES, _AT_A_TIME), results.DryRunBody),
    CommandSpec("plan_conciliate", _WATCH, "GET /plans/conciliate",
                "Return the orders that a conciliation would give.",
                (_STRATEGY,), results.DryRunBody),
    CommandSpec("plan_drain", _WATCH, "GET /plans/drain/{name}",
                "Return the orders that a drain would give.", (_ADDRESS,), results.DryRunBody),
    CommandSpec("plan_loss", _WATCH, "GET /addresses/{name}/loss",
                "Return the orders that would follow the loss of a host.",
                (_ADDRESS,), results.DryRunBody),
    # --- the door
    CommandSpec("get_hooks", _VIEW, "GET /hooks",
                "Return the hooks of this host with their counts.", (), list[results.HookBody]),
    CommandSpec("test_hook", _ADMIN, "POST /hooks/{name}/test",
                "Send a test message through a hook.", (_HOOK,)),
    CommandSpec("open_session", _ADMIN, "",
                "Return a link that signs a browser in, once.", (_ROLE, _USER), str),
)
# fmt: on

SPECS: Final = {row.name: row for row in _ROWS}
#: The commands that HTTP callers can reach.
ROUTED: Final = {row.name: row for row in _ROWS if row.route}
