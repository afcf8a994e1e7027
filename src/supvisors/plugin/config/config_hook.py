"""Hooks into Supervisor's configuration parser to read `[supvisors]` and add our programs.

An error in `[supvisors]` never makes the parser fail. The generated program sections stay the same
each time a running supervisord rereads an unchanged file, so `supervisorctl update` does not
restart our programs.
"""

from __future__ import annotations

import contextlib
import functools
import glob
import json
import os
import platform
import re
import secrets
import shlex
import sys
import tempfile
import zlib
from collections.abc import Callable, Mapping
from typing import Any

from supervisor.datatypes import TRUTHY_STRINGS, name_to_uid
from supervisor.options import ProcessConfig, ProcessGroupConfig, ServerOptions, UnhosedConfigParser

import supvisors
from supvisors.domain.sections import ADDRESS_SECTION
from supvisors.plugin.config.definitions import attach_digests
from supvisors.plugin.config.expanded_options import ExpandedOptions, expand_options
from supvisors.plugin.config.host_options import attach_host_options, environment_path
from supvisors.plugin.config.rule_sections import (
    attach_sections,
    check_sections_of,
    has_failover_option,
    sections_of,
)
from supvisors.plugin.config.source_files import attach_files
from supvisors.plugin.environment.hooks import hook_fields
from supvisors.plugin.environment.program_environment import (
    Contents,
    EnvironmentFile,
    ProgramEnvironment,
    environment_of,
)
from supvisors.plugin.environment.reading import Content
from supvisors.plugin.guard import Guard
from supvisors.plugin.logs.directories import accepting_new_directories
from supvisors.supervision.run_directory import (
    CONTROL_SOCKET_NAME,
    CONTROL_SOCKET_VARIABLE,
    HTTP_VARIABLE,
    SOCKET_NAME,
    TAP_VARIABLE,
)
from supvisors.supervision.state_dir import default_state_dir
from supvisors.text.expansion import expand

SECTION = "supvisors"
PLUGIN_SECTION = "rpcinterface:supvisors"
#: The options that belong to that section. Its other options are read as part of `[supvisors]`.
PLUGIN_OPTIONS = ("supervisor.rpcinterface_factory", "xmlrpc_commands")
#: The options for which classic Supvisors accepts a relative path.
CLASSIC_PATHS = ("rules_file", "rules_files", "logfile", "disabilities_file")
#: The values of `logfile` that are not paths in Supervisor.
LOGFILE_KEYWORDS = ("auto", "none", "off", "syslog")
PROGRAM_SECTION = "program:supvisors"
HTTP_SECTION = "program:supvisors_http"
#: Prefixes of the options that the HTTP server receives. It needs the agent's ports only to avoid
#: them.
HTTP_OPTIONS = ("http_", "state_dir", "event_port", "internal_port", "address_list")
HOOK_PREFIX = "supvisors_hook:"
CHECK_PREFIX = "supvisors_check:"
FACTORY = "supvisors.plugin:make_supvisors_rpcinterface"
#: Prefixes of the variables that change which code an interpreter loads, and how it runs.
INTERPRETER_VARIABLES = ("PYTHON", "__PYVENV_LAUNCHER__", "LD_")

#: The longest parent directory that keeps the socket path within the kernel's 107 bytes.
TEMPORARY_DIRECTORY_BYTES_MAX = 64
SYSTEM_RUNTIME_DIRECTORY = "/run"


def temporary_directory() -> str:
    """Return the directory for temporary files, or /tmp if its path is too long for a socket."""
    try:
        directory = tempfile.gettempdir()
    except FileNotFoundError:  # it tests each candidate by writing, and all disks are full
        return "/tmp"
    return directory if len(os.fsencode(directory)) <= TEMPORARY_DIRECTORY_BYTES_MAX else "/tmp"


