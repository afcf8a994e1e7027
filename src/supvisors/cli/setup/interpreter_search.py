"""Finds the Python interpreter of the supervisord that runs, or will run, a configuration.

The caller executes that interpreter, but other users can forge a pid file, a command line and an
environment. So root executes it as the user of the process, and any other user executes it only
if root or that same user chose it.
"""

from __future__ import annotations

import glob
import os
import re
import shlex
import shutil
import socket
import stat
import sys
import time
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from supvisors.cli.setup.owner import Owner
from supvisors.client.conf_file import search_paths
from supvisors.files.exposure import account, exposed
from supvisors.files.reading import read_end
from supvisors.plugin.config.config_hook import INTERPRETER_VARIABLES
from supvisors.supervision.pid_table import boot_ns, start_time
from supvisors.supervision.process_tree import all_pids, is_file_helper, peer_ids, read_stat
from supvisors.supervision.run_directory import TAP_VARIABLE

#: In systemd's order of precedence.
UNIT_DIRECTORIES = (
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
)
#: Where a service that is started without `-c` finds its configuration.
_DEFAULT_FILES: Final = ("/etc/supervisord.conf", "/etc/supervisor/supervisord.conf")
_PYTHON_NAME: Final = re.compile(r"(python|pypy|platform-python)[\d.]*[dmt]?")
#: The options of Python that change where it looks for modules.
_PATH_FLAGS: Final = "EISs"
#: pip starts a script through /bin/sh if the interpreter's path is long or contains a space.
_TRAMPOLINE: Final = re.compile(r"""^'''exec' (.+) "\$0" "\$@"$""", re.M)


class UnknownInterpreterError(Exception):
    """The interpreter cannot be determined. The message gives the reason."""


@dataclass(frozen=True)
class Interpreter:
    """A Python interpreter as supervisord runs it.

    Attributes:
        path: the executable. Links are not resolved, since they select a virtual environment.
        flags: the letters of the options that affect imports, such as `I` for `-I`.
        description: names the supervisord in messages.
        user: the user to run it as, or None for the current user.
        pid: 0 if supervisord is not running.
        started_s: the Unix time at which supervisord started, or 0.
    """

    path: str
    flags: str
    environment: Mapping[str, str]
    description: str
    user: Owner | None = None
    directory: str = "/"
    pid: int = 0
    started_s: float = 0


def find_interpreter(conf_file: str, pidfile: str, sockets: Iterable[str]) -> Interpreter:
    """Return the interpreter of the running supervisord, or else of the installed one.

    Args:
        sockets: the paths of supervisord's Unix sockets.

    Raises:
        UnknownInterpreterError: there is no supervisord, or its interpreter cannot be determined.
    """
    for pid in _users_of_file_first(_candidate_pids(conf_file, pidfile, sockets), conf_file):
        with suppress(FileNotFoundError, ProcessLookupError):  # it has exited
            if _supervisord_arguments(pid) is not None and _shares_our_root(pid):
                return _interpreter_of_process(pid)
    if interpreter := _interpreter_of_systemd_unit(conf_file):
        return interpreter
    script = shutil.which("supervisord") or shutil.which(
        "supervisord", path=os.path.dirname(sys.executable)
    )
    if script is None:
        raise UnknownInterpreterError("supervisord is not running, and it is not on the PATH")
    return _interpreter_of_command(
        [script], os.environ, f"the installed supervisord ({script})", None
    )


# --- a running supervisord -----------------------------------------------------------------


def running_with(file: str, users: Container[int]) -> list[Interpreter]:
    """Return the supervisords of `users` that run `file`, if we can read their environment."""
    found = {}
    for pid in all_pids():
        with suppress(OSError, UnknownInterpreterError):
            if _supervisord_arguments(pid) is None or is_file_helper(pid):
                continue
            if not (uses_file(pid, file) or _has_moved_from(pid, file)):
                continue
            process = read_stat(pid)
            if process and _ids(pid)[0] in users and os.path.samefile(f"/proc/{pid}/root", "/"):
                interpreter = _interpreter_of_process(pid)
                if start_time(pid) == process.started:  # otherwise another user may have this pid
                    found[pid] = process.parent, interpreter
    # A child looks like supervisord until it executes its program.
    return [interpreter for parent, interpreter in found.values() if parent not in found]


