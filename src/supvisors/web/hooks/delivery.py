"""Makes one attempt to deliver a hook message to a URL or a command.

At the timeout, the attempt's whole process group is killed. Commands run without a shell, so names
in a notification cannot inject shell code.
"""

from __future__ import annotations

import asyncio
import contextlib
import hmac
import json
import os
import signal
import subprocess
import sys
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final, cast

import msgspec

from supvisors import __version__
from supvisors.api.control_socket import as_json
from supvisors.config.hooks import HookSettings
from supvisors.daemon.late_exec import late_exec
from supvisors.text.plain_text import printable
from supvisors.web.hooks.notification import Notification, render
from supvisors.web.hooks.rejection import (
    Blame,
    DeliveryFailure,
    describe_rejection,
    safe_excerpt,
    without_variables,
)
from supvisors.web.privileges import Privileges

_POST: Final = (sys.executable, "-P", "-m", "supvisors.web.hooks.post")
#: How much of the end of standard error is included in a failure reason.
QUOTED_BYTES_MAX: Final = 200


def sender(
    hook: HookSettings, secret: bytes, privileges: Privileges
) -> Callable[[Notification, int], Awaitable[DeliveryFailure | None]]:
    """Return `deliver` for one hook, with the rights of the agent's user."""
    decode = msgspec.json.Decoder(tuple[Notification, int]).decode
    send = privileges.keep_async(lambda data: deliver(hook, secret, *decode(data)))
    return lambda notification, dropped: send(as_json((notification, dropped)))


async def deliver(
    hook: HookSettings, secret: bytes, notification: Notification, dropped: int
) -> DeliveryFailure | None:
    """Make one attempt to deliver a message; return None if it succeeded."""
    body, variables = render(hook, notification, dropped)
    signed = {"Signature": f"sha256={hmac.digest(secret, body, 'sha256').hex()}"} if secret else {}
    if hook.command:
        facts = {f"SUPVISORS_{name.upper()}": value for name, value in (variables | signed).items()}
        reason = await _run(
            late_exec(hook.command), body, {**hook.environment, **facts}, hook.timeout_s
        )
        return DeliveryFailure(without_variables(hook, reason)) if reason else None
    headers = {
        f"Supvisors-{name}": value for name, value in {"Id": notification.id, **signed}.items()
    }
    headers |= {"Content-Type": hook.content_type, "User-Agent": f"supvisors/{__version__}"}
    request = json.dumps([hook.url, headers | dict(hook.headers), body.decode(), hook.timeout_s])
    output = bytearray()
    reason = await _run(_POST, request.encode(), {}, hook.timeout_s, output)
    if not reason:
        return None
    head, _, response_body = output.decode(errors="replace").partition("\n")
    try:
        status, retry_after, date = json.loads(head)
    except (ValueError, TypeError):  # there was no response
        return DeliveryFailure(safe_excerpt(hook, reason), blame=Blame.RECEIVER)
    return describe_rejection(hook, status, retry_after, date, response_body)


class _Child(asyncio.SubprocessProtocol):
    """Collects the output of a hook's subprocess, and signals when the subprocess exits.

    It does not wait for the pipes to close, because a child of the subprocess may keep them open.
    """

    def __init__(self, output: bytearray | None) -> None:
        self._output = output
        self.stderr_tail = b""
        self.exited = asyncio.Event()

    def pipe_data_received(self, fd: int, data: bytes) -> None:
        if fd == 1 and self._output is not None:
            self._output += data
        else:
            self.stderr_tail = (self.stderr_tail + data)[-QUOTED_BYTES_MAX:]

    def process_exited(self) -> None:
        self.exited.set()


async def _run(
    command: Sequence[str],
    data: bytes,
    facts: Mapping[str, str],
    timeout_s: int,
    output: bytearray | None = None,
) -> str:
    """Run a command and return why it failed, or ''. Append its standard output to `output`."""
    try:
        transport, child = await asyncio.get_running_loop().subprocess_exec(
            lambda: _Child(output),
            *command,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL if output is None else subprocess.PIPE,
            env={**os.environ, **facts},
            process_group=0,
        )
    except (OSError, ValueError) as error:
        return f"cannot start the command ({error})"
    stdin = cast(asyncio.WriteTransport, transport.get_pipe_transport(0))
    stdin.write(data)
    stdin.write_eof()
    try:
        async with asyncio.timeout(timeout_s):
            await child.exited.wait()
    except TimeoutError:
        return f"timed out after {timeout_s} s"
    finally:
        if not child.exited.is_set():
            with contextlib.suppress(OSError):  # it has exited or changed its user
                os.killpg(transport.get_pid(), signal.SIGKILL)
                await child.exited.wait()
        transport.close()
    status = transport.get_returncode()
    stderr_tail = printable(" ".join(child.stderr_tail.decode(errors="replace").split()))
    return (stderr_tail or f"exit status {status}") if status else ""
