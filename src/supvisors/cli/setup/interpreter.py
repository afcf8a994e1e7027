"""Verifies that supervisord's Python interpreter can run Supvisors.

supervisord exits if it cannot import a plugin, and on a reload it has stopped all programs by then.
Call `check_interpreter` before you write or approve a configuration that loads the plugin.
"""

from __future__ import annotations

import importlib.util
import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from supervisor.options import VERSION

from supvisors import __version__
from supvisors.cli.setup.interpreter_search import Interpreter, UnknownInterpreterError
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import ConfigProblem
from supvisors.files.installation import classic_conflict, source_arguments
from supvisors.supervision import pid_table_files
from supvisors.supervision.run_directory import TAP_VARIABLE

TIMEOUT_S = 30
SUPERVISOR_MIN: Final = (4, 2, 5)
#: The releases on which our tests run: that of `make test-supervisor-4.2`, and the locked one.
TESTED_SUPERVISORS: Final = ("4.2.5", "4.3.0")
_AGENT_LIBRARIES: Final = ("lxml", "msgspec", "psutil", "zmq")
_EXIT_WARNING: Final = (
    "With Supvisors in its configuration, supervisord would exit on a start or reload"
)

#: Runs with `-S` on any version of Python, and prints a `_Probe`. Python reads `.pth` files and
#: looks for site directories only at start-up. So if the first argument is not 0, those that were
#: created after that Unix time are hidden, as they are from the running supervisord.
_PROBE: Final = """
import sys
sys.path[:] = filter(None, sys.path)
import json, os, site, sysconfig
since_s, flags = float(sys.argv[1]), sys.argv[2]
listdir, isdir = os.listdir, os.path.isdir

def is_new(*path):
    return 0 < since_s < os.lstat(os.path.join(*path)).st_ctime

def is_hidden(path):
    is_site = os.path.basename(path) in ("site-packages", "dist-packages")
    return is_site and is_new(os.path.dirname(path)) and not isdir(os.path.join(path, "supervisor"))

os.listdir = lambda top: [n for n in listdir(top) if not (n.endswith(".pth") and is_new(top, n))]
os.path.isdir = lambda path: isdir(path) and not is_hidden(path)
if "S" not in flags:
    site.main()
os.listdir, os.path.isdir = listdir, isdir

found = {"python": "%d.%d" % sys.version_info[:2]}
marker = os.path.join(sysconfig.get_path("stdlib"), "EXTERNALLY-MANAGED")
if sys.prefix == getattr(sys, "base_prefix", "") and os.path.exists(marker):
    found["managed_by"] = marker
try:
    from supervisor.options import VERSION
    found["supervisor"] = VERSION
    import supvisors
    if hasattr(supvisors, "supvisors_version") or hasattr(supvisors, "__path__") and any(
        os.path.exists(os.path.join(top, "rpcinterface.py")) for top in supvisors.__path__
    ):
        found["classic"] = list(supvisors.__path__)[0]
    found["supvisors"] = supvisors.__version__
    from supvisors.plugin.config import config_hook
    from supvisors.plugin import make_supvisors_rpcinterface
    found["agent_python"] = "\\0".join(config_hook.PYTHON_COMMAND)
except Exception as error:
    found["error"] = "%s: %s" % (type(error).__name__, error)
print("\\n" + json.dumps(found))
"""


class Suitability(StrEnum):
    """Whether supervisord's Python can run Supvisors: yes, after a restart, no, or unknown."""

    SUITABLE = "suitable"
    #: Suitable after a restart of supervisord, but a reload would make supervisord exit.
    NEEDS_RESTART = "needs_restart"
    UNSUITABLE = "unsuitable"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class InterpreterCheck:
    """Whether supervisord can run Supvisors.

    Attributes:
        interpreter: None if it was not found. Its `pid` shows whether supervisord is running.
        problem: the problem and its fix; None exactly if the outcome is `SUITABLE`.
        warning: set if it can run Supvisors, but with a release of Supervisor that is not tested.
    """

    outcome: Suitability
    interpreter: Interpreter | None
    problem: ConfigProblem | None = None
    warning: ConfigProblem | None = None

    @property
    def faults(self) -> list[ConfigProblem]:
        """The problems that make `supvisors check` fail."""
        if self.problem is None or self.outcome is Suitability.UNKNOWN:
            return []
        return [self.problem]

    @property
    def warnings(self) -> list[ConfigProblem]:
        """The problems with which `supvisors check` still passes."""
        warning = self.problem if self.outcome is Suitability.UNKNOWN else self.warning
        return [] if warning is None else [warning]


