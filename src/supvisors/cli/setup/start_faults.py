"""Finds problems other than syntax errors that would make supervisord exit on a start or reload."""

from __future__ import annotations

import os
import pwd
import re
from collections.abc import Iterator
from contextlib import suppress

from supervisor.datatypes import name_to_uid

from supvisors.cli.setup.interpreter_search import (
    Interpreter,
    missing_conf_path,
    user_of,
    uses_file,
)
from supvisors.cli.setup.owner import Owner, acting_as
from supvisors.cli.setup.places import problem_at, value_of
from supvisors.cli.setup.ports import is_held_by_another
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import ConfigProblem
from supvisors.plugin.config.config_hook import INTERPRETER_VARIABLES


def start_faults(reading: ParsedConf, interpreter: Interpreter | None) -> Iterator[ConfigProblem]:
    """Yield the errors that depend on supervisord's user, directory, environment and ports."""
    if interpreter is None:
        return
    if interpreter.pid and (given := missing_conf_path(interpreter.pid)):
        yield ConfigProblem.in_file(
            reading.file,
            None,
            f"{interpreter.description} would exit on a reload, because it was started with "
            f"'-c {given}', and that relative path does not exist in its current directory",
            "Stop it, and start it again with an absolute path after -c",
        )
    pid = interpreter.pid if interpreter.pid and uses_file(interpreter.pid, reading.file) else 0
    if pid:
        yield from _missing_variables(reading, interpreter)
    user = configured_user(reading) or (user_of(pid) if pid else interpreter.user)
    if pid and is_denied(user, reading.file, os.R_OK):
        problem = "supervisord would exit on a reload, because its user cannot read this file"
        yield problem_at(reading, "supervisord", "user", problem, "Allow that user to read it")
    for server in reading.servers:
        section = server["section"]
        if "file" in server:
            directory = os.path.dirname(server["file"])
            if user is not None and os.path.isdir(directory) and is_denied(user, directory):
                problem = (
                    f"supervisord would exit on a start or reload, because its user (uid "
                    f"{user.uid}) cannot create a socket in {directory}"
                )
                hint = f"In [{section}], set file to a path in a directory that this user can write"
                yield problem_at(reading, section, "file", problem, hint, server["file"])
        elif pid and is_held_by_another(pid, server["host"], server["port"]):
            problem = "supervisord would exit on a reload, because another process uses this port"
            value = value_of(reading, section, "port")
            yield problem_at(reading, section, "port", problem, "Choose another port", value)


def _missing_variables(reading: ParsedConf, interpreter: Interpreter) -> Iterator[ConfigProblem]:
    """Yield an error for each use of a variable that is set here, but not for supervisord."""
    defined = re.findall(r"(\w+)\s*=", value_of(reading, "supervisord", "environment"))
    # Skip Python's variables: if supervisord's environment is unreadable, `interpreter.environment`
    # is our own environment without them.
    missing = {name for name in os.environ if not name.startswith(INTERPRETER_VARIABLES)}
    missing -= {*interpreter.environment, *defined}
    for section in reading.parser.sections():
        for option, value in reading.parser.items(section):
            for name in missing.intersection(re.findall(r"%%|%\(ENV_(\w+)\)", value)):
                problem = (
                    f"{name} is set in your shell, but not for {interpreter.description}, so it "
                    "cannot expand this value and a reload would fail"
                )
                hint = f"Restart supervisord with {name} set, or write the value itself"
                yield problem_at(reading, section, option, problem, hint, value)


def configured_user(reading: ParsedConf) -> Owner | None:
    """Return the `user` of `[supervisord]`. supervisord switches to it before opening sockets."""
    with suppress(ValueError, KeyError):  # not set, or reported by Supervisor's parser
        user = pwd.getpwuid(name_to_uid(reading.parser.saneget("supervisord", "user", "")))
        return Owner.of(user)
    return None


def is_denied(user: Owner | None, path: str, mode: int = os.W_OK | os.X_OK) -> bool:
    """Return True only if the user (None for this one) certainly lacks this access to a path."""
    is_us = user is None or user.uid == os.geteuid()
    if not is_us and os.geteuid() != 0:
        return False
    with acting_as(None if is_us else user):
        return not os.access(path, mode, effective_ids=True)
