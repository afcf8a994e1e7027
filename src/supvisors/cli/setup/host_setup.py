"""The steps that `init` and `cluster join` share to add Supvisors to a Supervisor configuration.

This module writes no files. `HostSetup.plan` returns file changes that Supervisor's own parser has
accepted. The change that loads the plugin comes last, and the earlier changes have no effect
without it, so the command can be interrupted at any point.
"""

from __future__ import annotations

import fnmatch
import glob
import hashlib
import os
import platform
import shlex
import socket
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from typing import Final

from supvisors.cli.demo import example_app
from supvisors.cli.errors import print_notice
from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.conf_option import Web
from supvisors.cli.setup.file_change import FileChange, content_of
from supvisors.cli.setup.interpreter import check_interpreter
from supvisors.cli.setup.interpreter_search import UnknownInterpreterError, uses_file
from supvisors.cli.setup.key_target import KeyTarget
from supvisors.cli.setup.marked_block import EXAMPLE, MarkedBlock
from supvisors.cli.setup.owner import Owner, owner_of
from supvisors.cli.setup.places import value_of
from supvisors.cli.setup.ports import examine_ports
from supvisors.cli.setup.section import settings_of
from supvisors.cli.setup.start_faults import configured_user, is_denied, start_faults
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.cli.setup.supervisor_errors import FACTORY_OPTION, as_problems
from supvisors.cli.setup.web_setup import certificate_files, web_options
from supvisors.client import conf_file
from supvisors.client.errors import CommandError
from supvisors.config import AddressEntry, ConfigError, ConfigProblem, locate_in_files
from supvisors.config.addresslist import UNNAMED, is_name
from supvisors.daemon.host_facts import host_facts
from supvisors.files.exposure import exposed
from supvisors.keys import KeyStore
from supvisors.plugin.config.config_hook import FACTORY, PROGRAM_SECTION, SECTION
from supvisors.storage import directory_check
from supvisors.supervision.state_dir import SYSTEM_DIRECTORY, other_owner
from supvisors.text.expansion import expand
from supvisors.web import startup

#: The rules file, in the directory of the main configuration file.
RULES_NAME: Final = "supvisors-rules.xml"
#: The configuration files of a system-wide supervisord. Root creates the first if there is none.
SYSTEM_CONFS: Final = ("/etc/supervisor/supervisord.conf", "/etc/supervisord.conf")
EXAMPLE_GROUP: Final = "example"
EXAMPLE_PROGRAMS: Final = {"example_db": "database", "example_web": "web"}
_MAIN_FACTORY: Final = "supervisor.rpcinterface:make_main_rpcinterface"
_NEW_CONF: Final = """\
; Supervisor's configuration. Add your [program:NAME] sections at the end of this file.

[supervisord]
logfile = {log_directory}/supervisord.log
pidfile = {run_directory}/supervisord.pid
"""


