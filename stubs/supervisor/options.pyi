from collections.abc import Callable, Mapping
from configparser import RawConfigParser
from typing import IO, Any, Literal, Protocol, type_check_only

from supervisor.datatypes import RestartUnconditionally, RestartWhenExitUnexpected
from supervisor.dispatchers import PDispatcher
from supervisor.loggers import Logger
from supervisor.poller import Poller
from supervisor.process import ProcessGroupBase, Subprocess

from supvisors.domain.runs import LoadedRules, StartMode
from supvisors.domain.sections import LoadedChecks, Section, UnreadOption
from supvisors.plugin.config.expanded_options import ExpandedOptions
from supvisors.plugin.environment.program_environment import ProgramEnvironment
from supvisors.supervision.dispatcher import SocketMap

VERSION: str

def expand(s: str, expansions: Mapping[str, object], name: str) -> str: ...
def normalize_path(v: str) -> str: ...
def make_namespec(group_name: str, process_name: str) -> str: ...

# The name of the process is None for `group:*`.
def split_namespec(namespec: str) -> tuple[str, str | None]: ...

class ProcessException(Exception): ...
class BadCommand(ProcessException): ...
class NotExecutable(ProcessException): ...
class NotFound(ProcessException): ...

class UnhosedConfigParser(RawConfigParser):
    section_to_file: dict[str, str]
    expansions: dict[str, str]
    def saneget(
        self,
        section: str,
        option: str,
        default: str = ...,
        do_expand: bool = True,
        expansions: Mapping[str, object] = ...,
    ) -> str: ...
    def expand_here(self, here: str) -> None: ...

class ProcessConfig:
    options: ServerOptions
    name: str
    command: str
    directory: str | None
    uid: int | None
    priority: int
    environment: dict[str, str]
    serverurl: str | None
    autostart: bool
    autorestart: type[RestartUnconditionally | RestartWhenExitUnexpected] | Literal[False]
    exitcodes: list[int]
    startsecs: int
    startretries: int
    stopsignal: int
    stopwaitsecs: int
    stopasgroup: bool
    killasgroup: bool
    redirect_stderr: bool
    # A path, None, or the marker for AUTO until the file has been created.
    stdout_logfile: object
    stderr_logfile: object
    # The plugin adds these attributes.
    supvisors_section: str
    supvisors_process_num: int
    supvisors_written: dict[str, str]
    supvisors_index: int
    supvisors_creates_directories: bool
    supvisors_environment: ProgramEnvironment
    supvisors_start_mode: StartMode
    supvisors_loaded_rules: LoadedRules
    supvisors_loaded_checks: LoadedChecks
    supvisors_check_commands: dict[str, ExpandedOptions]
    def __init__(self, options: ServerOptions, **params: object) -> None: ...
    def make_process(self, group: ProcessGroupBase | None = None) -> Subprocess: ...
    def make_dispatchers(
        self, proc: Subprocess
    ) -> tuple[dict[int, PDispatcher], dict[str, int | None]]: ...

class EventListenerConfig(ProcessConfig): ...

# It also stands for `EventListenerPoolConfig`, which has these members but is not a subclass.
class ProcessGroupConfig:
    name: str
    process_configs: list[ProcessConfig]
    # The plugin adds this attribute.
    supvisors_sections: tuple[Section, ...]
    supvisors_digest: str
    supvisors_files: frozenset[str]
    def __init__(
        self, options: ServerOptions, name: str, priority: int, process_configs: list[ProcessConfig]
    ) -> None: ...
    def after_setuid(self) -> None: ...

@type_check_only
class _SupervisordSection(Protocol):
    user: str | None
    environment: dict[str, str]
    process_group_configs: list[ProcessGroupConfig]

@type_check_only
class _ConfigRoot(Protocol):
    supervisord: _SupervisordSection

@type_check_only
class _Child(Protocol):
    def finish(self, pid: int, status: int, /) -> None: ...

@type_check_only
class _Server(Protocol):
    def close(self) -> None: ...

class SignalReceiver:
    _signals_recvd: list[int]

class Options:
    configfile: str  # once the options have been parsed; Supervisor also accepts an open file
    here: str | None
    searchpaths: list[str]
    environ_expansions: dict[str, str]
    def __init__(self, require_configfile: bool = True) -> None: ...
    def realize(
        self, args: list[str] | None = None, doc: str | None = None, progname: str | None = None
    ) -> None: ...
    def process_config(self, do_usage: bool = True) -> None: ...
    def process_config_file(self, do_usage: bool) -> None: ...
    def get_plugins(
        self, parser: UnhosedConfigParser, factory_key: str, section_prefix: str
    ) -> list[Any]: ...

class ServerOptions(Options):
    configroot: _ConfigRoot
    identifier: str
    user: str | None
    pidfile: str
    serverurl: str | None
    parse_warnings: list[str]
    parse_infos: list[str]
    mood: int
    logger: Logger
    poller: Poller
    signal_receiver: SignalReceiver
    pidhistory: dict[int, _Child]
    process_group_configs: list[ProcessGroupConfig]
    server_configs: list[dict[str, Any]]
    httpservers: list[tuple[Mapping[str, object], _Server]]
    # The plugin adds these attributes.
    supvisors: ExpandedOptions
    supvisors_checks: dict[str, ExpandedOptions]
    supvisors_sections: Mapping[str, tuple[Section, ...]]
    supvisors_check_sections: Mapping[str, tuple[Section, ...]]
    supvisors_unread_options: list[UnreadOption]
    supvisors_option_names: dict[str, str]
    supvisors_files: dict[str, str]
    def __init__(self) -> None: ...
    def read_config(self, fp: str | IO[str]) -> _SupervisordSection: ...
    def process_groups_from_parser(
        self, parser: UnhosedConfigParser
    ) -> list[ProcessGroupConfig]: ...
    def processes_from_section(
        self,
        parser: UnhosedConfigParser,
        section: str,
        group_name: str,
        klass: Callable[..., ProcessConfig] | None = None,
    ) -> list[ProcessConfig]: ...
    def _processes_from_section(
        self,
        parser: UnhosedConfigParser,
        section: str,
        group_name: str,
        klass: Callable[..., ProcessConfig] | None = None,
    ) -> list[ProcessConfig]: ...
    def server_configs_from_parser(self, parser: UnhosedConfigParser) -> list[dict[str, Any]]: ...
    def get_socket_map(self) -> SocketMap: ...
    def drop_privileges(self, user: int | str) -> str | None: ...
    def fork(self) -> int: ...
    def make_pipes(self, stderr: bool = True) -> dict[str, int | None]: ...
    def close_parent_pipes(self, pipes: dict[str, int | None]) -> None: ...
    def close_child_pipes(self, pipes: dict[str, int | None]) -> None: ...
    def reopenlogs(self) -> None: ...

class ClientOptions(Options):
    interactive: bool
    plugin_factories: list[tuple[str, Callable[..., object], dict[str, str]]]
    def __init__(self) -> None: ...