def uses_file(pid: int, file: str) -> bool:
    """Return False if this supervisord would not read `file` on a reload.

    Its pid file does not prove that it would, because a copy of a configuration names the same one.
    """
    given = _configuration_in(_supervisord_arguments(pid) or [])
    candidates = [given] if given else _default_files(pid)
    for name in candidates:
        try:
            return os.path.samefile(Path(f"/proc/{pid}/cwd", name), file)
        except PermissionError:
            if given:
                return True  # unknown
        except OSError:
            continue
    return False


def missing_conf_path(pid: int) -> str:
    """Return a running supervisord's `-c` path if it is relative and not found; otherwise ''."""
    given = _configuration_in(_supervisord_arguments(pid) or [])
    try:
        os.stat(f"/proc/{pid}/cwd/{given}")
    except OSError as error:
        return given if isinstance(error, FileNotFoundError) and not os.path.isabs(given) else ""
    return ""


def _has_moved_from(pid: int, file: str) -> bool:
    """Return whether a relative `-c` path named `file` before supervisord changed its directory."""
    given = missing_conf_path(pid)
    starts = (each[4:] for each in _read_proc_fields(pid, "environ") if each.startswith("PWD="))
    return bool(given) and any(os.path.samefile(Path(start, given), file) for start in starts)


def user_of(pid: int) -> Owner | None:
    """Return the user of a process, or None if it has exited."""
    with suppress(OSError):
        return Owner(*_ids(pid))
    return None


def _default_files(pid: int) -> list[str]:
    """Return the places where a supervisord without `-c` looks for its file, in order."""
    files = search_paths()[2:]  # the first two depend on the path of the script
    with suppress(OSError, IndexError):
        script = _split_flags(_read_proc_fields(pid, "cmdline")[1:])[1][0]
        prefix = os.path.dirname(os.path.dirname(script))
        files[:0] = [os.path.join(prefix, top, "supervisord.conf") for top in ("etc", "")]
    return files


def _users_of_file_first(pids: Iterator[int], file: str) -> Iterator[int]:
    """Yield the pids of the supervisords that use `file`, and then the other pids."""
    others = []
    for pid in pids:
        if uses_file(pid, file):
            yield pid
        else:
            others.append(pid)
    yield from others


def _candidate_pids(conf_file: str, pidfile: str, sockets: Iterable[str]) -> Iterator[int]:
    with suppress(OSError, ValueError):
        yield int(read_end(pidfile, 32))
    for path in sockets:
        with suppress(OSError, ValueError), socket.socket(socket.AF_UNIX) as connection:
            connection.setblocking(False)
            connection.connect(path)
            yield peer_ids(connection)[0]
    # The pid file may have been edited, and a daemon's socket names the parent that has exited.
    # Any user can name this file in a command line, so only those who control it are considered.
    for pid in sorted(all_pids()):
        with suppress(OSError):
            file = _configuration_in(_supervisord_arguments(pid) or [])
            is_same = file and os.path.samefile(Path(f"/proc/{pid}/cwd", file), conf_file)
            if is_same and _ids(pid)[0] in (0, os.geteuid(), os.stat(conf_file).st_uid):
                yield pid


def _read_proc_fields(pid: int, name: str) -> list[str]:
    """Return the NUL-separated fields of `/proc/PID/NAME`."""
    return os.fsdecode(Path(f"/proc/{pid}/{name}").read_bytes()).split("\0")[:-1]


def _supervisord_arguments(pid: int) -> list[str] | None:
    """Return the arguments of a supervisord, or None if the process is something else."""
    try:
        python, *words = _read_proc_fields(pid, "cmdline")
    except (OSError, ValueError):
        return None
    rest = _split_flags(words)[1]
    is_python = _PYTHON_NAME.fullmatch(os.path.basename(python))
    return rest[1:] if is_python and rest and "supervisord" in os.path.basename(rest[0]) else None


def _split_flags(words: Sequence[str]) -> tuple[str, list[str]]:
    """Split a Python command's arguments into import flags (such as `I`) and the program.

    The program is the script or module, followed by its own arguments.
    """
    flags = ""
    rest = list(words)
    while rest and rest[0].startswith("-"):
        letters, option, value = re.findall(r"^-([^cmWX]*)(.?)(.*)", rest.pop(0), re.S)[0]
        flags += "".join(letter for letter in letters if letter in _PATH_FLAGS)
        if option in ("c", "m"):
            return flags, [value, *rest] if value else rest
        if option and not value:
            del rest[:1]
    return flags, rest


