"""Reads a supervisord.conf in the same way as supervisord, without starting anything.

Reading continues after an error wherever possible, so that one `supvisors check` shows all errors.
No program is started and no port is opened. However, the modules named in `[rpcinterface:…]` and
`[ctlplugin:…]` sections are imported, as supervisord and supervisorctl import them.
"""

from __future__ import annotations

import configparser
import contextlib
import io
import os
import re
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any

import supervisor.options
from supervisor.datatypes import name_to_uid
from supervisor.options import ServerOptions, UnhosedConfigParser, normalize_path

from supvisors.cli.setup.daemon import find_daemon, paths_of
from supvisors.cli.setup.interpreter_search import Interpreter, find_interpreter
from supvisors.client.supervisord import Server, server_of
from supvisors.config.classic import ClassicContext
from supvisors.domain.model import namespec, process_index
from supvisors.domain.sections import GroupSections, UnreadOption
from supvisors.files.reading import can_be_read_back
from supvisors.plugin.config.config_hook import (
    HTTP_SECTION,
    PROGRAM_SECTION,
    ConfigFactory,
    collect,
    collect_checks,
    collect_http_options,
    hook_environment_paths,
    index_of,
    temporary_directory,
    working_directory,
)
from supvisors.plugin.config.expanded_options import ExpandedOptions
from supvisors.plugin.environment.reading import read as read_environment
from supvisors.supervision import pid_table_files
from supvisors.supervision.instance import Instance, configured
from supvisors.text.expansion import expand, strict_expansion

_INCLUDED = re.compile(r'Included extra file "(.*)" during parsing', re.DOTALL)
_HTTP_SERVERS = ("inet_http_server", "unix_http_server")
_PROGRAMS = ("program:", "group:", "eventlistener:", "fcgi-program:")


@dataclass(frozen=True)
class SupervisorError:
    """An exception that Supervisor raised while it read a configuration.

    Attributes:
        sections: the name prefixes of the sections that may have caused the exception.
        error: the exception.
    """

    sections: tuple[str, ...]
    error: Exception


@dataclass(frozen=True)
class ParsedConf:
    """A configuration as supervisord would read it.

    Attributes:
        files: the main file and the included files, in the order in which they are read.
        parser: Supervisor's config parser, or None if a file has a syntax error.
        collected: the expanded options of `[supvisors]`.
        http_sections: the options of the Supvisors HTTP server and its hooks, by section.
        checks: the options of each `[supvisors_check:NAME]` section, by NAME.
        configs: Supervisor's `ProcessConfig` of each process, by namespec.
        sections: the section that defines each process, by namespec.
        rule_sections: the rule options of the groups that have `failover`.
        check_sections: the health checks of the other groups.
        unread_options: the other options that look like rules.
        processes: the process names by group name, without Supvisors' own programs.
        indexes: the index of each process for `#` and `@`, by namespec.
        autostarted: the names of the processes with `autostart`, by section and group.
        server_count: the number of `[unix_http_server]` and `[inet_http_server]` sections.
        servers: Supervisor's settings for those servers; empty if a section is invalid.
        pidfile: the path of supervisord's pid file.
        logfile: the path of supervisord's log, or '' if it is unknown or not a regular file.
        daemon: the running supervisord whose environment and directory were used, if any.
        minfds: the number of file descriptors that supervisord requires, or 0 if it is invalid.
        has_own_program: whether the user wrote a `[program:supvisors]` section.
        errors: the errors that Supervisor raised.
        warnings: the problems that Supervisor only logs.
    """

    files: tuple[str, ...]
    parser: Any
    collected: ExpandedOptions
    http_sections: dict[str, dict[str, Any]]
    checks: dict[str, ExpandedOptions]
    configs: dict[str, Any]
    sections: dict[str, str]
    rule_sections: GroupSections
    check_sections: GroupSections
    unread_options: tuple[UnreadOption, ...]
    identifier: str
    processes: dict[str, tuple[str, ...]]
    indexes: dict[str, int]
    autostarted: dict[tuple[str, str], tuple[str, ...]]
    server_count: int
    servers: tuple[Mapping[str, Any], ...]
    pidfile: str
    logfile: str
    daemon: Interpreter | None
    minfds: int
    has_own_program: bool
    errors: tuple[SupervisorError, ...]
    warnings: tuple[str, ...]

    @property
    def file(self) -> str:
        return self.files[0]

    @property
    def classic(self) -> ClassicContext:
        """The facts on which the options of classic Supvisors depend."""
        return ClassicContext(**self.collected.classic)

    @property
    def instance(self) -> Instance:
        """The values that distinguish this supervisord from others on the same machine."""
        is_fixed = self.collected.has_fixed_addresses
        return configured(self.file, self.pidfile, self.servers, has_fixed_addresses=is_fixed)

    def interpreter(self) -> Interpreter:
        """Return the Python that runs this supervisord, or raise `UnknownInterpreterError`."""
        sockets = [server["file"] for server in self.servers if "file" in server]
        return self.daemon or find_interpreter(self.file, self.pidfile, sockets)

    def client(self) -> Server:
        """Return the URL and credentials that commands use, or raise `CommandError`."""
        with paths_of(self.daemon):
            return server_of(self.file, self.parser)