def _python_command() -> tuple[str, str]:
    """Return the interpreter for the agent and the HTTP server, and its option.

    This is normally supervisord's interpreter. But supervisord may import this package through a
    symbolic link into another virtual environment, as it does with the Debian package. Only that
    environment has our dependencies, so its interpreter is used. `-I` then ignores the PYTHONPATH
    that was meant for supervisord. Both `-I` and `-P` keep the working directory off `sys.path`.
    """
    package = os.path.dirname(os.path.abspath(supvisors.__file__))
    if os.path.islink(package):
        # The link leads to PREFIX/lib/python3.X/site-packages/supvisors.
        prefix = os.path.normpath(os.path.join(os.path.realpath(package), *[os.pardir] * 4))
        is_virtual = os.path.isfile(os.path.join(prefix, "pyvenv.cfg"))
        if is_virtual and prefix != os.path.realpath(sys.prefix):
            return os.path.join(prefix, "bin", "python"), "-I"
    return sys.executable, "-P"


#: Determined once, because the files may be replaced or removed while supervisord runs.
PYTHON_COMMAND = _python_command()


def working_directory() -> str:
    """Return the current directory, or '' if it has been deleted."""
    try:
        return os.getcwd()
    except OSError:
        return ""


#: Where supervisord was started. It imports this module before it changes its directory.
START_DIRECTORY = working_directory()

#: The random ID of this incarnation of supervisord. A reload does not change it.
BOOT = secrets.token_hex(8)


class RuntimePaths:
    """The random, unguessable paths of this supervisord's sockets."""

    def __init__(self) -> None:
        self._name = "supvisors-" + secrets.token_hex(8)
        self._is_chosen = False
        self.directory = os.path.join(temporary_directory(), self._name)

    def choose(self, uid: int) -> None:
        """Use /run if supervisord's final user `uid` can write there and `TMPDIR` is not set.

        Only the first call has an effect, because the paths are part of our programs' sections.
        XDG_RUNTIME_DIR is never used: it disappears at logout, and only root could recreate it.
        """
        can_use_run = uid == 0 and os.access(SYSTEM_RUNTIME_DIRECTORY, os.W_OK)
        if can_use_run and not self._is_chosen and not os.environ.get("TMPDIR"):
            self.directory = os.path.join(SYSTEM_RUNTIME_DIRECTORY, self._name)
        self._is_chosen = True

    @property
    def tap(self) -> str:
        return os.path.join(self.directory, SOCKET_NAME)

    @property
    def control_socket(self) -> str:
        return os.path.join(self.directory, CONTROL_SOCKET_NAME)


PATHS = RuntimePaths()


def collect(
    parser: UnhosedConfigParser,
    configfile: str | None,
    here: str | None,
    environ_expansions: Mapping[str, str],
    section: str = SECTION,
    *,
    directory: str = START_DIRECTORY,
) -> ExpandedOptions:
    """Read and expand the options of a section. A missing section has no options.

    `[supvisors]` includes the options in `[rpcinterface:supvisors]`, where classic Supvisors has
    them.

    Args:
        parser: Supervisor's `UnhosedConfigParser`, after it has read all files.
        configfile: the main configuration file.
        here: its directory, for `%(here)s`.
        environ_expansions: `ENV_NAME` -> value, for `%(ENV_NAME)s`.
        directory: the directory from which the relative paths in `CLASSIC_PATHS` start.
    """
    expansions = _expansions(here, environ_expansions)
    if section == SECTION:
        return _collect_main_section(parser, configfile, expansions, directory)

    options, problems = expand_options(_written(parser, section), expansions)
    file = parser.section_to_file.get(section, configfile) or ""
    return ExpandedOptions(file, options, problems)


def _expansions(here: str | None, environ_expansions: Mapping[str, str]) -> dict[str, object]:
    return {"host_node_name": platform.node(), **environ_expansions, "here": here}


