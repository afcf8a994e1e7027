"""Validates the HTTP server's options and the files that they refer to.

The server and `supvisors check` both use this module. An error in a hook disables only that hook.
"""

from __future__ import annotations

import errno
import importlib.util
import os
import pwd
import shutil
import socket
import ssl
import stat
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final

from supvisors.config import ConfigError, ConfigProblem, Where, locate_in_files
from supvisors.config.hooks import HookSettings, parse_hook
from supvisors.config.http import HttpSettings, parse_http
from supvisors.config.problem import SECTION
from supvisors.daemon.host_facts import own_names
from supvisors.files.installation import extra_hint
from supvisors.files.reading import opened

LIBRARIES: Final = ("starlette", "uvicorn", "h11", "wsproto", "prometheus_client")
BACKLOG: Final = 1024
SECRET_BYTES_MAX: Final = 4096
PEM_BYTES_MAX: Final = 1024 * 1024


@dataclass(frozen=True)
class ConfSection:
    """The options of one configuration section, as collected by the plugin."""

    name: str
    file: str
    options: Mapping[str, str]
    problems: Mapping[str, str]
    environment: Mapping[str, str] = field(default_factory=dict, repr=False)

    @property
    def where(self) -> Where:
        return locate_in_files(self.file, section=self.name)

    def error(
        self, option: str, problem: str, hint: str, *, is_temporary: bool = False
    ) -> ConfigError:
        value = "" if self.environment else self.options.get(option, "")
        found = ConfigProblem(*self.where(option), option, value, problem, hint, self.name)
        return ConfigError((replace(found, is_temporary=is_temporary),))


@dataclass(frozen=True)
class HookConfigs:
    """The valid hooks with their signing secrets, and the errors of the invalid hooks by name."""

    valid: list[tuple[HookSettings, bytes]] = field(default_factory=list)
    broken: dict[str, tuple[ConfigProblem, ...]] = field(default_factory=dict)


def read_sections(collected: Mapping[str, Mapping[str, Any]]) -> tuple[ConfSection, HookConfigs]:
    """Split the options from supervisord into the `[supvisors]` section and the hook sections."""
    sections = {name: ConfSection(name, **fields) for name, fields in collected.items()}
    main = sections.pop(SECTION)
    hooks = HookConfigs()
    for name, section in sections.items():
        try:
            hooks.valid.append(_read_hook(section))
        except ConfigError as error:
            hooks.broken[name.partition(":")[2]] = error.problems
    return main, hooks


def read_http(section: ConfSection) -> HttpSettings:
    """Return the settings of the HTTP server.

    Raises:
        ConfigError: an option is invalid, or the `http` extra is not installed.
    """
    settings = parse_http(section.options, section.problems, section.where)
    missing = missing_libraries()
    if missing and settings.port is not None:
        problem = f"the HTTP server requires packages that are not installed: {', '.join(missing)}"
        hint = f"First {extra_hint('http')}, then run 'supervisorctl start supvisors_http'"
        raise section.error("http_port", problem, hint)
    return replace(settings, own_names=own_names())


def find_user(section: ConfSection, settings: HttpSettings) -> pwd.struct_passwd | None:
    """Return the user to change to, if any; raise `ConfigError` if that user is unknown."""
    try:
        return pwd.getpwnam(settings.user) if settings.user and os.geteuid() == 0 else None
    except (KeyError, ValueError):
        hint = "Create the user, or name another one"
        raise section.error("http_user", "this user does not exist", hint) from None


def missing_libraries() -> list[str]:
    """Return the modules of the `http` extra that are not installed."""
    return [name for name in LIBRARIES if importlib.util.find_spec(name) is None]


def read_tls(section: ConfSection, settings: HttpSettings) -> tuple[bytes, bytes] | None:
    """Return the certificate and its key, or None if no certificate is configured.

    Raises:
        ConfigError: a file cannot be read, or other users can read the key.
    """
    if settings.certificate is None:
        return None
    read = partial(_read_file, section, bytes_max=PEM_BYTES_MAX)
    return read("http_certificate", is_secret=False), read("http_key", is_secret=True)