@dataclass(frozen=True)
class _Probe:
    """The versions and paths that a test script reports when run in supervisord's Python.

    A field is '' if the imports failed before it was known.

    Attributes:
        python, supervisor, supvisors: versions.
        managed_by: the file that marks a Python as managed by the operating system.
        classic: the directory in which the original Supvisors package was found.
        agent_python: the start of the agent's command line, with NUL between the arguments.
    """

    python: str = ""
    supervisor: str = ""
    supvisors: str = ""
    managed_by: str = ""
    classic: str = ""
    agent_python: str = ""
    error: str = ""


class _UnsuitableError(Exception):
    """The interpreter cannot run Supvisors. The arguments are the problem and its fix."""


def check_interpreter(reading: ParsedConf) -> InterpreterCheck:
    """Check the interpreter of the running supervisord, or else of the installed one.

    The configuration does not have to contain Supvisors yet. This usually starts two short
    subprocesses, each with a timeout of `TIMEOUT_S`.
    """
    interpreter = None
    warning = None

    def result(outcome: Suitability, problem: str, hint: str) -> InterpreterCheck:
        config_problem = ConfigProblem.in_file(reading.file, None, problem, hint)
        return InterpreterCheck(outcome, interpreter, config_problem, warning)

    if conflict := classic_conflict():
        return result(Suitability.UNSUITABLE, *conflict)
    try:
        interpreter = reading.interpreter()
        release, needs_restart = _verify(interpreter, checks_agent=not reading.has_own_program)
    except _UnsuitableError as error:
        return result(Suitability.UNSUITABLE, *error.args)
    except UnknownInterpreterError as error:
        return result(
            Suitability.UNKNOWN,
            f"cannot verify that supervisord can import Supvisors: {error}. If the import fails, "
            "supervisord exits on its next start or reload",
            "Run this command as root while supervisord is running, or with the directory of "
            "supervisord's own script first on the PATH",
        )

    if release not in TESTED_SUPERVISORS:
        warning = _untested_release(reading, interpreter, release)
    if needs_restart:
        return result(
            Suitability.NEEDS_RESTART,
            f"{interpreter.description} cannot import Supvisors, which was added to the module "
            "path of its Python after it started. With Supvisors in its configuration, "
            "'supervisorctl reload' would make supervisord exit",
            "Restart supervisord instead of reloading it, for example with "
            "'systemctl restart supervisor'",
        )
    return InterpreterCheck(Suitability.SUITABLE, interpreter, warning=warning)


def _untested_release(reading: ParsedConf, interpreter: Interpreter, release: str) -> ConfigProblem:
    problem = (
        f"{_subject(interpreter)} with Supervisor {release}, but Supvisors {__version__} was "
        f"tested only with {' and '.join(TESTED_SUPERVISORS)}. The plugin replaces internal "
        "functions of Supervisor, which may work differently in this release"
    )
    hint = (
        f"Install Supervisor {TESTED_SUPERVISORS[-1]} and restart supervisord, or try a failover "
        "on test hosts before you rely on this release"
    )
    return ConfigProblem.in_file(reading.file, None, problem, hint)


def _verify(interpreter: Interpreter, *, checks_agent: bool) -> tuple[str, bool]:
    """Check that the interpreter can run Supvisors.

    Returns:
        its release of Supervisor, and whether supervisord needs a restart.

    Raises:
        _UnsuitableError: the interpreter cannot run Supvisors.
    """
    is_path_current = not interpreter.pid or _has_loaded_plugin(interpreter)
    if is_path_current and _is_our_environment(interpreter):
        _require_supervisor(interpreter, _Probe(supervisor=VERSION))
        if all(map(importlib.util.find_spec, _AGENT_LIBRARIES)):
            return VERSION, False  # this process has imported the plugin
    # The start time is rounded down to a clock tick, and Python needs some time to start.
    probe = _probe(interpreter, 0 if is_path_current else interpreter.started_s + 0.02)
    needs_restart = not is_path_current and (bool(probe.error) or probe.supvisors != __version__)
    if needs_restart:
        probe = _probe(interpreter, 0)
    _require_plugin(interpreter, probe)
    if checks_agent:
        _require_agent(interpreter, probe)
    return probe.supervisor, needs_restart


def _has_loaded_plugin(interpreter: Interpreter) -> bool:
    users = {0, interpreter.user.uid if interpreter.user else os.geteuid()}
    owners = (owner for _, owner in pid_table_files.find(users))
    return any(owner.pid == interpreter.pid and owner.is_running() for owner in owners)


def _is_our_environment(interpreter: Interpreter) -> bool:
    """Return whether the interpreter imports the same modules as this process."""
    return (
        sys.prefix != sys.base_prefix
        and os.path.dirname(interpreter.path) == os.path.dirname(sys.executable)
        and not (interpreter.flags or interpreter.user)
        and all(
            interpreter.environment.get(name, "") == os.environ.get(name, "")
            for name in ("PYTHONPATH", "PYTHONHOME")
        )
    )