def read(file: str, *, added: str = "") -> ParsedConf:
    """Read a configuration and all that it includes, as its running supervisord would.

    Args:
        added: text to read after the last file, to validate a change before it is written. If
            `file` does not exist, this text is its content.
    """
    daemon = find_daemon(file)
    if daemon is not None and daemon.directory != working_directory():
        file = os.path.abspath(file)
    reader = _Reader(file, added, daemon)
    with paths_of(daemon):
        return _read(reader)


def _read(reader: _Reader) -> ParsedConf:
    with strict_expansion(supervisor.options):
        reader.read()
    minfds = reader.option("minfds", "1024")
    logfile = reader.option("logfile", "supervisord.log")
    has_log = _is_log_file(logfile) and (reader.running is not None or os.path.isabs(logfile))
    reading = ParsedConf(
        files=reader.files(),
        parser=reader.parser,
        collected=reader.collected(),
        http_sections=reader.http_sections(),
        checks=reader.checks(),
        configs=reader.configs,
        sections=reader.sections,
        rule_sections={name: each for name, each in reader.supvisors_sections.items() if each},
        check_sections={
            name: sections
            for name, sections in reader.supvisors_check_sections.items()
            if not reader.supvisors_sections[name]
        },
        unread_options=tuple(reader.supvisors_unread_options),
        identifier=reader.option("identifier", "supervisor"),
        processes=reader.processes(),
        indexes=reader.indexes,
        autostarted=reader.autostarted,
        server_count=reader.server_count,
        servers=tuple(reader.servers),
        pidfile=normalize_path(reader.option("pidfile", "supervisord.pid")),
        logfile=normalize_path(logfile) if has_log and logfile != "syslog" else "",
        daemon=reader.running,
        minfds=int(minfds) if minfds.isdecimal() else 0,
        has_own_program=reader.has_own_program,
        errors=tuple(reader.errors),
        warnings=tuple(reader.parse_warnings),
    )
    return _with_running_state_dir(reading, reader.option("user", ""))


def _with_running_state_dir(reading: ParsedConf, supervisord_user: str) -> ParsedConf:
    """Use the `state_dir` of the running supervisord, unless the option has been edited since.

    The same text can mean another directory here, because the user, the environment and the path to
    the configuration file may all differ from supervisord's.
    """
    # Any user can claim to run this configuration, so only those who control it are trusted.
    trusted = {0, os.geteuid()}
    with contextlib.suppress(OSError, ValueError):
        trusted.add(os.stat(reading.file).st_uid)
        trusted.add(name_to_uid(supervisord_user or "0"))
    collected = reading.collected
    own = reading.instance
    for _, running in pid_table_files.find(trusted):
        is_ours = running.is_same(own) and not set(running.conf).isdisjoint(own.conf)
        is_unchanged = running.state_dir_option == collected.state_dir_option
        if not (is_ours and is_unchanged and running.state_dir and running.is_running()):
            continue
        if "state_dir" not in collected.options:
            return replace(reading, collected=replace(collected, state_dir=running.state_dir))
        options = collected.options | {"state_dir": running.state_dir}
        problems = {name: why for name, why in collected.problems.items() if name != "state_dir"}
        return replace(reading, collected=replace(collected, options=options, problems=problems))
    return reading


def _is_log_file(option: str) -> bool:
    """Return whether the value of `logfile` can be a regular file."""
    return can_be_read_back(option) and (os.path.isfile(option) or not os.path.exists(option))


class _SingleSectionParser:
    """A view of a parser that lists one section, so that each section can fail separately."""

    def __init__(self, parser: Any, section: str) -> None:
        self._parser = parser
        self._section = section

    def sections(self) -> list[str]:
        return [self._section]

    def __getattr__(self, name: str) -> Any:
        return getattr(self._parser, name)