def _configuration_in(arguments: Sequence[str]) -> str:
    """Return the value of supervisord's option `-c`, or ''."""
    match = re.search(r"\0(?:-[nsk]*c\0?|--conf[a-z]*[=\0])([^\0]+)", "\0".join(["", *arguments]))
    return match[1] if match else ""


def _shares_our_root(pid: int) -> bool:
    """Return False for a process in a container, whose paths mean other files here."""
    try:
        return os.path.samefile(f"/proc/{pid}/root", "/")
    except PermissionError:
        return True


def _ids(pid: int) -> tuple[int, int, tuple[int, ...]]:
    """Return the uid, gid and supplementary groups. The uid is 0 only if all user IDs are 0."""
    lines = os.fsdecode(Path(f"/proc/{pid}/status").read_bytes()).split("\n")
    fields = {name: value.split() for name, _, value in (line.partition(":") for line in lines)}
    uid = next((int(uid) for uid in fields["Uid"] if uid != "0"), 0)
    return uid, int(fields["Gid"][0]), tuple(map(int, fields["Groups"]))


def _interpreter_of_process(pid: int) -> Interpreter:
    description = f"the running supervisord (pid {pid})"
    started = start_time(pid)
    words = _read_proc_fields(pid, "cmdline")
    user = Owner(*_ids(pid))
    if os.geteuid() != 0 and user.uid not in (0, os.geteuid()):
        raise UnknownInterpreterError(f"{description} belongs to another user")
    if not words or started is None:
        raise ProcessLookupError
    try:
        pairs = (word.partition("=") for word in _read_proc_fields(pid, "environ"))
        environment = {name: value for name, _, value in pairs if name}
        directory = os.readlink(f"/proc/{pid}/cwd")
        path = _verified_path(pid, words[0], environment, directory)
    except PermissionError:
        # The agent has inherited supervisord's variables; an operator's shell has not.
        environment = dict(os.environ) if TAP_VARIABLE in os.environ else _neutral_environment()
        directory = "/"
        path = _locate(words[0], environment, directory)
        if path and exposed(path, {os.geteuid()}, to_groups=False):
            path = None
    if (start_time(pid), _read_proc_fields(pid, "cmdline")) != (started, words):
        raise ProcessLookupError  # the facts above may come from two different programs
    if path is None:
        raise UnknownInterpreterError(f"cannot confirm that {description} runs {words[0]}")
    age_s = time.clock_gettime(time.CLOCK_BOOTTIME) - boot_ns(started) / 1e9
    return Interpreter(
        path,
        _split_flags(words[1:])[0],
        environment,
        description,
        user=user if os.geteuid() == 0 and user.uid != 0 else None,
        directory=directory if os.path.isdir(directory) else "/",
        pid=pid,
        started_s=time.time() - age_s,
    )


def _verified_path(
    pid: int, name: str, environment: Mapping[str, str], directory: str
) -> str | None:
    """Return the path of `name` if the process really executes that Python, and None otherwise.

    The caller of a set-user-ID program chooses the command line and the environment of a process
    that belongs to root. The kernel's link to the executable cannot be forged. That link is not
    the result, because for a virtual environment it leads to the base interpreter.
    """
    executable = os.readlink(f"/proc/{pid}/exe").removesuffix(" (deleted)")
    is_set_user_id = os.stat(f"/proc/{pid}/exe").st_mode & stat.S_ISUID
    if is_set_user_id or not _PYTHON_NAME.fullmatch(os.path.basename(executable)):
        return None
    path = _locate(name, environment, directory)
    return path if path and os.path.realpath(path) == executable else None


def _locate(name: str, environment: Mapping[str, str], directory: str) -> str | None:
    if os.sep in name:
        return shutil.which(os.path.abspath(os.path.join(directory, name)))
    path = shutil.which(name, path=environment.get("PATH", os.defpath))
    return path and os.path.abspath(path)


def _neutral_environment() -> dict[str, str]:
    """Return our environment without the variables that change what Python imports."""
    return {k: v for k, v in os.environ.items() if not k.startswith(INTERPRETER_VARIABLES)}


