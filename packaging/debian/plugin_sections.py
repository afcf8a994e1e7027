"""Disable or enable the sections of Supervisor's configuration that need the Debian package.

supervisord exits at its next start or reload if `[rpcinterface:…]` names a module that is gone,
and so does supervisorctl with `[ctlplugin:…]`. Before the package is removed, `disable` therefore
comments out these sections. After it is installed, `enable` restores them byte for byte.

Either all files are changed or none. This script imports only the standard library, because dpkg
may run it in the middle of an upgrade of Supervisor or Python.
"""

from __future__ import annotations

import argparse
import configparser
import contextlib
import glob
import importlib.util
import io
import os
import platform
import re
import shutil
import signal
import stat
import subprocess
import sys
import tempfile
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

#: Starts each disabled line. Later versions must still recognise it.
MARK = ";supvisors-ng removed; "
#: The link through which the system's Python imports the package.
LINK = Path("/usr/lib/python3/dist-packages/supvisors")
#: Where /usr/bin/supervisord and supervisorctl look if they are run without -c.
DEFAULT_FILES = (
    "/usr/etc/supervisord.conf",
    "/usr/supervisord.conf",
    "supervisord.conf",
    "etc/supervisord.conf",
    "/etc/supervisord.conf",
    "/etc/supervisor/supervisord.conf",
)
FACTORY_OPTIONS = {
    "rpcinterface": "supervisor.rpcinterface_factory",
    "ctlplugin": "supervisor.ctl_factory",
}
OUR_PROGRAMS = {"supvisors_http": "the HTTP server", "supvisors": "the agent"}
SUPERVISORCTL_TIMEOUT_S = 60

_HEADER = re.compile(r"\s*\[([^]]+)\]")
_COMMENT_OR_BLANK = re.compile(r"\s*([;#]|$)")


class UnsafeError(Exception):
    """The configuration cannot be changed safely. The message gives the cause and the fix."""


@dataclass(frozen=True)
class Configuration:
    """The main file of a supervisord, and the environment for its `%(ENV_…)s` expansions."""

    file: Path
    environment: Mapping[str, str] = field(default_factory=dict)


def report(text: str) -> None:
    """Print a line that can be told apart from dpkg's own output."""
    print(f"supvisors-ng: {text}", flush=True)


def running_supervisords() -> tuple[list[Configuration], list[str]]:
    """Find the supervisords that run on the system's Python.

    Returns:
        The configurations of those that run as root, and the pids of the others. The files of
        the others are not edited, because root must not write to a path that any user can choose.
    """
    found = []
    other_pids = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # the process has exited
            if (file := _file_of(process)) is None:
                continue
            if process.stat().st_uid != 0:
                other_pids.append(process.name)
                continue
            variables = os.fsdecode((process / "environ").read_bytes()).split("\0")
            pairs = (each.partition("=")[::2] for each in variables if each)
            found.append(Configuration(file, dict(pairs)))
    return found, other_pids


def _file_of(process: Path) -> Path | None:
    """Return the main file of a process in /proc, if it is a supervisord on the system's Python."""
    python, *arguments = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
    programs = {os.path.basename(argument) for argument in arguments[:3]}
    if not python.startswith(("/usr/bin/python3", "/bin/python3")):
        return None
    if not programs & {"supervisord", "supervisor.supervisord"}:
        return None
    if not (process / "root").samefile("/"):  # it runs in a container
        return None
    parser = argparse.ArgumentParser(add_help=False, exit_on_error=False)
    parser.add_argument("-c", "--configuration")
    parser.add_argument("-n", "-s", action="store_true")  # as in -nc FILE
    try:
        named = parser.parse_known_args(arguments)[0].configuration
    except argparse.ArgumentError:
        return None
    directory = (process / "cwd").readlink()
    files = (directory / name for name in ([named] if named else DEFAULT_FILES))
    return next((file for file in files if file.is_file()), None)


def default_configurations(running: Sequence[Configuration]) -> list[Configuration]:
    """Return the files in Supervisor's default places that no running supervisord uses."""
    used = {each.file.resolve() for each in running}
    files = (Path(name) for name in DEFAULT_FILES if os.path.isabs(name))
    return [Configuration(file) for file in files if file.is_file() and file.resolve() not in used]


def _read(file: Path) -> str:
    try:
        return file.read_bytes().decode(errors="surrogateescape")
    except OSError as error:
        raise UnsafeError(f"{file} cannot be read ({error.strerror}). Make it readable") from error