class _Reader(ServerOptions):
    """Supervisor's configuration reader, changed to record errors and continue."""

    def __init__(self, file: str, added: str, running: Interpreter | None) -> None:
        # Supervisor would search for a temporary directory by writing to it, which fails if all
        # disks are full.
        tempfile.tempdir = temporary_directory()
        super().__init__()
        self.running = running
        if running is not None:
            self.environ_expansions.update({f"ENV_{k}": v for k, v in running.environment.items()})
        self.configfile = file
        self._added = added
        self.parser: Any = None
        self.errors: list[SupervisorError] = []
        self.indexes: dict[str, int] = {}
        self.autostarted: dict[tuple[str, str], tuple[str, ...]] = {}
        self.configs: dict[str, Any] = {}
        self.sections: dict[str, str] = {}
        self.supvisors_sections: GroupSections = {}  # set by the plugin
        self.supvisors_check_sections: GroupSections = {}  # likewise
        self.supvisors_unread_options: list[UnreadOption] = []  # likewise
        self.server_count = 0
        self.servers: list[Mapping[str, Any]] = []
        self.has_own_program = False

    def read(self) -> None:
        self._attempt(("supervisord", "include"), self.process_config_file, False)
        if self.parser is None:
            self._read_remaining_sections()

    def files(self) -> tuple[str, ...]:
        included = (_INCLUDED.fullmatch(info) for info in self.parse_infos)
        return (self.configfile, *(match[1] for match in included if match))

    def option(self, name: str, default: str) -> str:
        """Return an expanded option of `[supervisord]`, even if other options are invalid."""
        if self.parser is None or not self.parser.has_section("supervisord"):
            return default
        names = {**self.environ_expansions, "here": self.here}
        try:
            return expand(self.parser.get("supervisord", name, fallback=default), names, name)
        except ValueError:  # already recorded as an error
            return default

    def collected(self) -> ExpandedOptions:
        if self.parser is None:
            return ExpandedOptions(file=self.configfile)
        source = (self.parser, self.configfile, self.here, self.environ_expansions)
        directory = working_directory()
        moved_to = self.option("directory", "")
        if self.running is not None and moved_to and os.path.realpath(moved_to) == directory:
            directory = self.running.environment.get("PWD", directory)  # where it was started
        return collect(*source, directory=directory)

    def http_sections(self) -> dict[str, dict[str, Any]]:
        if self.parser is None:
            return {}
        paths = hook_environment_paths(self.parser, self.here, self.environ_expansions)
        contents = {section: read_environment(path) for section, path in paths.items()}
        return collect_http_options(
            self.parser, self.configfile, self.here, self.environ_expansions, contents
        )

    def checks(self) -> dict[str, ExpandedOptions]:
        if self.parser is None:
            return {}
        return collect_checks(self.parser, self.configfile, self.here, self.environ_expansions)

    def processes(self) -> dict[str, tuple[str, ...]]:
        groups = getattr(self.configroot.supervisord, "process_group_configs", ())
        return {
            group.name: tuple(process.name for process in group.process_configs)
            for group in groups
            if f"program:{group.name}" not in (PROGRAM_SECTION, HTTP_SECTION)
        }

    def _read_remaining_sections(self) -> None:
        """Read the other sections although Supervisor stopped at `[supervisord]`."""
        parser = UnhosedConfigParser()
        parser.expansions = self.environ_expansions
        try:
            for file in self.files():
                parser.read(file)
                parser.expand_here(os.path.abspath(os.path.dirname(file)))
        except (configparser.Error, ValueError):
            return  # the syntax error is already recorded
        self.get_plugins(parser, "supervisor.rpcinterface_factory", "rpcinterface:")
        groups = self.process_groups_from_parser(parser)
        self.configroot.supervisord.process_group_configs = groups
        self.server_configs_from_parser(parser)

    # --- overrides of Supervisor's methods -------------------------------------------------

    def read_config(self, fp: Any) -> Any:
        is_new = self._added and not os.path.exists(fp)
        return super().read_config(io.StringIO(self._added) if is_new else fp)

    def get_plugins(self, parser: Any, factory_key: str, section_prefix: str) -> Any:
        parser.read_string(self._added)
        self.parser = parser
        self.has_own_program = parser.has_section(PROGRAM_SECTION)
        original = super().get_plugins
        factories: list[Any] = []
        for key, prefix in (
            (factory_key, section_prefix),
            ("supervisor.ctl_factory", "ctlplugin:"),
        ):
            for section in parser.sections():
                if section.startswith(prefix):
                    one = _SingleSectionParser(parser, section)
                    found = self._attempt((section,), original, one, key, prefix)
                    factories += found if prefix == section_prefix else []
        return factories

    def process_groups_from_parser(self, parser: Any) -> Any:
        return self._attempt(_PROGRAMS, super().process_groups_from_parser, parser)

    def _processes_from_section(
        self, parser: Any, section: str, group_name: str, klass: Any = None
    ) -> Any:
        original = super()._processes_from_section
        factory = ConfigFactory(klass)
        configs = self._attempt((section,), original, parser, section, group_name, factory)
        factory.number(parser, section)
        for config in configs:
            index = process_index(config.name, index_of(config))
            self.indexes[namespec(group_name, config.name)] = index
            self.configs[namespec(group_name, config.name)] = config
            self.sections[namespec(group_name, config.name)] = section
        if names := tuple(config.name for config in configs if config.autostart):
            self.autostarted[section, group_name] = names
        return configs

    def server_configs_from_parser(self, parser: Any) -> Any:
        self.server_count = sum(name.startswith(_HTTP_SERVERS) for name in parser.sections())
        self.servers = self._attempt(_HTTP_SERVERS, super().server_configs_from_parser, parser)
        return self.servers

    def _attempt(self, sections: tuple[str, ...], call: Callable[..., Any], *args: Any) -> Any:
        """Return `call(*args)`. If it raises, record an error for `sections` and return []."""
        try:
            return call(*args)
        except Exception as error:  # noqa: BLE001 - Supervisor and plugins can raise anything
            self.errors.append(SupervisorError(sections, error))
            return []