# --- an installed supervisord --------------------------------------------------------------


def unit_user(file: str) -> int:
    """Return the uid with which a systemd unit runs `file`, or 0 if it is unknown or our own."""
    with suppress(UnknownInterpreterError, OSError):
        if (interpreter := _interpreter_of_systemd_unit(file)) and interpreter.user:
            return interpreter.user.uid
    return 0


def _interpreter_of_systemd_unit(file: str) -> Interpreter | None:
    """Return the interpreter of the service that uses this file, preferring an enabled one."""
    names = {
        path.name for top in UNIT_DIRECTORIES for path in Path(top).glob("*sup*visor*.service")
    }
    enabled = {path.name for path in Path(UNIT_DIRECTORIES[0]).glob("*.wants/*.service")}
    for name in sorted(names, key=lambda name: (name not in enabled, name)):
        settings = _unit_settings(name)
        command = settings.get("ExecStart", [])
        given = _configuration_in(command[1:])
        files = map(os.path.realpath, [given] if given else _DEFAULT_FILES)
        if os.path.realpath(file) in files and any("supervisord" in word for word in command):
            pairs = (word.partition("=") for word in settings.get("Environment", []))
            environment = {"PATH": f"/usr/local/bin:{os.defpath}"} | {k: v for k, _, v in pairs}
            command[0] = command[0].lstrip("-+!:")
            user = _service_user(settings.get("User", [])[-1:], name)
            return _interpreter_of_command(command, environment, f"the supervisord of {name}", user)
    return None


def _unit_settings(name: str) -> dict[str, list[str]]:
    """Return a systemd unit's `ExecStart`, `Environment` and `User`, split as by a shell.

    Drop-in files are applied.
    """
    unit = next(path for top in UNIT_DIRECTORIES if os.path.lexists(path := Path(top, name)))
    drop_ins = {
        path.name: path
        for top in reversed(UNIT_DIRECTORIES)
        for path in Path(top).glob(f"{glob.escape(name)}.d/*.conf")
    }
    settings: dict[str, list[str]] = {}
    for path in (unit, *(drop_ins[each] for each in sorted(drop_ins))):
        with suppress(OSError, ValueError):
            text = path.read_text().replace("\\\n", " ")
            for key, value in re.findall(r"^ *(ExecStart|Environment|User) *=(.*)", text, re.M):
                words = shlex.split(value)
                settings[key] = [*settings.get(key, []), *words] if words else []
    return settings


def _service_user(names: list[str], unit: str) -> Owner | None:
    if not names:
        return None
    try:
        user = account(names[0])
    except KeyError:
        raise UnknownInterpreterError(f"the user {names[0]} of {unit} does not exist") from None
    if user.pw_uid in (0, os.geteuid()):
        return None
    if os.geteuid() != 0:
        raise UnknownInterpreterError(f"{unit} runs as another user")
    return Owner.of(user)


def _interpreter_of_command(
    command: list[str], environment: Mapping[str, str], description: str, user: Owner | None
) -> Interpreter:
    """Return the interpreter of a command that starts with Python or with a Python script."""
    words = command
    if not _PYTHON_NAME.fullmatch(os.path.basename(command[0])):
        words = _shebang(_locate(command[0], environment, os.curdir) or command[0])
    if words and os.path.basename(words[0]) == "env":
        words = words[2:] if words[1:2] == ["-S"] else words[1:]
    if not words or not _PYTHON_NAME.fullmatch(os.path.basename(words[0])):
        raise UnknownInterpreterError(f"{description} is not started as a Python script")
    if (path := _locate(words[0], environment, "/")) is None:
        raise UnknownInterpreterError(f"{description} requires {words[0]}, which does not exist")
    return Interpreter(path, _split_flags(words[1:])[0], environment, description, user)


def _shebang(script: str) -> list[str]:
    """Return the command that runs a script, or nothing if it is not a readable script."""
    with suppress(OSError, ValueError):
        if os.path.isfile(script):
            with open(script, "rb") as stream:
                start = os.fsdecode(stream.read(8192))
            if start.startswith("#!"):
                match = _TRAMPOLINE.search(start)
                return shlex.split(match[1]) if match else start[2:].partition("\n")[0].split()
    return []