def _collect_main_section(
    parser: UnhosedConfigParser,
    configfile: str | None,
    expansions: Mapping[str, object],
    directory: str,
) -> ExpandedOptions:
    """Return the options of `[supvisors]`, together with those in `[rpcinterface:supvisors]`."""
    own = _written(parser, SECTION)
    in_plugin = _written(parser, PLUGIN_SECTION)
    in_plugin = {name: text for name, text in in_plugin.items() if name not in PLUGIN_OPTIONS}
    written = in_plugin | own
    options, problems = expand_options(written, expansions)

    for option in CLASSIC_PATHS:
        if option in options and option not in problems:
            options[option] = _absolute(option, options[option].strip(), directory)

    # The agent reports the other repeated options. The HTTP server does not receive `classic`.
    repeated = tuple(name for name in own if name in in_plugin)
    for option in repeated:
        if option.startswith("http_"):
            problems[option] = f"this option is set in both [{SECTION}] and [{PLUGIN_SECTION}]"

    plugin_file = parser.section_to_file.get(PLUGIN_SECTION, configfile) or ""
    file = parser.section_to_file.get(SECTION, configfile) or ""
    if in_plugin and not own:  # a configuration of classic Supvisors
        file = plugin_file

    state_dir = None
    if "state_dir" not in options and isinstance(configfile, str):
        user = options.get("user", "").strip()
        state_dir = _default_state_dir(parser, configfile, user, expansions)

    return ExpandedOptions(
        file=file,
        options=options,
        problems=problems,
        state_dir=state_dir,
        state_dir_option=written.get("state_dir", ""),
        has_fixed_addresses=_has_fixed_addresses(parser),
        classic={
            "plugin_file": plugin_file,
            "plugin_options": tuple(name for name in in_plugin if name not in own),
            "repeated": repeated,
            **_inet_address(parser, expansions),
            "directory": directory,
        },
    )


def _written(parser: UnhosedConfigParser, section: str) -> dict[str, str]:
    """Return the options of a section before expansion."""
    names = parser.options(section) if parser.has_section(section) else ()
    return {name: parser.get(section, name) for name in names}


def _absolute(option: str, value: str, directory: str) -> str:
    """Return the value of an option in `CLASSIC_PATHS`, with its paths made absolute."""
    if not value or (option == "logfile" and value.lower() in LOGFILE_KEYWORDS):
        return value
    paths = [value]
    if option == "rules_files":
        paths = value.split()
        # White space separates the globs, so a wildcard stands for it in the directory's name.
        directory = re.sub(r"\s", "?", glob.escape(directory))
    paths = [os.path.expanduser(path).removeprefix("./") for path in paths]
    return " ".join(os.path.join(directory, path) for path in paths)


def _inet_address(parser: UnhosedConfigParser, expansions: Mapping[str, object]) -> dict[str, Any]:
    """Return `http_host` and `http_port` of the first `[inet_http_server]`, if it is valid."""
    section = next((name for name in parser.sections() if name.startswith("inet_http_server")), "")
    try:
        address = expand(_written(parser, section).get("port", ""), expansions, "port")
        host, _, port = address.strip().rpartition(":")
        return {"http_host": host.lower(), "http_port": int(port)}
    except ValueError:
        return {}


def _has_fixed_addresses(parser: UnhosedConfigParser) -> bool:
    """Return whether the addresses of supervisord's HTTP servers depend only on the file.

    They do not if they use a variable or a relative socket path.
    """

    def written(prefix: str, option: str) -> list[str]:
        sections = (name for name in parser.sections() if name.startswith(prefix))
        return [parser.get(name, option, fallback="").replace("%(here)s", "/") for name in sections]

    sockets = written("unix_http_server", "file")
    values = (*sockets, *written("inet_http_server", "port"), *written("include", "files"))
    return all(map(os.path.isabs, sockets)) and not any("%(" in value for value in values)


