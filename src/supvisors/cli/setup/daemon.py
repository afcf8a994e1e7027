"""Finds the running supervisord whose environment and directory apply to a configuration file."""

from __future__ import annotations

import os
import re
from collections.abc import Container, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any, Final

from supervisor.datatypes import name_to_uid

from supvisors.cli.errors import conceal_in_messages
from supvisors.cli.setup.interpreter_search import Interpreter, running_with, unit_user
from supvisors.client import conf_file

#: The options that distinguish the supervisords that share one file.
_INSTANCE_OPTIONS: Final = ("identifier", "pidfile", "file", "port", "serverurl", "files")
#: The options that select the code, the files and the user that a command works with.
_TARGET_OPTIONS: Final = re.compile(r"files|supervisor\.\w+_factory|user|state_dir|rules_files?")
#: A login sets these variables, so their values in the shell do not select a supervisord.
_LOGIN_VARIABLES: Final = {"HOME", "USER", "LOGNAME", "PWD", "TMPDIR", "XDG_RUNTIME_DIR"}


def find_daemon(file: str) -> Interpreter | None:
    """Return the only trusted supervisord that runs `file`, or None.

    A supervisord is skipped if the shell's variables select another instance of the same file.
    Later messages do not show the values that the file takes from the result's environment.
    """
    found = []
    for daemon in running_with(file, _trusted_users(file)):
        environment = daemon.environment
        parser = conf_file.parse_without_validation(file, environment)
        differing = {name for name in environment if environment[name] != os.environ.get(name)}
        selecting = _variables(parser, _INSTANCE_OPTIONS) & os.environ.keys() - _LOGIN_VARIABLES
        if differing.isdisjoint(selecting):
            used = {name: environment[name] for name in differing & _variables(parser)}
            conceal_in_messages({n: v for n, v in used.items() if v not in os.path.abspath(file)})
            found.append(daemon)
    return found[0] if len(found) == 1 else None


@contextmanager
def paths_of(daemon: Interpreter | None) -> Iterator[None]:
    """Resolve relative paths and `~` in the block as `daemon` does. With None, change nothing."""
    with ExitStack() as restore:
        if daemon is not None:
            with suppress(OSError):  # our directory has been deleted
                restore.callback(_enter, os.getcwd())
            _enter(daemon.directory)
            if home := daemon.environment.get("HOME"):
                restore.callback(os.environ.update, HOME=os.path.expanduser("~"))
                os.environ["HOME"] = home
        yield


def _enter(directory: str) -> None:
    with suppress(OSError):  # after `sudo -u`, a process may be unable to enter its own directory
        os.chdir(directory)


def _trusted_users(file: str) -> set[int]:
    """Return root, this user, the file's owner, and the user that the file or its unit names.

    Any user can start a process that names the file. The named user cannot edit the file, and is
    therefore left out if such a process could choose what we import, write or change the owner of.
    """
    users = {0, os.geteuid()}
    with suppress(OSError, ValueError):
        users.add(os.stat(file).st_uid)
        if (parser := conf_file.parse_without_validation(file)) and _has_fixed_targets(parser):
            users.add(unit_user(file))
            users.add(name_to_uid(parser.get("supervisord", "user", fallback="0")))
    return users


def _has_fixed_targets(parser: Any) -> bool:
    """Return whether `_TARGET_OPTIONS` are independent of the environment and the directory."""
    items = (item for name in parser if "program:" not in name for item in parser.items(name))
    return not any(
        "%(ENV_" in value or ("rules" in option and not all(map(os.path.isabs, value.split())))
        for option, value in items
        if _TARGET_OPTIONS.fullmatch(option)
    )


def _variables(parser: Any, options: Container[str] | None = None) -> set[str]:
    """Return the names of the environment variables in these options, or in all options."""
    items = (item for section in parser or () for item in parser.items(section))
    values = (value for option, value in items if options is None or option in options)
    return set(re.findall(r"%\(ENV_([^()]+)\)", " ".join(values)))
