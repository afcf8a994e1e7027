"""Disable or enable the sections of Supervisor's configuration that need the Debian package.

supervisord exits at its next start or reload if `[rpcinterface:…]` names a module that is gone,
and so does supervisorctl with `[ctlplugin:…]`. Before the package is removed, `disable` therefore
comments out these sections. After it is installed, `enable` restores them byte for byte.

Either all files are changed or none. This script imports only the standard library, because dpkg
may run it in the middle of an upgrade of Supervisor or Python.

It runs as root, so it must not use anything that another user controls. It therefore uses only
paths that pass `is_trusted`, and runs no other program. It does not search for supervisords either,
because the caller of a set-user-ID program chooses the command line, directory and environment of a
process that belongs to root.
"""

from __future__ import annotations

import base64
import configparser
import contextlib
import glob
import http.client
import importlib.util
import io
import os
import platform
import re
import shutil
import signal
import socket
import stat
import sys
import tempfile
import xmlrpc.client
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path

#: Starts each disabled line. Later versions must still recognise it.
MARK = ";supvisors-ng removed; "
#: The link through which the system's Python imports the package.
LINK = Path("/usr/lib/python3/dist-packages/supvisors")
#: Where /usr/bin/supervisord and supervisorctl look if they are run without -c.
DEFAULT_FILES = (
    "/usr/etc/supervisord.conf",
    "/usr/supervisord.conf",
    "/etc/supervisord.conf",
    "/etc/supervisor/supervisord.conf",
)
FACTORY_OPTIONS = {
    "rpcinterface": "supervisor.rpcinterface_factory",
    "ctlplugin": "supervisor.ctl_factory",
}
OUR_PROGRAMS = {"supvisors_http": "the HTTP server", "supvisors": "the agent"}
RPC_TIMEOUT_S = 60

_HEADER = re.compile(r"\s*\[([^]]+)\]")
_COMMENT_OR_BLANK = re.compile(r"\s*([;#]|$)")


class UnsafeError(Exception):
    """The configuration cannot be changed safely. The message gives the cause and the fix."""


def report(text: str) -> None:
    """Print a line that can be told apart from dpkg's own output."""
    # Other users may have chosen a file name in the text.
    printable = "".join(each if each.isprintable() else "?" for each in text)
    print(f"supvisors-ng: {printable}", flush=True)


def is_trusted(path: Path) -> bool:
    """Return whether no other user can change an absolute path's content or where it leads.

    The path is checked from `/` downwards, so another user cannot invalidate the result afterwards.
    """
    if path != path.parent and not is_trusted(path.parent):
        return False
    others_write = stat.S_IWGRP | stat.S_IWOTH
    try:
        status = path.lstat()
    except OSError:
        return False
    mode = status.st_mode
    is_ours = status.st_uid in (0, os.geteuid())
    if stat.S_ISDIR(mode):
        return is_ours and bool(mode & stat.S_ISVTX or not mode & others_write)
    # Other users can move one of root's files into a sticky directory such as /tmp.
    is_in_shared_directory = bool(path.parent.stat().st_mode & others_write)
    if stat.S_ISSOCK(mode):  # its owner and mode only determine who may connect
        return is_ours or not is_in_shared_directory
    if not is_ours or is_in_shared_directory:
        return False
    if stat.S_ISLNK(mode):
        return is_trusted(path.parent / path.readlink())
    return not mode & others_write


def trusted_files(names: Iterable[str]) -> list[Path]:
    """Return the regular files among the names that are trusted, and report the others."""
    files = []
    for file in map(Path, filter(os.path.isfile, names)):
        if is_trusted(file):
            files.append(file)
        else:
            report(
                f"{file} was skipped, because users other than root can change it or a directory "
                "above it. If it has Supvisors sections, edit them yourself."
            )
    return files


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


def _expand(value: str, main: Path) -> str:
    """Expand `%(…)s` in an option. Raises KeyError, TypeError or ValueError if that fails."""
    expansions = {f"ENV_{name}": text for name, text in os.environ.items()}
    return value % (expansions | {"here": str(main.parent), "host_node_name": platform.node()})


def read_files(main: Path) -> dict[Path, str]:
    """Return the text of a main file and of its trusted included files, by their real paths."""
    texts = {main.resolve(): _read(main)}
    written = _parse(texts).get("include", {}).get("files", "")
    try:
        patterns = _expand(written, main).split()
    except (KeyError, TypeError, ValueError) as error:
        raise UnsafeError(
            f"{main}: [include] files = {written} cannot be expanded ({error}). Set the "
            "variables that it needs in the environment of apt"
        ) from error
    for pattern in patterns:
        for file in trusted_files(sorted(glob.glob(os.path.join(main.parent, pattern)))):
            texts[file.resolve()] = _read(file)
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


def edit(configurations: Sequence[Mapping[Path, str]], *, enable: bool) -> list[Path]:
    """Enable or disable our sections in all configurations, and return the changed files.

    Raises:
        UnsafeError: this is not possible. Nothing was changed.
    """
    changes: dict[Path, str] = {}
    for texts in configurations:
        edited = enabled(texts) if enable else disabled(texts)
        changes |= {file: text for file, text in edited.items() if text != texts[file]}
    replace_all(changes)
    return list(changes)