def _run(interpreter: Interpreter, command: Sequence[str]) -> subprocess.CompletedProcess[str]:
    user = interpreter.user
    try:
        return subprocess.run(
            command,
            cwd=interpreter.directory,
            # Without this variable, an agent of any version exits at once.
            env={k: v for k, v in interpreter.environment.items() if k != TAP_VARIABLE},
            user=user.uid if user else None,
            group=user.gid if user else None,
            extra_groups=user.groups if user else None,
            start_new_session=True,  # another user's program must not reach our terminal
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise UnknownInterpreterError(f"{command[0]} timed out after {TIMEOUT_S} s") from None
    except OSError as error:
        raise UnknownInterpreterError(f"cannot run {command[0]} ({error.strerror})") from None


def _last_line(text: str) -> str:
    return text.strip().rpartition("\n")[2]


def _failure(done: subprocess.CompletedProcess[str]) -> str:
    return _last_line(done.stderr)[:300] or f"exit status {done.returncode}"


def _probe(interpreter: Interpreter, since_s: float) -> _Probe:
    flags = interpreter.flags
    done = _run(interpreter, [interpreter.path, f"-S{flags}", "-c", _PROBE, str(since_s), flags])
    try:
        found = json.loads(_last_line(done.stdout))
        return _Probe(**{name: str(value) for name, value in found.items()})
    except (ValueError, TypeError, AttributeError):
        return _Probe(error=_failure(done))


def _parse_version(version: str) -> tuple[int, ...]:
    return tuple(int(number) for number in re.findall(r"\d{1,9}", version))


def _subject(interpreter: Interpreter) -> str:
    return f"{interpreter.description} uses {interpreter.path}"


def _install_hint(interpreter: Interpreter, probe: _Probe) -> str:
    command = shlex.join([interpreter.path, "-m", "pip", "install", *source_arguments()])
    hint = f'Run "{command}"'
    if probe.managed_by:
        hint = f"Install the Debian package of Supvisors {__version__} ('make deb' builds it)"
    ours = os.path.join(os.path.dirname(sys.executable), "supervisord")
    if os.path.isfile(ours) and os.path.dirname(ours) != os.path.dirname(interpreter.path):
        hint += f", or use {ours} instead of that supervisord"
    return hint


def _require_supervisor(interpreter: Interpreter, probe: _Probe) -> None:
    if probe.supervisor and _parse_version(probe.supervisor) < SUPERVISOR_MIN:
        raise _UnsuitableError(
            f"{_subject(interpreter)} with Supervisor {probe.supervisor}, but Supvisors requires "
            f"{'.'.join(map(str, SUPERVISOR_MIN))} or later",
            "Upgrade Supervisor, then restart supervisord",
        )


def _require_plugin(interpreter: Interpreter, probe: _Probe) -> None:
    subject = _subject(interpreter)
    if probe.python and _parse_version(probe.python) < (3, 11):
        raise _UnsuitableError(
            f"{subject}, which is Python {probe.python}, but Supvisors requires 3.11 or later",
            "Switch to a supervisord on a newer Python: see 'Install with uv' in docs/install.md",
        )
    _require_supervisor(interpreter, probe)
    hint = _install_hint(interpreter, probe)
    if probe.classic:
        raise _UnsuitableError(
            f"{subject}, which has classic Supvisors in {probe.classic}. That is a separate "
            "project with the same import name, and the two cannot share an environment",
            f'Remove it with "{shlex.quote(interpreter.path)} -m pip uninstall supvisors". {hint}',
        )
    if probe.supvisors not in ("", __version__):
        raise _UnsuitableError(
            f"{subject}, which has Supvisors {probe.supvisors}, but this command belongs to "
            f"version {__version__}",
            hint,
        )
    if probe.error or not probe.agent_python:
        module = "the Supvisors plugin" if probe.supervisor else "Supervisor"
        raise _UnsuitableError(
            f"{subject}, which cannot import {module} ({probe.error}). {_EXIT_WARNING}", hint
        )


def _require_agent(interpreter: Interpreter, probe: _Probe) -> None:
    python = probe.agent_python.split("\0")
    done = _run(interpreter, [*python, "-m", "supvisors.agent", "--check-imports"])
    if done.returncode != 0:
        raise _UnsuitableError(
            f"{interpreter.description} would start the Supvisors agent with {python[0]}, which "
            f"cannot import the agent's dependencies ({_failure(done)})",
            _install_hint(interpreter, probe),
        )