def _lines(text: str) -> list[str]:
    return io.StringIO(text, newline="").readlines()


def _parse(texts: Mapping[Path, str]) -> dict[str, dict[str, str]]:
    """Return the options by section, merged from all files as Supervisor merges them."""
    parser = configparser.RawConfigParser(strict=False, inline_comment_prefixes=(";", "#"))
    for file, text in texts.items():
        try:
            parser.read_file(_lines(text), str(file))
        except configparser.Error as error:
            problem = " ".join(str(error).split())
            raise UnsafeError(f"{file} is not valid ({problem}). Correct the file") from error
    return {name: dict(parser[name]) for name in parser.sections()}


def read_files(configuration: Configuration) -> dict[Path, str]:
    """Return the text of the main file and of every included file, by their real paths."""
    main = configuration.file
    texts = {main.resolve(): _read(main)}
    variables = {**os.environ, **configuration.environment}
    expansions = {f"ENV_{name}": value for name, value in variables.items()}
    expansions |= {"here": str(main.parent), "host_node_name": platform.node()}
    written = _parse(texts).get("include", {}).get("files", "")
    try:
        patterns = (written % expansions).split()
    except (KeyError, TypeError, ValueError) as error:
        raise UnsafeError(
            f"{main}: [include] files = {written} cannot be expanded ({error}). Start "
            "supervisord, or set the variables that it needs in the environment of apt"
        ) from error
    for pattern in patterns:
        for name in sorted(glob.glob(os.path.join(main.parent, pattern))):
            if os.path.isfile(name):
                texts[Path(name).resolve()] = _read(Path(name))
    return texts


def _our_sections(sections: Mapping[str, Mapping[str, str]]) -> set[str]:
    """Return the sections that import our package or run our programs."""
    found = set()
    for name, options in sections.items():
        factory = options.get(FACTORY_OPTIONS.get(name.partition(":")[0], ""), "")
        if re.match(r"\s*supvisors\s*[.:]", factory):
            found.add(name)
    if not found:
        return found
    for name, options in sections.items():
        members = {member.strip() for member in options.get("programs", "").split(",")}
        if name.startswith("group:") and (ours := sorted(members & OUR_PROGRAMS.keys())):
            raise UnsafeError(
                f"[{name}] contains the program {ours[0]}, which does not exist without "
                "Supvisors. Take it out of the option 'programs'"
            )
    return found | ({f"program:{name}" for name in OUR_PROGRAMS} & sections.keys())


def _commented(text: str, sections: Collection[str]) -> Iterator[str]:
    is_ours = False
    for line in _lines(text):
        if header := _HEADER.match(line):
            is_ours = header[1] in sections
        yield MARK + line if is_ours and not _COMMENT_OR_BLANK.match(line) else line


def disabled(texts: Mapping[Path, str]) -> dict[Path, str]:
    """Return the files of one configuration with our sections commented out.

    Raises:
        UnsafeError: the rest of the configuration would be invalid or have another meaning.
    """
    before = _parse(texts)
    ours = _our_sections(before)
    changed = {file: "".join(_commented(text, ours)) for file, text in texts.items()}
    if _parse(changed) != {name: before[name] for name in before.keys() - ours}:
        names = ", ".join(f"[{name}]" for name in sorted(ours))
        raise UnsafeError(
            f"commenting out {names} would change other sections of {next(iter(texts))} or its "
            "included files, because of their indentation. Delete these sections yourself"
        )
    return changed


def enabled(texts: Mapping[Path, str]) -> dict[Path, str]:
    """Return the files of one configuration with the disabled lines restored.

    Raises:
        UnsafeError: the lines were edited in the meantime, and the result would be invalid.
    """
    changed = {
        file: "".join(line.removeprefix(MARK) for line in _lines(text))
        for file, text in texts.items()
    }
    if changed != texts and disabled(changed) != texts:
        raise UnsafeError(
            f"{next(iter(texts))} or an included file was edited around the lines that start "
            f"with '{MARK}'. Restore or delete these lines yourself"
        )
    return changed


def _write_beside(file: Path, text: str, cleanup: contextlib.ExitStack) -> str:
    """Write a hidden file with the owner and mode of `file`, which can replace it atomically."""
    status = file.stat()
    if not status.st_mode & stat.S_IWUSR or not os.access(file, os.W_OK):
        raise PermissionError(0, "it is read-only")
    descriptor, name = tempfile.mkstemp(prefix=".", dir=file.parent)
    cleanup.callback(Path(name).unlink, missing_ok=True)
    with open(descriptor, "wb") as stream:
        os.fchown(descriptor, status.st_uid, status.st_gid)
        shutil.copystat(file, name)
        stream.write(text.encode(errors="surrogateescape"))
        stream.flush()
        os.fsync(descriptor)
    return name


