"""The maintenance actions on this host: check and reread its configuration, report versions.

A configuration check runs in a subprocess, one at a time, and is killed if the agent exits. The
values of the options in `[supvisors]` are never sent to other hosts.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib.util
import json
import os
import re
import sys
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any, Final

import msgspec

from supvisors import __version__
from supvisors.agent.network.address_probe import is_answered
from supvisors.agent.supervisord.tap_frames import DoneFrame, HelloFrame
from supvisors.agent.supervisord.tap_link import TapError
from supvisors.api.results import CheckBody, FindingBody, RereadBody, VersionsBody
from supvisors.config import ConfigProblem, Settings
from supvisors.core.cluster.peer_rpc import CHECK_TIMEOUT_S
from supvisors.daemon.host_addresses import owners_of
from supvisors.daemon.late_exec import late_exec
from supvisors.daemon.tasks import in_thread
from supvisors.domain.notice import as_hint
from supvisors.domain.sections import GroupSections, StartModes, UnreadOption, similar_option
from supvisors.files.root_commands import ROOT_HINT, why_not_as_root
from supvisors.rules.ignored_options import ignored_options
from supvisors.rules.section_checks import check_errors, longest_within_s
from supvisors.rules.validation import host_address_error

#: This must be shorter than the caller's timeout.
_CHECK_TIMEOUT_S: Final = CHECK_TIMEOUT_S - 3
_VERSION: Final = re.compile(r'^__version__ = "(.+)"$', re.M)
_STDERR_LENGTH_MAX: Final = 300
#: A rejected update names at most this many options.
_PROBLEMS_MAX: Final = 3
_DEFECTS_POLL_S: Final = 0.05
_LOOKUP_TIMEOUT_S: Final = 3

#: Sends an action and its keyword arguments to the plugin in supervisord.
CallPlugin = Callable[..., Awaitable[DoneFrame]]
DescribeStarts = Callable[[GroupSections, StartModes, set[str]], list[str]]


class RootCheck(msgspec.Struct):
    """A command of a check that would run as root, although its section does not allow that."""

    namespec: str
    name: str
    argv: list[str]
    directory: str
    search_path: str
    has_other_users: bool


class HostMaintenance:
    """Checks and rereads this host's configuration, and reports its software versions.

    The actions are `reread`, `failure_output`, `versions` and `check`.

    Args:
        hello: the first frame from supervisord, with the options that this agent uses.
        describe_starts: see `RulesSource.describe_starts`.
        settings: returns the current settings, whose hosts follow the roster.
    """

    def __init__(
        self, hello: HelloFrame, describe_starts: DescribeStarts, settings: Callable[[], Settings]
    ) -> None:
        self._describe_starts = describe_starts
        self._settings = settings
        self._hello = hello
        self._check: asyncio.Task[DoneFrame] | None = None

    async def perform(self, action: str, do: CallPlugin) -> DoneFrame:
        """Perform a maintenance action, such as `reread`, and return its JSON result or fault."""
        if action == "versions":
            return _result(versions(self._hello, *_installed()))
        if action == "check":
            if self._check is None or self._check.done():
                self._check = asyncio.create_task(
                    _check(self._hello.conf, self._hello.classic.directory)
                )
            return await self._with_supervisords_errors(await self._check, do)

        if action != "reread":
            return await do(action)

        try:
            return await self._reread(do)
        except TapError as error:  # it loads nothing, so there is no uncertain outcome to report
            return _failed(f"it cannot reread its files: {error}")

    async def _with_supervisords_errors(self, checked: DoneFrame, do: CallPlugin) -> DoneFrame:
        """Let supervisord itself find the `start_errors`, if this agent runs as another user.

        That user may be unable to read the files, or to see the log directories.
        """
        if checked.fault or not _has_other_user(self._hello.supervisord_pid):
            return checked

        done = await do("reread", argument="preview")
        errors = [done.text] if done.fault else []
        return _result({**json.loads(checked.result), "start_errors": errors})

    async def _reread(self, do: CallPlugin) -> DoneFrame:
        done = await do("reread")
        if done.fault:
            return done

        read = json.loads(done.result)
        if damaged := read.get("damaged"):  # the plugin of 3.0.0b3 does not report it
            hint = (
                "copy the file again, and check that the disk is not full. To remove its "
                "programs, delete the file"
            )
            return DoneFrame(0, "CANT_REREAD", f"{damaged[0]}. Hint: {hint}")

        written = msgspec.json.decode(read["rules"], type=GroupSections)
        unread = msgspec.convert(read["unread"], list[UnreadOption])
        checks = msgspec.convert(read["checks"], GroupSections)
        problems = [*check_errors(chain(*checks.values())), *ignored_options(unread, written)]
        if problems:
            return DoneFrame(0, "CANT_REREAD", _listed_problems(problems))

        root_checks = msgspec.convert(read.get("root_checks", []), list[RootCheck])
        if problem := await _skipped_check(root_checks):
            return DoneFrame(0, "CANT_REREAD", problem)

        addresses = read.get("addresses", {})
        if problem := await self._address_of_host(addresses):
            return DoneFrame(0, "CANT_REREAD", problem)
        read["answered"] = await _answered(addresses) if read.get("is_preview") else {}

        examined = await _release_defects(do)
        if examined.fault:
            return examined
        read["defects"] = json.loads(examined.result)
        read |= json.loads((await do("release_details")).result or "{}")
        return _result(self._reread_result(read, written, checks))

    async def _address_of_host(self, addresses: Mapping[str, str]) -> str:
        """Return the error about a new floating address that belongs to a host, or ''."""
        if not addresses:
            return ""

        # A name server that is down must not block a release. The rules are validated without it.
        lookup = in_thread(partial(owners_of, addresses.values(), self._settings()))
        await asyncio.wait([lookup], timeout=_LOOKUP_TIMEOUT_S)
        if not lookup.done() or isinstance(owners := lookup.result(), Exception):
            return ""

        for namespec, ip in addresses.items():
            if ip in owners:
                problem, fix = host_address_error(owners[ip])
                return f"{namespec} cannot hold {ip}: {problem}. Hint: {as_hint(fix)}"
        return ""

    def _reread_result(
        self, read: dict[str, Any], written: GroupSections, checks: GroupSections
    ) -> RereadBody:
        """Return the changes that supervisord has found, with notes about manual steps."""
        old = self._hello.options
        new = read["options"]
        options = sorted(name for name in {*old, *new} if old.get(name) != new.get(name))

        notes = [
            f"the group {name} is skipped because it contains the Supvisors agent. Hint: run "
            f"'supervisorctl update {name}' on that host"
            for name in read["spared"]
        ]
        if not notes and (ours := [name for name in options if not name.startswith("http_")]):
            hint = "run 'supervisorctl restart supvisors' on that host"
            notes.append(
                f"the agent still uses the previous value of {', '.join(ours)}. Hint: {hint}"
            )

        # These may belong to another plugin.
        for option, header in read["option_names"].items():
            if intended := similar_option(option):
                hint = f"if you meant {intended}, correct the spelling"
                notes.append(f"warning: [{header}] {option} is unknown and ignored. Hint: {hint}")

        modes = msgspec.convert(read["start_modes"], StartModes)
        groups = {*read["added"], *read["changed"]}
        notes += self._describe_starts(written, modes, groups)
        within_s = longest_within_s(each for name in groups for each in checks.get(name, ()))

        rules = "" if self._settings().is_member else read["rules"]  # they would be ignored
        return msgspec.convert(
            {**read, "notes": notes, "rules": rules, "within": within_s}, RereadBody
        )


def _has_other_user(pid: int) -> bool:
    """Return whether this process lacks root, and another user runs the process `pid`."""
    try:
        return os.geteuid() not in (0, os.stat(f"/proc/{pid}").st_uid)
    except OSError:  # /proc hides the processes of other users
        return os.geteuid() != 0


async def _skipped_check(checks: list[RootCheck]) -> str:
    """Return the error about the first check that this agent would refuse to run, or ''."""

    def first_error() -> str:
        for each in checks:
            if why := why_not_as_root(
                each.argv, each.directory, each.search_path, has_other_users=each.has_other_users
            ):
                hint = ROOT_HINT.format(each.name)
                return f"the check of {each.namespec} would be skipped: {why}. Hint: {hint}"
        return ""

    if not checks or os.geteuid():
        return ""

    # A directory on a file system that hangs is reported as a defect of the release.
    search = in_thread(first_error)
    await asyncio.wait([search], timeout=_LOOKUP_TIMEOUT_S)
    return error if search.done() and isinstance(error := search.result(), str) else ""


async def _answered(addresses: Mapping[str, str]) -> dict[str, str]:
    """Return those of the floating addresses for which another machine answers, by namespec."""
    answers = await asyncio.gather(
        *(in_thread(partial(is_answered, ip)) for ip in addresses.values())
    )
    return {
        name: addresses[name] for name, each in zip(addresses, answers, strict=True) if each is True
    }


async def _release_defects(do: CallPlugin) -> DoneFrame:
    """Wait for the examination that a `reread` has begun. The plugin ends it at its timeout."""
    while True:
        done = await do("release_defects")
        if done.fault or json.loads(done.result) is not None:
            return done
        await asyncio.sleep(_DEFECTS_POLL_S)


def _listed_problems(problems: list[ConfigProblem]) -> str:
    text = " ".join(map(str, problems[:_PROBLEMS_MAX]))
    if len(problems) > _PROBLEMS_MAX:
        text += f" Run 'supvisors cluster check' for {len(problems) - _PROBLEMS_MAX} more."
    return text


def versions(hello: HelloFrame, package: str, supervisor_package: str) -> VersionsBody:
    """Return the running and installed versions, and which process must restart to match them.

    `package` and `supervisor_package` are the installed versions of Supvisors and Supervisor, or ''
    if they are unknown.
    """
    restart = ""
    if package not in ("", __version__):
        restart = "agent"
    if (package or __version__) != hello.plugin or supervisor_package not in ("", hello.supervisor):
        restart = "supervisord"
    return VersionsBody(
        package=package,
        agent=__version__,
        plugin=hello.plugin,
        supervisor_package=supervisor_package,
        supervisord=hello.supervisor,
        python=hello.python,
        restart=restart,
    )


def _installed() -> tuple[str, str]:
    """Return the versions of Supvisors and Supervisor that are now installed on disk."""
    ours = _VERSION.search(_file_of("supvisors", "__init__.py"))
    return ours[1] if ours else "", _file_of("supervisor", "version.txt").strip()


def _file_of(package: str, name: str) -> str:
    spec = importlib.util.find_spec(package)
    try:
        return Path(spec.origin).with_name(name).read_text() if spec and spec.origin else ""
    except (OSError, ValueError):  # it is being replaced, or was removed
        return ""


async def _check(conf: str, directory: str) -> DoneFrame:
    """Run `supvisors check` in `directory`, from which relative paths in the options start."""
    hint = f"run 'supvisors check {conf}' on that host"
    try:
        command = (sys.executable, "-Pm", "supvisors.cli", "check", "--json", conf)
        out, errors = await _run(*late_exec(command, directory))
    except TimeoutError:
        return _failed(
            f"the configuration check timed out after {_CHECK_TIMEOUT_S} s. Hint: {hint}"
        )
    except (OSError, RuntimeError) as error:  # asyncio may need a thread for the child
        return _failed(f"the configuration check could not be started ({error}). Hint: {hint}")

    try:
        report = json.loads(out)
        findings = [_finding(each) for each in report["findings"]]
        fatal = [_finding(each)["text"] for each in report["findings"] if each["prevents_start"]]
        return _result(CheckBody(file=conf, ok=report["ok"], findings=findings, start_errors=fatal))
    except (ValueError, LookupError, TypeError, msgspec.ValidationError):
        stderr_tail = " ".join(errors.decode(errors="replace").split())[-_STDERR_LENGTH_MAX:]
        return _failed(f"the configuration check failed ({stderr_tail}). Hint: {hint}")


def _finding(reported: dict[str, Any]) -> FindingBody:
    """Convert a problem from `supvisors check --json` to a severity and a message with its hint."""
    problem = msgspec.convert(reported, ConfigProblem)
    return FindingBody(severity=reported["severity"], text=str(problem))


async def _run(*command: str) -> tuple[bytes, bytes]:
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(
        *command, stdin=asyncio.subprocess.DEVNULL, stdout=pipe, stderr=pipe
    )
    try:
        return await asyncio.wait_for(process.communicate(), _CHECK_TIMEOUT_S)
    finally:
        # Its pipes are closed when it has exited, which a file system that hangs can prevent.
        with contextlib.suppress(ProcessLookupError, TimeoutError):
            process.kill()
            await asyncio.wait_for(process.wait(), _CHECK_TIMEOUT_S)


def _result(body: object) -> DoneFrame:
    return DoneFrame(0, result=json.dumps(body))


def _failed(text: str) -> DoneFrame:
    return DoneFrame(0, "FAILED", text)
