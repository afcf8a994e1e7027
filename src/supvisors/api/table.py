"""The table of commands, from which XML-RPC, REST, the clients and their documentation derive.

Parameters are listed in their XML-RPC order. A command that changes state must be a POST.
The plugin imports this module and the result types, so they may use only the standard library.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Any, Final

from supvisors.api import results
from supvisors.api.roles import Role

#: The API version. The major number increases when a command is changed or removed.
API_VERSION: Final = "3.0"
PREFIX: Final = "/api/v1"
#: Maximum number of bytes that one call reads from a log.
OUTPUT_BYTES_MAX: Final = 64 * 1024
#: A `file` of no host. As after a move, `read_output` then begins at the start of the process.
RUN_START: Final = "0@*"
XMLRPC_TYPES: Final = {str: "string", bool: "boolean", int: "int", list: "array"}


class Routing(Enum):
    """Where a command runs if it is sent to a member."""

    DIRECTOR = auto()
    #: On the member. Directors do not accept the command from a member.
    LOCAL = auto()
    #: On the member if the parameter `address`, or else `name`, selects it; or on a director.
    NAMED_HOST = auto()
    #: On the member if the parameter `here` is set for processes; otherwise on a director.
    HERE = auto()


@dataclass(frozen=True, slots=True)
class Parameter:
    """One parameter of a command.

    Attributes:
        kind: `str`, `int` or `bool`.
        default: None when the caller has to give a value.
        is_text_or_number: XML-RPC accepts both a string and an integer.
    """

    name: str
    kind: type
    help: str
    default: str | int | bool | None = None
    is_text_or_number: bool = False

    @property
    def kinds(self) -> tuple[type, ...]:
        """The types that the handler receives."""
        return (str, int) if self.is_text_or_number else (self.kind,)


@dataclass(frozen=True, slots=True)
class CommandSpec:
    """The definition of one command.

    Attributes:
        role: the lowest role that may call it over HTTP.
        route: the HTTP method and the path below `PREFIX`; '' if the command is available only on
            supervisord's Unix socket.
        result: the result type, or None if the command only reports completion.
        is_asynchronous: the command returns before its work is done, and has no `wait` parameter.
        is_slow: the command has no `wait` parameter, but may take longer than the normal timeout of
            an XML-RPC call.
        takes_file: a parameter is the content of a file, so the request may be large.
        is_stop: the command only stops processes, so a later stop does not cancel it.
        secret_keys: keys of the result that need the role `view`, because they may hold passwords.
        details: further help, which follows the summary.
    """

    name: str
    role: Role
    route: str
    summary: str
    parameters: tuple[Parameter, ...] = ()
    result: Any = None
    is_asynchronous: bool = False
    is_slow: bool = False
    takes_file: bool = False
    is_stop: bool = False
    routing: Routing = Routing.DIRECTOR
    secret_keys: tuple[str, ...] = ()
    details: str = ""

    @property
    def help(self) -> str:
        return f"{self.summary} {self.details}".strip()

    @property
    def required_count(self) -> int:
        """How many parameters XML-RPC requires: a caller can omit only trailing ones."""
        return max((n for n, p in enumerate(self.parameters, 1) if p.default is None), default=0)

    @property
    def signature(self) -> str:
        """The XML-RPC method with its parameters and their defaults."""
        declared = (
            each.name if index < self.required_count else f"{each.name}={each.default!r}"
            for index, each in enumerate(self.parameters)
        )
        return f"{self.name}({', '.join(declared)})"

    @property
    def method(self) -> str:
        return self.route.partition(" ")[0]

    @property
    def path(self) -> str:
        return PREFIX + self.route.partition(" ")[2]

    @property
    def is_mutating(self) -> bool:
        """Whether the command changes state, as opposed to being a query."""
        return self.method != "GET"

    def is_in_path(self, parameter: Parameter) -> bool:
        return f"{{{parameter.name}}}" in self.route

    def with_defaults(self, given: Sequence[object]) -> list[object]:
        """Return the parameters of a call, followed by the optional ones that it has omitted."""
        omitted = self.parameters[len(given) :] if len(given) >= self.required_count else ()
        return [*given, *(each.default for each in omitted)]

    def by_name(self, params: Sequence[object]) -> dict[str, object]:
        """Return the parameters of a call by name. Their number and types are not checked."""
        return {each.name: value for each, value in zip(self.parameters, params, strict=False)}


_ADDRESS = Parameter("name", str, "The name of a host in the cluster.")
_APPLICATION = Parameter("name", str, "The name of an application.")
_EITHER = Parameter("name", str, "An application name, a process as `group:name`, or `group:*`.")
_NAMES = Parameter("names", str, "Applications or processes, separated by commas.")
_PROCESS = Parameter("namespec", str, "A process, as `group:name`.")
_PROCESSES = Parameter("namespec", str, "A process as `group:name`, or a whole group as `group:*`.")
_STRATEGY = Parameter(
    "strategy",
    str,
    "The name of a strategy; leave it empty to use the configured strategy.",
    "",
    is_text_or_number=True,
)
_ARGS = Parameter("args", str, "Extra command-line arguments, quoted as in a shell.", "")
_WAIT = Parameter(
    "wait",
    bool,
    "Return when the command has finished, not as soon as it is accepted.",
    default=True,
)
_WHERE = Parameter(
    "address",
    str,
    "The name of a host; leave it empty for the host where the process runs or last ran.",
    "",
)
_TARGET = Parameter("address", str, "The name of the host to which the command applies.")
_ONLY_ON = Parameter("address", str, "Act only on this host; leave it empty for no limit.", "")
_HERE = Parameter(
    "here",
    bool,
    "Start processes on the called host, even without a master; for an application, use LOCAL.",
    default=False,
)
_ROLLING = Parameter("rolling", int, "Restart this many processes at a time; 0 means all.", 0)
#: The default time for which a new process must run before a rollout continues.
HEALTHY_TIME_S: Final = 10
HEALTHY_TIME_MAX_S: Final = 86_400
_HEALTHY_TIME = Parameter(
    "healthy_time",
    int,
    "With `rolling`, for how many seconds each new process must run without a failure.",
    HEALTHY_TIME_S,
)
#: A command and its preview take the same parameters.
_START = (_EITHER, _STRATEGY, _ONLY_ON, _ARGS, _HERE)
_STOP = (_EITHER, _ONLY_ON)
_RESTART = (_EITHER, _STRATEGY, _ONLY_ON, _ARGS, _ROLLING)
#: The pairs of these parameters that cannot be combined.
_EXCLUSIVE: Final = (
    ("address", "here"),
    ("address", "rolling"),
    ("address", "strategy"),
    ("here", "strategy"),
    ("rolling", "args"),
)
_SIGNAL = Parameter("signal", str, "A name such as `HUP`, or a number.", is_text_or_number=True)
_ACTION = Parameter("action", str, "`move` or `keep`.")
_CHANNEL = Parameter("channel", str, "`stdout` or `stderr`.", "stdout")
_LENGTH = Parameter("length", int, "The maximum number of bytes to read.", 1600)
_OFFSET = Parameter(
    "offset",
    int,
    "The byte offset to start at; negative counts from the end.",
    -1600,
    is_text_or_number=True,
)
_FILE = Parameter(
    "file",
    str,
    "Pass the previous response's `file` value to detect log rotation.",
    "",
)
_SECONDS = Parameter("seconds", int, "How many seconds of history to return.")
_SKIP_SECONDS = Parameter("skip_seconds", int, "How many of the latest seconds to leave out.", 0)
_WITH_ENTRIES = Parameter("with_entries", bool, "List the entries of each incident.", default=False)
_HOST = Parameter(
    "host", str, "The DNS name or IP address of the host; may be empty for a removed host."
)
_PORT = Parameter(
    "port",
    int,
    "The host's `internal_port`; 0 means the same port as on the host that receives the call.",
    0,
)
_KEY = Parameter(
    "key", str, "The host's public key; leave it empty to keep the stored key, if any.", ""
)
_MINUTES = Parameter("minutes", int, "How many minutes the invitation is valid.", 60)
_INVITED = Parameter(
    "name", str, "The name of the new host; leave it empty to let that host choose one.", ""
)
_ADDRESSES = Parameter("names", str, "The names of hosts, separated by commas.")
_ONLY_DEAD = Parameter(
    "only_dead", bool, "Remove no host unless all of them are dead.", default=False
)
#: The shortest default time for which a deployment waits for a host, beyond the healthy time.
DEPLOYMENT_TIMEOUT_S: Final = 300
_DEPLOYED_HOSTS = (
    Parameter("hosts", str, "The hosts to include, separated by commas; empty for all.", ""),
    Parameter("without", str, "The hosts to skip, separated by commas.", ""),
)
_DEPLOYMENT_OPTIONS = (
    Parameter("at_a_time", int, "How many hosts with running programs update together.", 1),
    Parameter(
        "timeout",
        int,
        f"How many seconds to wait for each host. With 0, it is {DEPLOYMENT_TIMEOUT_S}, or twice "
        "the longest `within` of the groups' checks if that is more.",
        0,
    ),
    Parameter("healthy_time", int, "For how many seconds the programs must work.", HEALTHY_TIME_S),
    Parameter("revert", bool, "Return to the previous definitions after a failure.", default=True),
    Parameter("digest", str, "Fail unless the files are those of this preview.", ""),
)
_APPLICATIONS = Parameter(
    "applications", str, "The names of applications, separated by spaces; empty for all.", ""
)
_PAUSE_REASON = Parameter("reason", str, "A text that the status shows during the pause.", "")
_CONFIRM_OFF = Parameter(
    "confirm_off",
    str,
    "A host that is switched off, so that its programs may fail over. This needs the role `admin`.",
    "",
)
_DEPLOYMENT = Parameter("number", int, "The number of a deployment, or 0 for the latest.", 0)
_TEXT = Parameter(
    "text", str, "The content of a rules file. The default is the configured file.", ""
)
_RULES_FILE = Parameter("file", str, "The name of that file, for error messages.", "")
_DRY_RUN = Parameter("dry_run", bool, "Only return what would change.", default=False)
_FORCE = Parameter("force", bool, "Accept a backup of another cluster.", default=False)
_PATTERN = Parameter("pattern", str, "A regular expression to search for in each `group:name`.")
_LEVEL = Parameter(
    "level", str, "`critical`, `error`, `warn`, `info` or `debug`.", is_text_or_number=True
)
_AGENT = Parameter("address", str, "The name of a host; leave it empty for the called host.", "")
_HOOK = Parameter("name", str, "The name of a hook.")
_ROLE = Parameter(
    "role", str, "The role of the session: `watch`, `view`, `operate` or `admin`.", "operate"
)
_USER = Parameter("user", str, "The user name to show in the history and in logs.", "local")

_WATCH, _VIEW, _OPERATE, _ADMIN = Role

# fmt: off
_ROWS: Final = (
    # --- the cluster
    CommandSpec("get_api_version", _WATCH, "GET /version",
                "Return the version of the API.", (), str, routing=Routing.LOCAL),
    CommandSpec("get_status", _WATCH, "GET /status",
                "Return a consistent snapshot of the whole cluster.", (), results.StatusBody),
    CommandSpec("get_supvisors_state", _WATCH, "GET /supvisors",
                "Return the state of the cluster.", (), results.StateBody),
    CommandSpec("get_master_address", _WATCH, "GET /master",
                "Return the name of the master, or an empty string if there is none.", (), str),
    CommandSpec("get_strategies", _WATCH, "GET /strategies",
                "Return the active and the available strategies.", (), results.StrategiesBody,
                routing=Routing.LOCAL),
    CommandSpec("get_conflicts", _WATCH, "GET /conflicts",
                "Return the processes that run on more hosts than their rules allow.",
                (), list[results.ProcessBody]),
    CommandSpec("get_plans", _WATCH, "GET /plans",
                "Return the plans (sequences of starts and stops) in progress.",
                (), list[results.PlanBody]),
    CommandSpec("get_warnings", _WATCH, "GET /warnings",
                "Return the current warnings.", (), list[str]),
    CommandSpec("get_summary", _WATCH, "GET /summary",
                "Return the master, start/stop plans, operator requests, conflicts and warnings.",
                (), results.SummaryBody),
    CommandSpec("get_history", _WATCH, "GET /cluster/history",
                "Return the history of hosts, elections, starts, stops, commands and crashes.",
                (_SECONDS,), list[results.HistoryEntryBody],
                details="The oldest entry comes first."),
    CommandSpec("get_incidents", _WATCH, "GET /cluster/incidents",
                "Return the history as incidents, such as a host's failure with its failover.",
                (replace(_SECONDS, default=8 * 3600), _SKIP_SECONDS, _WITH_ENTRIES),
                list[results.IncidentBody], details="The oldest incident comes first."),
    CommandSpec("get_availability", _WATCH, "GET /applications/{name}/availability",
                "Return how long an application had each health status in the last 24 hours.",
                (_APPLICATION,), results.AvailabilityBody, routing=Routing.LOCAL),
    CommandSpec("conciliate", _OPERATE, "POST /conciliate",
                "Resolve all conflicts.", (_STRATEGY,), is_asynchronous=True),
    CommandSpec("pause", _OPERATE, "POST /pause",
                "Keep applications on their hosts, without failover or self-fencing.",
                (_APPLICATIONS, _PAUSE_REASON), is_slow=True),
    CommandSpec("resume", _OPERATE, "POST /resume",
                "End the pause of applications.", (_APPLICATIONS, _CONFIRM_OFF), is_slow=True),
    CommandSpec("invite", _ADMIN, "POST /cluster/invite",
                "Create an invitation with which one new host can join the cluster.",
                (_MINUTES, _INVITED), str, details="Keep it secret."),
    CommandSpec("apply_rules", _ADMIN, "POST /rules/apply",
                "Install a rules file on all hosts, by default the configured one.",
                (_TEXT, _RULES_FILE, _DRY_RUN), results.RulesBody, takes_file=True, is_slow=True),
    CommandSpec("preview_deployment", _ADMIN, "POST /deployment/preview",
                "Make the hosts reread their configuration, and return what a deployment would "
                "change.",
                _DEPLOYED_HOSTS, results.PreviewBody, is_slow=True),
    CommandSpec("begin_deployment", _ADMIN, "POST /deployment/begin",
                "Begin to load the hosts' changed configuration, and return the deployment's "
                "number.",
                (*_DEPLOYED_HOSTS, *_DEPLOYMENT_OPTIONS), int, is_asynchronous=True, is_slow=True,
                details="The number is 0 if nothing has changed. If a deployment with the same "
                "files is running, it is that one's."),
    CommandSpec("cancel_deployment", _ADMIN, "POST /deployment/cancel",
                "Begin to revert the deployment that is running, and return its number.",
                (), int, is_asynchronous=True),
    CommandSpec("get_deployment", _WATCH, "GET /deployment",
                "Return the progress or the result of one of the last five deployments.",
                (_DEPLOYMENT,), results.DeploymentBody),
    CommandSpec("get_backup", _ADMIN, "GET /backup",
                "Return the text of a backup of the cluster's state, without secrets.", (), str),
    CommandSpec("restore_backup", _ADMIN, "POST /backup/restore",
                "Restore a backup, keeping everything that is newer.",
                (Parameter("text", str, "The content of a backup file."), _DRY_RUN, _FORCE),
                results.RestoreBody, takes_file=True, is_slow=True),
    CommandSpec("restart", _ADMIN, "POST /cluster/restart",
                "Stop all applications in stop order, then restart every supervisord.",
                is_asynchronous=True, is_slow=True,
                details="Nothing stops if a host could not load its configuration again."),
    CommandSpec("shutdown", _ADMIN, "POST /cluster/shutdown",
                "Stop all applications in stop order, then shut down every supervisord.",
                is_asynchronous=True),
    # --- addresses
    CommandSpec("get_all_addresses_info", _WATCH, "GET /addresses",
                "Return the status of all hosts.", (), list[results.AddressBody]),
    CommandSpec("get_address_info", _WATCH, "GET /addresses/{name}",
                "Return the status of one host.", (_ADDRESS,), results.AddressBody),
    CommandSpec("get_host_statistics", _WATCH, "GET /addresses/{name}/statistics",
                "Return the CPU, memory, load, disk and network usage of a host.",
                (_ADDRESS,), results.HostStatistics, routing=Routing.NAMED_HOST),
    CommandSpec("get_process_statistics", _WATCH, "GET /addresses/{name}/statistics/processes",
                "Return the CPU and memory usage of each process on a host.",
                (_ADDRESS,), list[results.ProcessStatistics], routing=Routing.NAMED_HOST),
    CommandSpec("get_statistics_history", _WATCH, "GET /addresses/{name}/statistics/history",
                "Return the last ten minutes of statistics for a host and one of its processes.",
                (_ADDRESS, replace(_PROCESS, default="")), results.StatisticsHistoryBody,
                routing=Routing.LOCAL, details="This needs the Supvisors HTTP server."),
    CommandSpec("drain", _OPERATE, "POST /addresses/{name}/drain",
                "Move a host's managed programs to other hosts, and start no new ones on it.",
                (_ADDRESS, _WAIT), details="Separate several hosts with commas."),
    CommandSpec("examine_host", _OPERATE, "POST /addresses/{name}/examine",
                "Make a host examine the files and the users of its failover programs.",
                (_ADDRESS,), results.ExaminationBody,
                details="Repeat the call until it is finished. A defect appears as a warning."),
    CommandSpec("undrain", _OPERATE, "POST /addresses/{name}/undrain",
                "Allow programs to start on a drained host again.", (_ADDRESS,),
                details="Separate several hosts with commas."),
    CommandSpec("fence", _ADMIN, "POST /addresses/{name}/fence",
                "Isolate a host from the cluster until it is unfenced.", (_ADDRESS,),
                details="The host keeps running. A host cannot fence itself."),
    CommandSpec("unfence", _ADMIN, "POST /addresses/{name}/unfence",
                "Allow a fenced host to rejoin the cluster.", (_ADDRESS,)),
    CommandSpec("absent", _ADMIN, "POST /addresses/{name}/absent",
                "Declare that a host is switched off, so that the quorum does not count it.",
                (_ADDRESS,), details="The declaration ends when the host returns."),
    CommandSpec("accept_outdated", _ADMIN, "POST /addresses/{name}/accept",
                "Accept the definitions of a host that has missed an update.",
                (_ADDRESS, Parameter("group", str, "one group, or '' for all", "")),
                details="The host is then no longer outdated, until it misses another update."),
    CommandSpec("recover_quorum", _ADMIN, "POST /recover-quorum",
                "Continue with the reachable directors after a majority is switched off or lost.",
                details="Switch the missing hosts off first. After a loss of stored state, this "
                "also lets the master start programs again."),
    CommandSpec("promote", _ADMIN, "POST /addresses/{name}/promote",
                "Make a member a director, in a star or in NATS mode.", (_ADDRESS,), is_slow=True),
    CommandSpec("demote", _ADMIN, "POST /addresses/{name}/demote",
                "Make a director a member, in a star or in NATS mode.", (_ADDRESS,), is_slow=True),
    CommandSpec("add_address", _ADMIN, "POST /addresses/{name}/add",
                "Add a host to the cluster, or replace its public key.",
                (_ADDRESS, _HOST, _PORT, _KEY)),
    CommandSpec("remove_address", _ADMIN, "POST /addresses/{name}/remove",
                "Remove a host from the cluster.", (_ADDRESS,)),
    CommandSpec("replace_address", _ADMIN, "POST /addresses/{name}/replace",
                "Let another machine take the name of a host that is dead.", (_ADDRESS,)),
    CommandSpec("remove_addresses", _ADMIN, "POST /cluster/remove",
                "Remove several hosts, or none if one of them cannot be removed.",
                (_ADDRESSES, _ONLY_DEAD)),
    CommandSpec("preview_removal", _WATCH, "GET /plans/remove",
                "Preview the removal of hosts, by default of all that are not RUNNING.",
                (replace(_ADDRESSES, default=""),), list[results.RemovalBody]),
    # --- host maintenance
    CommandSpec("get_versions", _WATCH, "GET /addresses/{name}/versions",
                "Return the installed and running versions on a host, and what needs a restart.",
                (_ADDRESS,), results.VersionsBody, routing=Routing.NAMED_HOST),
    CommandSpec("check_configuration", _ADMIN, "POST /addresses/{name}/check",
                "Run `supvisors check` on a host.", (_ADDRESS,), results.CheckBody, is_slow=True,
                routing=Routing.NAMED_HOST),
    CommandSpec("reread_configuration", _ADMIN, "POST /addresses/{name}/reread",
                "Reread a supervisord's configuration, and return the changes without applying "
                "them.",
                (_ADDRESS,), results.RereadBody, is_slow=True, routing=Routing.NAMED_HOST),
    CommandSpec("get_failure_output", _VIEW, "GET /addresses/{name}/failure-output",
                "Return the last output of the program that has failed a deployment on a host.",
                (_ADDRESS,), str, routing=Routing.NAMED_HOST),
    CommandSpec("change_log_level", _ADMIN, "POST /loglevel",
                "Set the log level of a host's agent, until that agent restarts.",
                (_LEVEL, _AGENT), routing=Routing.NAMED_HOST),
    # --- applications or processes
    CommandSpec("start_programs", _OPERATE, "POST /programs/{name}/start",
                "Start an application or processes, unless they are running.",
                (*_START, _WAIT), results.ControlBody, routing=Routing.HERE),
    CommandSpec("stop_programs", _OPERATE, "POST /programs/{name}/stop",
                "Stop an application or processes, unless they are stopped.",
                (*_STOP, _WAIT), results.ControlBody, is_stop=True),
    CommandSpec("restart_programs", _OPERATE, "POST /programs/{name}/restart",
                "Stop an application or processes, then start them.",
                (*_RESTART, _WAIT, _HEALTHY_TIME), results.ControlBody),
    CommandSpec("signal_programs", _OPERATE, "POST /programs/{name}/signal",
                "Send a signal to all running copies of an application or processes.",
                (_EITHER, _SIGNAL, _ONLY_ON), results.ControlBody),
    # --- applications
    CommandSpec("get_all_applications_info", _WATCH, "GET /applications",
                "Return the status of all applications.", (), list[results.ApplicationBody]),
    CommandSpec("get_application_info", _WATCH, "GET /applications/{name}",
                "Return the status of one application.", (_APPLICATION,), results.ApplicationBody),
    CommandSpec("get_application_rules", _WATCH, "GET /applications/{name}/rules",
                "Return the rules of an application.",
                (_APPLICATION,), results.NamedApplicationRule),
    CommandSpec("why_application", _WATCH, "GET /applications/{name}/why",
                "Return what each process of an application depends on, and what it waits for.",
                (_APPLICATION,), list[results.ProcessReasonBody]),
    CommandSpec("start_application", _OPERATE, "POST /applications/{name}/start",
                "Start an application, following its start sequence.",
                (_STRATEGY, _APPLICATION, _WAIT)),
    CommandSpec("stop_application", _OPERATE, "POST /applications/{name}/stop",
                "Stop an application, following its stop sequence.", (_APPLICATION, _WAIT),
                is_stop=True),
    CommandSpec("restart_application", _OPERATE, "POST /applications/{name}/restart",
                "Stop an application, then start it.", (_STRATEGY, _APPLICATION, _WAIT)),
    CommandSpec("restart_sequence", _OPERATE, "POST /start-all",
                "Start all applications that have a start sequence, in that sequence.", (_WAIT,),
                details="Running processes are not restarted."),
    CommandSpec("stop_all_applications", _OPERATE, "POST /stop-all",
                "Stop all managed applications, following their stop sequence.", (_WAIT,),
                is_stop=True),
    # --- processes
    CommandSpec("get_all_process_info", _WATCH, "GET /processes",
                "Return the status of all processes.", (), list[results.ProcessBody]),
    CommandSpec("get_process_info", _WATCH, "GET /processes/{namespec}",
                "Return the status of a process or a group.",
                (_PROCESSES,), list[results.ProcessBody]),
    CommandSpec("get_process_rules", _WATCH, "GET /processes/{namespec}/rules",
                "Return the rules of a process or a group.",
                (_PROCESSES,), list[results.NamedProcessRule]),
    CommandSpec("get_process_facts", _WATCH, "GET /processes/{namespec}/facts",
                "Return a process's exit code, signal, run time and restart count on each host.",
                (_PROCESSES,), list[results.FactsBody]),
    CommandSpec("why", _WATCH, "GET /processes/{namespec}/why",
                "Explain the state and the placement of a process.", (_PROCESS,), results.WhyBody,
                secret_keys=("arguments",)),
    CommandSpec("tail_process", _VIEW, "GET /processes/{namespec}/tail",
                "Return the end of the log of a process.",
                (_PROCESS, _WHERE, _CHANNEL, _LENGTH), str, routing=Routing.NAMED_HOST),
    CommandSpec("read_output", _VIEW, "GET /processes/{namespec}/output",
                "Return part of the log of a process, starting at a byte offset.",
                (_PROCESS, _WHERE, _CHANNEL, _OFFSET, replace(_LENGTH, default=OUTPUT_BYTES_MAX),
                 _FILE), results.OutputBody, routing=Routing.NAMED_HOST),
    CommandSpec("start_process", _OPERATE, "POST /processes/{namespec}/start",
                "Start processes on hosts that their rules allow, using the starting strategy.",
                (_STRATEGY, _PROCESSES, _ARGS, _WAIT)),
    CommandSpec("start_any_process", _OPERATE, "POST /start-any",
                "Start the first matching process that is down and can start, and return its name.",
                (_STRATEGY, _PATTERN, _ARGS, _WAIT), str),
    CommandSpec("start_args", _OPERATE, "POST /processes/{namespec}/start-here",
                "Start processes on the host that receives the call.", (_PROCESSES, _ARGS, _WAIT),
                routing=Routing.LOCAL),
    CommandSpec("stop_process", _OPERATE, "POST /processes/{namespec}/stop",
                "Stop processes wherever they run.", (_PROCESSES, _WAIT), is_stop=True),
    CommandSpec("restart_process", _OPERATE, "POST /processes/{namespec}/restart",
                "Stop processes, then start them.", (_STRATEGY, _PROCESSES, _ARGS, _WAIT)),
    CommandSpec("move_process", _OPERATE, "POST /processes/{namespec}/move",
                "Stop single-instance processes, then start them on the given host.",
                (_PROCESSES, _TARGET, _WAIT)),
    CommandSpec("keep_copy", _OPERATE, "POST /processes/{namespec}/keep",
                "Resolve a conflict by keeping the copy on one host and stopping the others.",
                (_PROCESSES, _TARGET, _WAIT)),
    CommandSpec("scale", _OPERATE, "POST /programs/{name}/scale",
                "Set how many processes of a program run, without restarting the others.",
                (Parameter("name", str, "the program, as group:program"),
                 Parameter("count", int, "the number of processes, from 0 to numprocs"), _WAIT),
                results.ControlBody),
    CommandSpec("enable", _OPERATE, "POST /processes/{namespec}/enable",
                "Allow processes to be started again.", (_PROCESSES,)),
    CommandSpec("disable", _OPERATE, "POST /processes/{namespec}/disable",
                "Prevent processes from being started until they are enabled.", (_PROCESSES,),
                details="This does not stop them."),
    # --- dry runs
    CommandSpec("plan_start", _WATCH, "GET /plans/start/{name}",
                "Preview the steps of a start, without changing anything.",
                _START, results.DryRunBody, routing=Routing.HERE),
    CommandSpec("plan_stop", _WATCH, "GET /plans/stop/{name}",
                "Preview the steps of a stop, without changing anything.",
                _STOP, results.DryRunBody),
    CommandSpec("plan_start_all", _WATCH, "GET /plans/start-all",
                "Preview the steps of starting all applications, without changing anything.",
                (), results.DryRunBody),
    CommandSpec("plan_stop_all", _WATCH, "GET /plans/stop-all",
                "Preview the steps of stopping all applications, without changing anything.",
                (), results.DryRunBody),
    CommandSpec("plan_start_any", _WATCH, "GET /plans/start-any",
                "Preview which matching process would start, without changing anything.",
                (_PATTERN, _STRATEGY, _ARGS), results.DryRunBody),
    CommandSpec("plan_restart", _WATCH, "GET /plans/restart/{name}",
                "Preview the steps of a restart, without changing anything.",
                _RESTART, results.DryRunBody),
    CommandSpec("plan_on_host", _WATCH, "GET /plans/on-host/{namespec}",
                "Preview the steps of `move_process` or `keep_copy`, without changing anything.",
                (_PROCESSES, _ACTION, _TARGET), results.DryRunBody),
    CommandSpec("plan_conciliate", _WATCH, "GET /plans/conciliate",
                "Preview how conflicts would be resolved, without changing anything.",
                (_STRATEGY,), results.DryRunBody),
    CommandSpec("plan_drain", _WATCH, "GET /plans/drain/{name}",
                "Preview the steps of draining a host, without changing anything.",
                (_ADDRESS,), results.DryRunBody, details="Separate several hosts with commas."),
    CommandSpec("plan_loss", _WATCH, "GET /addresses/{name}/loss",
                "Preview what would happen if a host were lost.",
                (_ADDRESS,), results.DryRunBody),
    CommandSpec("get_dependencies", _WATCH, "GET /dependencies",
                "Return the start order of some programs, and the programs that require them.",
                (_NAMES,), results.DependenciesBody),
    CommandSpec("get_dump", _WATCH, "GET /debug/dump",
                "Return the input from which starts and stops are decided, as TOML.", (), str),
    # --- the HTTP server
    CommandSpec("get_hooks", _VIEW, "GET /hooks",
                "Return the notification hooks of this host with their delivery counts.",
                (), list[results.HookBody], routing=Routing.LOCAL),
    CommandSpec("test_hook", _ADMIN, "POST /hooks/{name}/test",
                "Send a test message through a notification hook.", (_HOOK,), is_slow=True,
                routing=Routing.LOCAL),
    CommandSpec("open_session", _ADMIN, "",
                "Create a one-time sign-in link for the web UI.", (_ROLE, _USER), str,
                routing=Routing.LOCAL,
                details="It expires after a minute. Only the Unix socket allows this call."),
)
# fmt: on

SPECS: Final = {row.name: row for row in _ROWS}
#: The commands that HTTP callers can reach.
ROUTED: Final = {row.name: row for row in _ROWS if row.route}


def exclusive_pair(**is_given: bool) -> tuple[str, str] | None:
    """Return two given parameters of a start or restart that cannot be combined, or None."""
    return next((pair for pair in _EXCLUSIVE if all(map(is_given.get, pair))), None)
