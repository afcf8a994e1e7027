"""The verbs by which an operator looks after this host: its configuration, and its versions.

Invariants: a check runs in a process of its own, one at a time, and ends with the agent at the
latest. The options of `[supvisors]` do not leave this host.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib.util
import json
import re
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, Final

import msgspec

from supvisors import __version__
from supvisors.agent.tap_frames import DoneFrame, HelloFrame
from supvisors.api.results import CheckBody, FindingBody, RereadBody, VersionsBody
from supvisors.config import ConfigProblem
from supvisors.core.cluster.peer_rpc import CHECK_TIMEOUT_S

#: Below the time that the caller waits.
_CHECK_S: Final = CHECK_TIMEOUT_S - 3
_VERSION: Final = re.compile(r'^__version__ = "(.+)"$', re.M)
_LAST_WORDS_MAX: Final = 300

#: Has supervisord perform a verb, with its arguments.
Do = Callable[..., Awaitable[DoneFrame]]


class HostMaintenance:
    """Answers the verbs `reread`, `update`, `progress`, `versions` and `check`.

    Args:
        hello: what supervisord said when this agent began.
    """

    def __init__(self, hello: HelloFrame) -> None:
        self._hello = hello
        self._check: asyncio.Task[DoneFrame] | None = None

    async def perform(self, verb: str, argument: str, do: Do) -> DoneFrame:
        """Return the result of a verb as JSON, or its fault."""
        if verb == "versions":
            return _result(versions(self._hello, *_installed()))
        if verb == "check":
            if self._check is None or self._check.done():
                self._check = asyncio.create_task(_check(self._hello.conf))
            return await self._check
        done = await (do(verb, digest=argument) if verb == "update" else do(verb))
        if done.fault:
            return msgspec.structs.replace(done, text=done.text.removeprefix(f"{done.fault}: "))
        return _result(self._reading(json.loads(done.result))) if verb == "reread" else done

    def _reading(self, read: dict[str, Any]) -> RereadBody:
        """Return what supervisord has read, with what an update leaves to the operator."""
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
        return RereadBody(
            added=read["added"],
            changed=read["changed"],
            removed=read["removed"],
            notes=notes,
            digest=read["digest"],
        )


def versions(hello: HelloFrame, package: str, supervisor_package: str) -> VersionsBody:
    """Return the versions of this host, given those on its disk; '' is unknown."""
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
    """Return the versions of Supvisors and of Supervisor that a start would load now."""
    ours = _VERSION.search(_file_of("supvisors", "__init__.py"))
    return ours[1] if ours else "", _file_of("supervisor", "version.txt").strip()


def _file_of(package: str, name: str) -> str:
    spec = importlib.util.find_spec(package)
    try:
        return Path(spec.origin).with_name(name).read_text() if spec and spec.origin else ""
    except (OSError, ValueError):  # it is being replaced, or was removed
        return ""


async def _check(conf: str) -> DoneFrame:
    hint = f"run 'supvisors check {conf}' on that host"
    try:
        out, errors = await _run(sys.executable, "-Pm", "supvisors.cli", "check", "--json", conf)
    except TimeoutError:
        return _failed(f"the configuration check timed out after {_CHECK_S} s. Hint: {hint}")
    except OSError as error:
        return _failed(f"the configuration check could not be started ({error}). Hint: {hint}")
    try:
        said = json.loads(out)
        findings = [
            FindingBody(severity=each["severity"], text=str(msgspec.convert(each, ConfigProblem)))
            for each in said["findings"]
        ]
        return _result(CheckBody(file=conf, ok=said["ok"], findings=findings))
    except (ValueError, LookupError, TypeError, msgspec.ValidationError):
        words = " ".join(errors.decode(errors="replace").split())[-_LAST_WORDS_MAX:]
        return _failed(f"the configuration check failed ({words}). Hint: {hint}")


async def _run(*command: str) -> tuple[bytes, bytes]:
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(
        *command, stdin=asyncio.subprocess.DEVNULL, stdout=pipe, stderr=pipe
    )
    try:
        return await asyncio.wait_for(process.communicate(), _CHECK_S)
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()


def _result(body: object) -> DoneFrame:
    return DoneFrame(0, result=json.dumps(body))


def _failed(text: str) -> DoneFrame:
    return DoneFrame(0, "FAILED", text)