def _call(main: Path, sections: Mapping[str, Mapping[str, str]], method: str, name: str) -> None:
    """Call a method of a supervisord with the name of a program.

    supervisorctl is not used, because it reads untrusted files too and imports the plugins that
    they name. A TCP port is not used, because any user may hold it and would receive the password.

    Raises:
        xmlrpc.client.Fault: supervisord rejected the call. Any other exception means that it
            could not be reached.
    """
    path = main.parent / _expand(sections["unix_http_server"]["file"], main)
    if not is_trusted(path):
        raise ConnectionError(f"{path} is missing, or other users can replace it")
    client = sections.get("supervisorctl", {})
    login = ":".join(_expand(client.get(option, ""), main) for option in ("username", "password"))
    headers = {"Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"}
    with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(RPC_TIMEOUT_S)
        connection.sock.connect(str(path))
        request = xmlrpc.client.dumps((name,), f"supervisor.{method}")
        connection.request("POST", "/RPC2", request, headers)
        xmlrpc.client.loads(connection.getresponse().read())


def stop_our_programs(main: Path, texts: Mapping[Path, str]) -> None:
    """Stop the agent and the HTTP server, which could neither load a module nor start again."""
    sections = _parse(texts)
    for name, title in OUR_PROGRAMS.items():
        try:
            with contextlib.suppress(xmlrpc.client.Fault):  # it does not run
                _call(main, sections, "stopProcess", name)
                report(f"stopped {title} (program {name}).")
            with contextlib.suppress(xmlrpc.client.Fault):  # it does not exist
                _call(main, sections, "removeProcessGroup", name)
        except Exception:  # noqa: BLE001 - the files are changed, so the removal must continue
            report(
                f"the supervisord of {main} cannot be reached on a Unix socket that only root "
                "controls. If it runs Supvisors, stop the programs supvisors and supvisors_http "
                "yourself."
            )
            return


def _failover_groups(sections: Mapping[str, Mapping[str, str]]) -> dict[str, list[str]]:
    """Return the names of the program sections of each section with `failover` or `schedule`."""
    groups = {}
    for name, options in sections.items():
        if "failover" not in options and "schedule" not in options:
            continue
        members = [f"program:{each.strip()}" for each in options.get("programs", "").split(",")]
        groups[name] = [each for each in members if each in sections] or [name]
    return groups


def consequences(sections: Mapping[str, Mapping[str, str]]) -> Iterator[str]:
    """Yield what becomes of the programs of one configuration without Supvisors."""
    fenced = []
    autostarted = []
    for group, programs in _failover_groups(sections).items():
        inherited = sections[group].get("self_fence", "suspend")
        values = {sections[each].get("self_fence", inherited) for each in programs}
        if values - {"0", "suspend"}:
            fenced.append(f"[{group}]")
        for each in programs:
            autostart = sections[each].get("autostart", "true").lower()
            if autostart not in ("false", "no", "off", "0") and f"[{each}]" not in autostarted:
                autostarted.append(f"[{each}]")

    # XML rules can have self_fence too, so the exception is stated even without a name.
    names = f", as in {', '.join(fenced)}," if fenced else ""
    yield (
        f"programs with a self_fence of auto or a number{names} can stop on this host within "
        "seconds, unless they are paused. All others keep running."
    )
    if autostarted:
        yield (
            f"WARNING: at its next reload or start, supervisord starts {', '.join(autostarted)}, "
            "even if another host runs them, and regardless of a schedule. Unless this host is to "
            "run them, remove those sections or give them 'autostart = false'."
        )


def before_removal() -> int:
    """Make Supervisor independent of the package, and return the exit status."""
    spec = importlib.util.find_spec("supvisors")
    if spec and spec.origin and Path(spec.origin).parent != LINK:
        report(f"the configuration was not changed, because supervisord imports {spec.origin}.")
        return 0
    try:
        configurations = {main: read_files(main) for main in trusted_files(DEFAULT_FILES)}
        files = edit(list(configurations.values()), enable=False)
    except UnsafeError as error:
        report("the package was not removed, because supervisord might not start without it.")
        report(f"{error}, then remove the package again. Nothing was changed.")
        return 1
    for file in files:
        report(f"commented out the sections that load Supvisors in {file}.")
    for main, texts in configurations.items():
        stop_our_programs(main, texts)
    report(
        "only Supervisor's default configuration files were checked. If a supervisord loads "
        "Supvisors from another file, delete those sections before its next reload or start, and "
        "stop its programs supvisors and supvisors_http."
    )
    if files:
        report("installing the package again restores these sections.")
        report(
            "from now on, supervisord starts only the programs with autostart = true. That is the "
            "default, and also applies to those that XML rules have kept on one host."
        )
        for texts in configurations.values():
            for text in consequences(_parse(texts)):
                report(text)
    return 0


def after_installation() -> int:
    """Undo the changes of an earlier removal, and return the exit status."""
    try:
        files = edit([read_files(main) for main in trusted_files(DEFAULT_FILES)], enable=True)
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