def _default_state_dir(
    parser: UnhosedConfigParser, configfile: str, user: str, expansions: Mapping[str, object]
) -> str | None:
    """Return the default `state_dir`, or None if there is none or the configuration is invalid."""
    if not parser.has_section("supervisord"):
        return None
    try:
        identifier, own = (
            expand(parser.get("supervisord", option, fallback=default), expansions, option)
            for option, default in (("identifier", "supervisor"), ("user", ""))
        )
        uid = name_to_uid(user or own) if user or own else os.geteuid()
    except ValueError:
        return None
    return default_state_dir(configfile, identifier, uid)


def collect_http_options(
    parser: UnhosedConfigParser,
    configfile: str | None,
    here: str | None,
    environ_expansions: Mapping[str, str],
    contents: Contents,
) -> dict[str, dict[str, Any]]:
    """Return the HTTP server's options by section, as the fields of its `ConfSection`.

    Args:
        contents: those of the hooks' environment files.
    """
    main = collect(parser, configfile, here, environ_expansions)
    ours = {name: text for name, text in main.effective.items() if name.startswith(HTTP_OPTIONS)}
    found = {SECTION: {"file": main.file, "options": ours, "problems": main.problems}}

    names = _expansions(here, environ_expansions)
    for section in (each for each in parser.sections() if each.startswith(HOOK_PREFIX)):
        file = parser.section_to_file.get(section, configfile) or ""
        fields = hook_fields(_written(parser, section), names, contents.get(section, Content()))
        found[section] = {"file": file, **fields}
    return found


def hook_environment_paths(
    parser: UnhosedConfigParser, here: str | None, environ_expansions: Mapping[str, str]
) -> dict[str, str]:
    """Return the path of each hook's environment file, by section."""
    names = _expansions(here, environ_expansions)
    hooks = (each for each in parser.sections() if each.startswith(HOOK_PREFIX))
    return {each: path for each in hooks if (path := environment_path(parser, each, names))}


def _attach_hook_environments(
    options: ServerOptions, parser: UnhosedConfigParser, groups: list[ProcessGroupConfig]
) -> None:
    """Have the options of the hooks expanded again at each start of the HTTP server.

    Only supervisord may be able to read their files, and no value may become part of a digest.
    """
    source = (parser, options.configfile, options.here, dict(options.environ_expansions))
    paths = hook_environment_paths(parser, options.here, options.environ_expansions)

    def convert(contents: Contents) -> dict[str, str]:
        return {HTTP_VARIABLE: _packed(collect_http_options(*source, contents))}

    for config in (config for group in groups for config in group.process_configs):
        if paths and HTTP_VARIABLE in config.environment:
            files = {section: EnvironmentFile(options, path) for section, path in paths.items()}
            config.supvisors_environment = environment_of(config) or ProgramEnvironment({}, ())
            config.supvisors_environment.add_optional(files, convert)


def collect_checks(
    parser: UnhosedConfigParser,
    configfile: str | None,
    here: str | None,
    environ_expansions: Mapping[str, str],
) -> dict[str, ExpandedOptions]:
    """Return the options of each `[supvisors_check:NAME]` section, by NAME."""
    source = (parser, configfile, here, environ_expansions)
    sections = (name for name in parser.sections() if name.startswith(CHECK_PREFIX))
    return {name.removeprefix(CHECK_PREFIX): collect(*source, name) for name in sections}


def check_command(sections: Mapping[str, ExpandedOptions], name: str) -> tuple[list[str], str]:
    """Return the arguments of a check's command and '', or no arguments and the problem."""
    section = sections.get(name)
    if section is None:
        return [], f"the section [{CHECK_PREFIX}{name}] is missing"
    if "command" in section.problems:
        return [], section.problems["command"]
    try:
        argv = shlex.split(section.options.get("command", ""))
    except ValueError:
        return [], "the command has invalid quoting"
    return argv, "" if argv else "the option command is missing or empty"