def replace_all(changes: Mapping[Path, str]) -> None:
    """Give all files their new text, or none of them. Signals are delayed meanwhile.

    Raises:
        UnsafeError: a file cannot be replaced.
    """
    with contextlib.ExitStack() as cleanup:
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        cleanup.callback(signal.pthread_sigmask, signal.SIG_SETMASK, mask)
        new = {}
        old = {}
        try:
            for file, text in changes.items():
                new[file] = _write_beside(file, text, cleanup)
                old[file] = _write_beside(file, _read(file), cleanup)
            with contextlib.ExitStack() as undo:
                for file in changes:
                    os.replace(new[file], file)
                    undo.callback(os.replace, old[file], file)
                undo.pop_all()
        except OSError as error:
            raise UnsafeError(
                f"{file} cannot be changed ({error.strerror}). Make the file and its directory "
                "writable, or edit the Supvisors sections in it yourself"
            ) from error


def edit(configurations: Sequence[Configuration], *, enable: bool) -> list[Path]:
    """Enable or disable our sections in all configurations, and return the changed files.

    Raises:
        UnsafeError: this is not possible. Nothing was changed.
    """
    changes: dict[Path, str] = {}
    for configuration in configurations:
        texts = read_files(configuration)
        edited = enabled(texts) if enable else disabled(texts)
        changes |= {file: text for file, text in edited.items() if text != texts[file]}
    replace_all(changes)
    return list(changes)


def _supervisorctl(configuration: Configuration, *arguments: str) -> bool:
    command = ["/usr/bin/supervisorctl", "-c", str(configuration.file), *arguments]
    try:
        done = subprocess.run(
            command,
            env={**os.environ, **configuration.environment},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=SUPERVISORCTL_TIMEOUT_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired):
        return False
    return done.returncode == 0


def stop_our_programs(configuration: Configuration) -> None:
    """Stop the agent and the HTTP server, which could neither load a module nor start again."""
    if not _supervisorctl(configuration, "pid"):
        report(
            f"supervisorctl cannot reach the supervisord of {configuration.file}. If it runs "
            "Supvisors, stop the programs supvisors and supvisors_http yourself."
        )
        return
    for name, title in OUR_PROGRAMS.items():
        if _supervisorctl(configuration, "stop", name):
            _supervisorctl(configuration, "remove", name)
            report(f"stopped {title} (program {name}). Your programs keep running.")


def before_removal() -> int:
    """Make Supervisor independent of the package, and return the exit status."""
    spec = importlib.util.find_spec("supvisors")
    if spec and spec.origin and Path(spec.origin).parent != LINK:
        report(f"the configuration was not changed, because supervisord imports {spec.origin}.")
        return 0
    running, other_pids = running_supervisords()
    try:
        files = edit([*running, *default_configurations(running)], enable=False)
    except UnsafeError as error:
        report("the package was not removed, because supervisord might not start without it.")
        report(f"{error}, then remove the package again. Nothing was changed.")
        return 1
    for file in files:
        report(f"commented out the sections that load Supvisors in {file}.")
    for configuration in running:
        stop_our_programs(configuration)
    for pid in other_pids:
        report(
            f"the supervisord with pid {pid} does not run as root. If it runs Supvisors, stop the "
            "programs supvisors and supvisors_http, and make sure that no section of its "
            "configuration loads Supvisors."
        )
    if files:
        report("installing the package again restores these sections.")
        report("from now on, only programs with autostart = true start with supervisord.")
    return 0


def after_installation() -> int:
    """Undo the changes of an earlier removal, and return the exit status."""
    running, _ = running_supervisords()
    try:
        files = edit([*running, *default_configurations(running)], enable=True)
    except UnsafeError as error:
        report(f"if an earlier removal disabled Supvisors, it is still disabled: {error}.")
        return 1
    for file in files:
        report(f"restored the sections that load Supvisors in {file}.")
    if files:
        report("run 'supvisors check', then 'supervisorctl reload', which restarts your programs.")
    return 0


if __name__ == "__main__":
    sys.exit({"disable": before_removal, "enable": after_installation}[sys.argv[1]]())