class HostSetup:
    """A Supervisor configuration, existing or not, to which Supvisors is about to be added.

    Args:
        conf: the file that the user named, or None to look where supervisorctl looks.

    Attributes:
        file: the absolute path of the main file.
        is_new: the main file does not exist yet.
        reading: the configuration before the change.
        planned: the configuration after the changes of the last `plan`.
        private_files: the content of the files that this plan needs in `state_dir`, by path.

    Raises:
        CommandError: Supervisor cannot load the configuration as it is now.
    """

    def __init__(self, conf: str | None) -> None:
        conf_file.reject_url(conf)
        default = SYSTEM_CONFS[0] if os.geteuid() == 0 else "supervisord.conf"
        self.file = os.path.abspath(conf or conf_file.find_default() or default)
        self.is_new = content_of(self.file) is None
        self._is_system = os.geteuid() == 0 and self.file in SYSTEM_CONFS
        self._base = _NEW_CONF.format(
            log_directory="/var/log" if self._is_system else "%(here)s",
            run_directory="/var/run" if self._is_system else "%(here)s",
        )
        self.reading = self._read(b"", f"Supervisor cannot load {self.file} as it is now")
        self.planned = self.reading
        self.private_files: dict[str, bytes] = {}

    @property
    def conf_option(self) -> str:
        """The text to append to a suggested command so that it uses this configuration."""
        is_default = os.path.abspath(conf_file.find_default() or "") == self.file
        return "" if is_default else f" -c {shlex.quote(self.file)}"

    @property
    def rules_file(self) -> str:
        return os.path.join(os.path.dirname(self.file), RULES_NAME)

    @property
    def default_name(self) -> str:
        """The name of this host in the cluster: supervisord's identifier, or the host name."""
        identifier = self.reading.identifier
        return (
            identifier if identifier != UNNAMED and is_name(identifier) else host_facts().names[0]
        )

    @property
    def has_plugin(self) -> bool:
        return has_factory(self.reading, FACTORY)

    @property
    def has_section(self) -> bool:
        return bool(self.reading.parser.has_section(SECTION))

    def check_own_address(self, name: str, host: str) -> None:
        """Raise `CommandError` if the agent would not recognize this entry as its own host."""
        if name != self.reading.identifier and not host_facts().has(host.lower()):
            raise CommandError(
                f"{host} is not one of this host's IP addresses or names",
                f"correct --at, or if the address is right, set identifier = {name} in "
                "[supervisord]",
            )

    def check_interpreter(self, *, reload: bool) -> int:
        """Verify that supervisord's Python could load Supvisors with the planned configuration.

        Call `plan` first.

        Args:
            reload: the user asked for a reload, so supervisord must be running.

        Returns:
            The pid of supervisord, or 0 if it is not running.

        Raises:
            CommandError: supervisord would exit on a start or reload, or this cannot be checked.
        """
        found = check_interpreter(self.reading)
        if found.problem is not None:
            raise CommandError(
                "no file was changed, because the check of supervisord's Python installation "
                f"failed: {found.problem.problem}. {found.problem.hint}. After that, run this "
                "command again"
            )
        faults = list(start_faults(self.planned, found.interpreter))
        _reject(faults, "supervisord could not start with the new configuration")
        pid = 0 if found.interpreter is None else found.interpreter.pid
        if pid and not uses_file(pid, self.file):  # another supervisord with the same pid file
            pid = 0
        if reload and not pid:
            raise CommandError(
                f"--reload needs a running supervisord, but none uses {self.file}, so no file was "
                "changed",
                "run this command without --reload, and start supervisord afterwards",
            )
        return pid

    def check_ports(self, event_port: int, local: AddressEntry, *, reload: bool) -> None:
        """Warn of each port of the new agent that is in use, or with `reload` raise an error."""
        if self.has_plugin:  # the running agent may be using them
            return
        for warning in examine_ports(self.reading, event_port, local)[1]:
            if warning.section == SECTION:
                text = (
                    f"{warning.problem}, but Supvisors needs that port. Hint: free it, or choose "
                    "other ports with --at HOST:PORT"
                )
                if reload:
                    raise CommandError(f"no file was changed, because {text}")
                print_notice(text)

    def has_block(self, block: MarkedBlock) -> bool:
        """Return whether any file of the configuration contains this block of generated lines."""
        return bool(files_with(self.reading, block))

    def file_for(self, name: str) -> str:
        """Return the file `name` in an included directory, or the main file if there is none."""
        for pattern in self._include_patterns():
            directory, wildcard = os.path.split(pattern)
            if not (glob.has_magic(wildcard) and os.path.isdir(directory)):
                continue
            for suffix in (".conf", os.path.splitext(wildcard)[1]):
                if fnmatch.fnmatchcase(name + suffix, wildcard) and not glob.has_magic(suffix):
                    return os.path.normpath(os.path.join(directory, name + suffix))
        return self.file

    @property
    def block_file(self) -> str:
        """The configuration file to append to: the file that has `[supvisors]`, if there is one.

        Later options override earlier ones, so the generated lines must follow that section.
        """
        if self.has_section:
            return locate_in_files(*self.reading.files)("")[0]
        return self.file_for(SECTION)

    def local_options(self, port: int) -> dict[str, str]:
        """Return the options that concern only this host and are not configured yet.

        Args:
            port: the `internal_port` that the user chose, or 0.
        """
        options = {}
        if port and not self.has_section:  # the default event_port is also internal_port + 1
            options["event_port"] = str(port + 1)
        if not self.reading.parser.has_option(SECTION, "state_dir"):
            options["state_dir"] = self._state_dir()
        if "logfile" not in self.reading.collected.options:
            state_dir = {name: options[name] for name in options.keys() & {"state_dir"}}
            settings = self.key_target(state_dir).settings
            fallback = os.path.join(settings.state_dir or "", f"{SECTION}.log")
            options["logfile"] = self._logfile(SECTION, owner_of(settings)) or fallback
        return options

    def key_target(self, options: Mapping[str, str]) -> KeyTarget:
        """Return the settings and the key store that this host would have with `options`.

        Raises:
            CommandError: the agent could not start with these options.
        """
        reading = self._read("\n".join(self._block_lines(options)).encode())
        return self._key_target(reading)

    def plan(
        self,
        block: MarkedBlock,
        options: Mapping[str, str],
        *,
        rules: FileChange | None,
        example: bool,
        web: Web,
    ) -> list[FileChange]:
        """Return the file changes that add Supvisors, in order, after validating their result.

        Args:
            block: the comment lines that enclose the generated options and sections, if any.
            rules: the change of the rules file, if any.
            example: add the example programs, unless they are already there.
            web: where to serve the web UI.

        Raises:
            CommandError: a file is not writable, or supervisord or the agent would not start.
        """
        self._check_agent_name()
        written = self.reading.collected.options
        options = {**options, **web_options(web, written, self.key_target(options).settings)}
        additions: dict[str, bytes] = {}
        if example and not self.has_block(EXAMPLE):
            additions[self.example_file] = EXAMPLE.around(self._example_lines())
        if options:
            earlier = additions.pop(self.block_file, b"")
            additions[self.block_file] = earlier + block.around(self._block_lines(options))
        changes = [rules] if rules is not None else []
        for file, added in additions.items():
            before = content_of(file)
            base = self._base.encode() if self.is_new else before or b""
            changes.append(FileChange(file, before, base + added))
        for change in changes:
            change.check_writable()
        if rules is not None and any(_matches(rules.file, p) for p in self._include_patterns()):
            problem = f"[include] in {self.file} would make supervisord read {rules.file}"
            raise CommandError(
                problem, "use a narrower pattern in [include], such as conf.d/*.conf"
            )
        self.planned = self._read(b"".join(additions.values()))
        self._validate(self.planned, options)
        self.private_files = certificate_files(options)
        return changes

    @property
    def example_file(self) -> str:
        return next(iter(files_with(self.reading, EXAMPLE)), self.file_for("supvisors-example"))

    # --- the generated lines ---------------------------------------------------------------

    def _block_lines(self, options: Mapping[str, str]) -> list[str]:
        lines = self._server_lines()
        if not self.reading.parser.has_section("rpcinterface:supervisor"):
            lines += ["[rpcinterface:supervisor]", f"{FACTORY_OPTION} = {_MAIN_FACTORY}", ""]
        if not self.has_plugin:
            lines += [f"[rpcinterface:{SECTION}]", f"{FACTORY_OPTION} = {FACTORY}", ""]
        lines += [f"[{SECTION}]", *(f"{o} = {_escape(value)}" for o, value in options.items())]
        for line in lines:
            if not line.isprintable():
                problem = f"cannot write {line!r} to the configuration"
                raise CommandError(f"{problem}, because it contains a control character")
        return lines

    def _server_lines(self) -> list[str]:
        """Return an HTTP server section if there is none: Supervisor loads no plugin without it."""
        if self.reading.server_count:
            return []
        url = value_of(self.reading, "supervisorctl", "serverurl")
        path = _escape(os.path.join(self._socket_directory(), "supervisor.sock"))
        if url.startswith("unix://"):
            return ["[unix_http_server]", f"file = {url.removeprefix('unix://')}", ""]
        return [
            *("[unix_http_server]", f"file = {path}", ""),
            *("[supervisorctl]", f"serverurl = unix://{path}", ""),
        ]

    def _socket_directory(self) -> str:
        """Return the usual directory, or if supervisord cannot write there, one that it uses."""
        usual = "/var/run" if self._is_system else os.path.dirname(self.file)
        used = map(os.path.dirname, (self.reading.pidfile, self.reading.logfile))
        writable = (path for path in (usual, *used) if not is_denied(self._supervisord_user, path))
        return usual if self.is_new else next(writable, usual)

    def _logfile(self, program: str, user: Owner | None) -> str:
        """Return a path beside supervisord's log, or '' if the user cannot safely write it."""
        directory, name = os.path.split(self.reading.logfile)
        # Several supervisords can share a directory, but not a log.
        suffix = ".log" if name == "supervisord.log" else f"-{name}"
        path = os.path.join(directory, program + suffix)
        if (
            not directory
            or is_denied(user, directory)
            or (os.path.exists(path) and is_denied(user, path, os.W_OK))
            or exposed(directory, {user.uid if user else os.geteuid()}, to_groups=False)
        ):
            return ""
        return path

    def _example_lines(self) -> list[str]:
        sections = [f"{kind}:{EXAMPLE_GROUP}" for kind in ("group", "program")]
        for section in (*sections, *(f"program:{name}" for name in EXAMPLE_PROGRAMS)):
            if self.reading.parser.has_section(section):
                problem = f"cannot add the example, because the configuration has [{section}]"
                raise CommandError(problem, "run this command without --example")
        lines = [f"[group:{EXAMPLE_GROUP}]", f"programs = {', '.join(EXAMPLE_PROGRAMS)}"]
        lines += ["failover = together"]
        for name, role in EXAMPLE_PROGRAMS.items():
            command = shlex.join([sys.executable, "-I", example_app.__file__, role])
            lines += ["", f"[program:{name}]", f"command = {_escape(command)}"]
            lines += ["autostart = false", "autorestart = false", "redirect_stderr = true"]
            if logfile := self._logfile(name, self._supervisord_user):
                lines += [f"stdout_logfile = {_escape(logfile)}"]
            lines += example_app.RULE_OPTIONS[role]
        return lines

    @cached_property
    def _agent_user(self) -> str | None:
        """The name or number of the user that the agent will run as, if that is known."""
        written = self.reading.collected.options.get("user", "").strip()
        user = self._supervisord_user
        return written or (str(user.uid) if user else None)

    @cached_property
    def _supervisord_user(self) -> Owner | None:
        with suppress(UnknownInterpreterError):  # `check_interpreter` reports it
            if not self.is_new:
                return configured_user(self.reading) or self.reading.interpreter().user
        return None

    def _state_dir(self) -> str:
        default = self.reading.collected.state_dir
        if default is not None and os.path.isdir(default):
            return default
        is_root = self._agent_user in (None, "root", "0")
        is_free = other_owner(SYSTEM_DIRECTORY, self.reading.instance) is None
        if self._is_system and is_root and is_free:
            return SYSTEM_DIRECTORY
        if default is not None:
            return default
        if os.geteuid() == 0:  # only root can create a directory in the system location
            digest = hashlib.sha256(os.fsencode(self.file)).hexdigest()[:8]
            return f"{SYSTEM_DIRECTORY}-{digest}"
        raise CommandError(
            "there is no safe place for this host's secret key, because the directory of "
            f"{self.file} belongs to another user or is writable for other users",
            "run this command as root, or move the configuration to a directory of your own",
        )

    def _include_patterns(self) -> list[str]:
        parser = self.reading.parser
        here = os.path.dirname(self.file)
        names = {"here": here, "host_node_name": platform.node(), **parser.expansions}
        patterns = expand(value_of(self.reading, "include", "files"), names, "files")
        return [os.path.join(here, pattern) for pattern in patterns.split()]

    # --- validation ------------------------------------------------------------------------

    def _read(self, added: bytes, problem: str = "") -> ParsedConf:
        text = (self._base if self.is_new else "") + added.decode()
        reading = supervisor_conf.read(self.file, added=text)
        problems = [m for error in reading.errors for m in as_problems(error, reading)]
        _reject(problems, problem or "Supervisor could not load the new configuration")
        return reading

    def _check_agent_name(self) -> None:
        """Reject an unrelated program or group that would take the place of the agent."""
        is_agent = "supvisors.agent" in value_of(self.reading, PROGRAM_SECTION, "command")
        if self.has_plugin or is_agent:
            return
        for section in (PROGRAM_SECTION, f"group:{SECTION}"):
            if self.reading.parser.has_section(section):
                file, line = locate_in_files(*self.reading.files, section=section)("")
                raise CommandError(
                    f"{file}:{line} has [{section}], but the Supvisors agent needs that name, so "
                    "no file was changed",
                    "rename that section, then run this command again",
                )

    def _validate(self, reading: ParsedConf, options: Mapping[str, str]) -> None:
        reading.client()  # the command needs it after the change
        if not self.reading.server_count:
            for server in reading.servers:
                if _is_listening(server["file"]):
                    raise CommandError(
                        f"supervisord needs a socket, but another process uses {server['file']}, "
                        "so no file was changed",
                        f"add [unix_http_server] with another file to {self.file}",
                    )
        for option, value in options.items():
            if reading.collected.options.get(option) != value:
                problem = f"Supervisor would misread {option} = {value}"
                raise CommandError(problem, "use a path or name without ';' and '#'")
        settings = self._key_target(reading).settings
        faults, _ = examine_ports(reading, settings.event_port, settings.local)
        if os.path.isdir(os.path.dirname(self.file)):  # otherwise it is created with the file
            _reject(faults, "supervisord could not start with the new configuration")

    def _key_target(self, reading: ParsedConf) -> KeyTarget:
        problem = "the agent could not start with the new configuration"
        try:
            settings, _ = settings_of(reading)
            startup.read_http(startup.read_sections({SECTION: reading.http_sections[SECTION]})[0])
        except ConfigError as error:
            _reject(error.problems, problem)
            raise
        if settings.state_dir is None:
            raise CommandError(
                f"{self.block_file}: [supvisors] state_dir is none, but the keys need a directory",
                "write an absolute path, for example: state_dir = %(here)s/state",
            )
        settings = replace(settings, user=self._agent_user)  # root creates the keys for that user
        # The keys do not exist yet.
        alone = replace(settings, addresses=(settings.local,), event_host=None, require_keys=False)
        where = locate_in_files(*reading.files)
        _reject(directory_check.inspect_state_dir(alone, where).faults, problem)
        _reject(directory_check.check_logfile(alone, where), problem)
        return KeyTarget(settings, KeyStore(settings.state_dir or ""))


def has_factory(reading: ParsedConf, factory: str) -> bool:
    """Return whether an `[rpcinterface:NAME]` section loads this factory."""
    sections = (name for name in reading.parser.sections() if name.startswith("rpcinterface:"))
    return any(value_of(reading, name, FACTORY_OPTION) == factory for name in sections)


def files_with(reading: ParsedConf, block: MarkedBlock) -> list[str]:
    """Return the files of a configuration that contain this block of generated lines."""
    return [f for f in reading.files if os.path.isfile(f) and block.is_in(content_of(f))]


def _reject(problems: Sequence[ConfigProblem], problem: str) -> None:
    if problems:
        raise CommandError(f"{problem}, so no file was changed: {' '.join(map(str, problems))}")


def _is_listening(path: str) -> bool:
    with suppress(OSError), socket.socket(socket.AF_UNIX) as probe:
        probe.setblocking(False)
        probe.connect(path)
        return True
    return False


def _matches(file: str, pattern: str) -> bool:
    directory, wildcard = os.path.split(os.path.normpath(pattern))
    return directory == os.path.dirname(file) and fnmatch.fnmatch(os.path.basename(file), wildcard)


def _escape(value: str) -> str:
    return value.replace("%", "%%")