def allows_root(section: ExpandedOptions) -> bool:
    """Return whether the section of a check allows its command to run as root."""
    return section.options.get("allow_root", "").strip().lower() in TRUTHY_STRINGS


def loads_plugin(parser: UnhosedConfigParser) -> bool:
    """Return whether the configuration loads this plugin."""
    return any(
        section.startswith("rpcinterface:")
        and parser.saneget(section, "supervisor.rpcinterface_factory", "") == FACTORY
        for section in parser.sections()
    )


def has_http_server(parser: UnhosedConfigParser) -> bool:
    """Return whether supervisord has an HTTP server. Without one it never calls our factory."""
    return any(
        section.startswith(("unix_http_server", "inet_http_server"))
        for section in parser.sections()
    )


def add_agent_program(
    parser: UnhosedConfigParser, user: str = "", *, has_http_program: bool = False
) -> None:
    """Add `[program:supvisors]`, or add our variables to it if the user has defined it."""
    variables = {TAP_VARIABLE: PATHS.tap}
    if has_http_program:
        variables[CONTROL_SOCKET_VARIABLE] = PATHS.control_socket

    # The agent starts first and stops last, so that it sees every other program stop.
    _add_program(parser, PROGRAM_SECTION, "agent", variables, priority="-1", user=user)


def add_http_program(parser: UnhosedConfigParser, sections: Mapping[str, object]) -> None:
    """Add `[program:supvisors_http]`, or add our variables to it if the user has defined it.

    The options are passed in the program's environment, so `supervisorctl update` applies a change.
    """
    variables = {CONTROL_SOCKET_VARIABLE: PATHS.control_socket, HTTP_VARIABLE: _packed(sections)}
    _add_program(parser, HTTP_SECTION, "web", variables, priority="0", stopwaitsecs="3")
    user = parser.saneget(PROGRAM_SECTION, "user", "", do_expand=False)
    if user and not parser.has_option(HTTP_SECTION, "user"):
        parser.set(HTTP_SECTION, "user", user)


def _packed(sections: Mapping[str, object]) -> str:
    # An environment variable is limited to 128 KB, and Supervisor cannot quote every character.
    return zlib.compress(json.dumps(sections).encode()).hex()


def _add_program(
    parser: UnhosedConfigParser,
    section: str,
    module: str,
    variables: Mapping[str, str],
    **options: str,
) -> None:
    ours = ",".join(f'{name}="{_escape(value)}"' for name, value in variables.items())
    if parser.has_section(section):
        written = parser.saneget(section, "environment", "", do_expand=False).strip()
        parser.set(section, "environment", f"{written.rstrip(',')},{ours}" if written else ours)
        if not parser.has_option(section, "autorestart"):
            # With Supervisor's default, the program would stay down after an outside SIGTERM.
            parser.set(section, "autorestart", "true")
        return

    parser.add_section(section)
    lines = {
        "command": _escape(shlex.join([*PYTHON_COMMAND, "-m", f"supvisors.{module}"])),
        "environment": ours,
        "autorestart": "true",
        "redirect_stderr": "true",
        **{option: _escape(value) for option, value in options.items() if value},
    }
    for option, value in lines.items():
        parser.set(section, option, value)


def user_problem(user: str, supervisord_user: str | None) -> str:
    """Return why the agent cannot run as `user`, or '' if it can.

    This is checked in advance, because supervisord exits if a program names an unknown user, and
    the program fails if supervisord may not switch to that user.
    """
    if not user:
        return ""
    try:
        uid = name_to_uid(user)
        own_uid = name_to_uid(supervisord_user) if supervisord_user else os.getuid()
    except ValueError as error:
        return str(error)
    if own_uid not in (0, uid):
        return f"supervisord does not run as root, so it cannot start the agent as {user}"
    return ""