@contextmanager
def _in_memory(content: bytes) -> Iterator[str]:
    """Yield a path with this content, because `ssl` loads certificates only from paths."""
    directory = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None  # not all builds have memfd
    with tempfile.TemporaryFile(buffering=0, dir=directory) as file:
        file.write(content)
        yield f"/proc/self/fd/{file.fileno()}"


def load_tls(
    section: ConfSection, settings: HttpSettings, files: tuple[bytes, bytes] | None = None
) -> ssl.SSLContext | None:
    """Return an SSL context for TLS 1.2 and later, or None if no certificate is configured.

    Args:
        files: the result of `read_tls`, if the caller already has it.

    Raises:
        ConfigError: as for `read_tls`, or the key does not match the certificate.
    """
    files = files or read_tls(section, settings)
    if files is None:
        return None
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        with _in_memory(files[0]) as certificate, _in_memory(files[1]) as key:
            context.load_cert_chain(certificate, key, password=b"")
    except OSError as error:
        why = getattr(error, "reason", None) or "not in PEM format"
        problem = f"cannot load the certificate with http_key = {settings.key} ({why})"
        hint = "Use a certificate and its matching key, both in PEM format and without a password"
        # A renewal replaces the two files one after the other.
        raise section.error("http_certificate", problem, hint, is_temporary=True) from error
    return context


def open_port(section: ConfSection, settings: HttpSettings) -> socket.socket:
    """Return the listening socket.

    Raises:
        ConfigError: the port cannot be opened. The original error is its `__cause__`.
    """
    host = settings.host
    port = settings.port
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        return socket.create_server(
            (host, port), family=family, backlog=BACKLOG, dualstack_ipv6=host == "::"
        )
    except (OSError, ValueError) as error:
        number = getattr(error, "errno", errno.EAFNOSUPPORT)
        problem = f"the HTTP server cannot listen on {host}:{port} ({os.strerror(number)})"
        option = "http_host"
        hint = "Use an IP address of this host; 'ip address' lists them"
        if number == errno.EADDRINUSE:
            option = "http_port"
            hint = (
                "Choose another port, or stop the process that uses it; 'ss -ltnp sport = "
                f":{port}' shows which one"
            )
        elif number == errno.EACCES:
            option = "http_port"
            hint = "Choose a port that the agent's user may use"
        raise section.error(option, problem, hint, is_temporary=number != errno.EACCES) from error


def try_open_port(section: ConfSection, settings: HttpSettings) -> socket.socket | None:
    """Check the TLS files and return the listening socket, or None after a temporary failure.

    Raises:
        ConfigError: the failure is permanent.
    """
    try:
        load_tls(section, settings)
        return open_port(section, settings)
    except ConfigError as error:
        if not error.is_temporary:
            raise
        return None


def _read_hook(section: ConfSection) -> tuple[HookSettings, bytes]:
    hook = parse_hook(section.name, section.options, section.problems, section.where)
    hook = replace(hook, environment=section.environment)
    if hook.command and shutil.which(hook.command[0]) is None:
        problem = f"the program {hook.command[0]} was not found"
        raise section.error("command", problem, "Install the program, or specify its full path")
    return hook, _read_file(section, "secret_file", is_secret=True) if hook.secret_file else b""


def _read_file(
    section: ConfSection, option: str, *, is_secret: bool, bytes_max: int = SECRET_BYTES_MAX
) -> bytes:
    path = section.options[option].strip()
    try:
        with opened(path) as stream:
            mode = os.fstat(stream.fileno()).st_mode
            data = stream.read(bytes_max).strip()
    except OSError as error:
        hint = "Specify a file that the agent's user can read"
        problem = f"the file cannot be read ({error.strerror})"
        raise section.error(option, problem, hint, is_temporary=True) from error
    if is_secret and mode & (stat.S_IRWXG | stat.S_IRWXO):
        raise section.error(
            option, "other users can read this secret file", f"Run 'chmod 600 {path}'"
        )
    if not data:
        hint = "Add the missing content to the file, or remove the option"
        raise section.error(option, "the file is empty", hint, is_temporary=True)
    return data