def _shield_interpreter(options: ServerOptions, groups: list[ProcessGroupConfig]) -> None:
    """Keep the applications' PYTHONPATH, PYTHONHOME and the like away from our programs.

    Supervisor adds `[supervisord] environment` to every program. Ours run on supervisord's
    interpreter, so they get supervisord's own values. Supervisor cannot unset a variable, but
    Python and the dynamic linker ignore an empty one. A value in the program's section wins.
    """
    shared = options.configroot.supervisord.environment
    own = {n: os.environ.get(n, "") for n in shared if n.startswith(INTERPRETER_VARIABLES)}
    for config in (config for group in groups for config in group.process_configs):
        is_address = section_of(config) == ADDRESS_SECTION
        if TAP_VARIABLE in config.environment or HTTP_VARIABLE in config.environment or is_address:
            config.environment = own | config.environment


def _read_rule_options(
    options: ServerOptions, parser: UnhosedConfigParser, groups: list[ProcessGroupConfig]
) -> None:
    options.supvisors_sections = {}
    options.supvisors_check_sections = {}
    options.supvisors_option_names = {}
    options.supvisors_unread_options = []
    if loads_plugin(parser):
        options.supvisors_unread_options = attach_sections(options, parser, groups, PYTHON_COMMAND)
        attach_host_options(options, parser, groups)
        _attach_hook_environments(options, parser, groups)
        options.supvisors_sections = {group.name: sections_of(group) for group in groups}
        options.supvisors_check_sections = {each.name: check_sections_of(each) for each in groups}
        # One section for each name is enough for the agent to note a possible misspelling.
        for header in parser.sections():
            if header.startswith(("group:", "program:")):
                options.supvisors_option_names |= dict.fromkeys(parser.options(header), header)

    attach_digests(options, groups)
    attach_files(options, parser, groups)


def _final_uid(options: ServerOptions) -> int:
    """Return the user that supervisord runs as once it has dropped its privileges."""
    user = options.user or options.configroot.supervisord.user
    try:
        return name_to_uid(user) if user else os.geteuid()
    except ValueError:  # Supervisor rejects the configuration
        return os.geteuid()


def install(guard: Guard) -> None:
    """Install the hook in Supervisor's configuration parser, once per process.

    Supervisor reads `[rpcinterface:…]`, and so imports the plugin, before it creates its program
    groups. The hook therefore runs at startup and for every `reread` and `reload`. It stores the
    `ExpandedOptions` in the attribute `supvisors` of the `ServerOptions` instance, those of the
    checks in `supvisors_checks`, the `GroupSections` in `supvisors_sections`, those with only the
    health checks in `supvisors_check_sections`, each `UnreadOption` in
    `supvisors_unread_options`, and the state of each file in `supvisors_files`.
    """
    original = ServerOptions.process_groups_from_parser
    if hasattr(original, "supvisors"):
        return

    def prepare(options: ServerOptions, parser: UnhosedConfigParser) -> None:
        options.supvisors = ExpandedOptions()
        options.supvisors_checks = {}
        if not loads_plugin(parser):
            return
        if not has_http_server(parser):  # Supervisor creates RPC interfaces only for these
            options.parse_warnings.append(
                "supvisors: the plugin is not loaded because supervisord has no HTTP server. Hint: "
                "add a [unix_http_server] section"
            )
            return

        PATHS.choose(_final_uid(options))
        source = (parser, options.configfile, options.here, options.environ_expansions)
        collected = collect(*source)
        options.supvisors = collected
        options.supvisors_checks = collect_checks(*source)

        user = collected.options.get("user", "").strip()
        problem = user_problem(user, options.configroot.supervisord.user)
        if problem:
            collected.problems["user"] = problem

        # With an invalid `user`, the HTTP server is left out so that it cannot run as root.
        has_http_program = "http_port" in collected.options and not problem
        add_agent_program(parser, "" if problem else user, has_http_program=has_http_program)
        if has_http_program:
            add_http_program(parser, collect_http_options(*source, {}))

    @functools.wraps(original)
    def process_groups_from_parser(
        self: ServerOptions, parser: UnhosedConfigParser
    ) -> list[ProcessGroupConfig]:
        guard.wrap(prepare, None)(self, parser)
        groups = original(self, parser)
        guard.wrap(_read_rule_options, None)(self, parser, groups)
        guard.wrap(_shield_interpreter, None)(self, groups)
        return groups

    process_groups_from_parser.supvisors = True  # type: ignore[attr-defined]
    ServerOptions.process_groups_from_parser = process_groups_from_parser
    _hook_sections(guard)


def _hook_sections(guard: Guard) -> None:
    """Make Supervisor's parser record the index of each process, and accept new log directories."""
    original = ServerOptions.processes_from_section
    creates_directories = guard.wrap(_creates_directories, False)

    @functools.wraps(original)
    def processes_from_section(
        self: ServerOptions,
        parser: UnhosedConfigParser,
        section: str,
        group_name: str,
        klass: Callable[..., ProcessConfig] | None = None,
    ) -> list[ProcessConfig]:
        factory = ConfigFactory(klass)
        creates = creates_directories(self, parser, section, group_name)
        with accepting_new_directories() if creates else contextlib.nullcontext():
            configs = original(self, parser, section, group_name, factory)

        for config in configs:
            config.supvisors_creates_directories = creates
        guard.wrap(factory.number, None)(parser, section)
        return configs

    ServerOptions.processes_from_section = processes_from_section


def _creates_directories(
    options: ServerOptions, parser: UnhosedConfigParser, section: str, group_name: str
) -> bool:
    """Return whether a program has `failover` in a supervisord that runs the plugin."""
    own = f"group:{group_name}" if parser.has_section(f"group:{group_name}") else section
    return bool(options.supvisors.file) and has_failover_option(parser, own)


class ConfigFactory:
    """Creates the process configurations of one section, and remembers their order.

    Supervisor creates them in the order of `process_num`, but returns them sorted by name.

    Args:
        klass: Supervisor's class for the configurations, or None for that of a plain program.
    """

    def __init__(self, klass: Callable[..., ProcessConfig] | None) -> None:
        self._klass = klass or ProcessConfig
        self._created: list[ProcessConfig] = []

    def __call__(self, *args: Any, **kwargs: Any) -> ProcessConfig:
        self._created.append(self._klass(*args, **kwargs))
        return self._created[-1]

    def number(self, parser: UnhosedConfigParser, section: str) -> None:
        """Store the section, its options and `process_num`, and the index if the name uses it."""
        written = _written(parser, section)
        for config in self._created:
            config.supvisors_section = section
            config.supvisors_written = written
        with contextlib.suppress(ValueError):  # Supervisor reports an invalid value
            first = int(parser.saneget(section, "numprocs_start", "0"))
            for number, config in enumerate(self._created, first):
                config.supvisors_process_num = number
        if "%(process_num)" in parser.saneget(section, "process_name", "", do_expand=False):
            for index, config in enumerate(self._created):
                config.supvisors_index = index


def index_of(config: ProcessConfig) -> int | None:
    """Return `process_num` minus `numprocs_start`, or None if the process name does not use it."""
    return getattr(config, "supvisors_index", None)


def process_num_of(config: ProcessConfig) -> int:
    """Return the value of `%(process_num)d` for a process."""
    return getattr(config, "supvisors_process_num", 0)


def section_of(config: ProcessConfig) -> str:
    """Return the name of the section that defines a process, such as `program:web`."""
    return getattr(config, "supvisors_section", "")


def written_options_of(config: ProcessConfig) -> dict[str, str]:
    """Return the options of the section that defines a process, without any expansion."""
    return getattr(config, "supvisors_written", {})


def _escape(value: str) -> str:
    """Protect `%` from Supervisor's expansions."""
    return value.replace("%", "%%")
