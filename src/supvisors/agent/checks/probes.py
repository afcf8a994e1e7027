"""Makes single attempts of the checks that need no help from supervisord.

A probe returns why the attempt failed, or '' on success. That text is visible to all subscribers,
so it never contains data from the program. The caller enforces the timeout by cancelling the probe.
The probe for `exec` is in `commands.py`.
"""

from __future__ import annotations

import asyncio
import errno
import functools
import ipaddress
import os
import re
import socket
import ssl
import string
import time
from collections.abc import Mapping, Sequence
from typing import Final, TypeVar
from urllib.parse import SplitResult, quote, urljoin, urlsplit

from supvisors.daemon.memory import Memory, measure_memory
from supvisors.daemon.tasks import in_thread
from supvisors.domain.notice import Notice
from supvisors.supervision.process_tree import ProcessStat, ProcessTree

REDIRECTS_MAX: Final = 5
_REDIRECT_STATUSES: Final = (301, 302, 303, 307, 308)
_LOOPBACK_NAMES: Final = frozenset({"localhost", "127.0.0.1", "::1"})
#: The share of a core for exact measurements of programs that stay below their `memory_limit`.
MEMORY_CPU_SHARE: Final = 0.01
_MB: Final = 1024 * 1024
#: These errors show a lack of resources or support on this host, and nothing about the program.
_LOCAL_ERRNOS: Final = frozenset(
    {
        errno.EMFILE,
        errno.ENFILE,
        errno.ENOBUFS,
        errno.ENOMEM,
        errno.EADDRNOTAVAIL,
        errno.EAFNOSUPPORT,
    }
)
_STATUS_LINE: Final = re.compile(rb"HTTP/1\.[01] ([0-9]{3})\s")

_Result = TypeVar("_Result")


class AttemptError(Exception):
    """An attempt could not be made."""

    def __init__(self, problem: str, hint: str = "") -> None:
        self.notice = Notice("check_cannot_run", problem, hint)
        super().__init__(str(self.notice))


# --- tcp and http --------------------------------------------------------------------------


async def probe_tcp(target: str) -> str:
    """Connect to `HOST:PORT`; raise `AttemptError` if that cannot be tried."""
    host, _, port = target.rpartition(":")
    try:
        (await _connect(host.strip("[]"), port)).close()
    except OSError as error:
        return describe_error(error)
    return ""


async def probe_http(target: str, headers: Sequence[tuple[str, str]] = ()) -> str:
    """Send a GET request, follow redirects on the same server, and check the final status.

    Args:
        headers: names and values, which replace the default headers of the same names.

    Raises:
        AttemptError: the request cannot be tried.
    """
    server = urlsplit(target)
    fields = {"Host": server.netloc, "User-Agent": "supvisors", "Accept": "*/*"}
    fields |= {name.title(): value for name, value in (("Connection", "close"), *headers)}

    url = server
    try:
        for _ in range(REDIRECTS_MAX + 1):
            status, location = await _get(server, url, fields)
            if status not in _REDIRECT_STATUSES:
                return "" if status < 400 else f"status {status}"
            if not location:
                return f"status {status} without a Location header"
            url = urlsplit(urljoin(url.geturl(), location))
            if not _is_same_server(url, server, fields["Host"]):
                return "redirected to another host, port or scheme. Hint: check the final URL"
    except OSError as error:
        return describe_error(error)
    except (ValueError, EOFError, asyncio.LimitOverrunError):
        return "the response is not HTTP"
    return f"more than {REDIRECTS_MAX} redirects. Hint: check a URL that does not redirect"


def _is_same_server(url: SplitResult, server: SplitResult, host_header: str) -> bool:
    """Return whether a URL names the checked server, which may take its name from the request."""
    named = urlsplit(f"{server.scheme}://{host_header}")
    names = {server.hostname, named.hostname}
    if server.hostname in _LOOPBACK_NAMES:
        names |= _LOOPBACK_NAMES
    is_own_port = _port(url) in (_port(server), _port(named))
    return url.scheme == server.scheme and url.hostname in names and is_own_port


def _port(url: SplitResult) -> str:
    default = "443" if url.scheme == "https" else "80"
    return url.netloc.rpartition("]")[2].partition(":")[2] or default


async def _get(server: SplitResult, url: SplitResult, fields: Mapping[str, str]) -> tuple[int, str]:
    """Request the path of `url` from `server`; return the status, and a redirect's location."""
    is_secure = server.scheme == "https"
    path = (url.path or "/") + (f"?{url.query}" if url.query else "")
    lines = [f"GET {path} HTTP/1.1", *map(": ".join, fields.items()), "", ""]
    reader, writer = await asyncio.open_connection(
        sock=await _connect(server.hostname or "", _port(server)),
        ssl=_tls_context() if is_secure else None,
        server_hostname=urlsplit(f"//{fields['Host']}").hostname if is_secure else None,
    )
    try:
        writer.write("\r\n".join(lines).encode())
        status = await _read_status(reader)
        return status, await _read_location(reader) if status in _REDIRECT_STATUSES else ""
    finally:
        writer.transport.abort()


async def _read_status(reader: asyncio.StreamReader) -> int:
    """Return the status after any interim responses; raise ValueError if there is none."""
    for _ in range(10):
        match = _STATUS_LINE.match(await reader.readline())
        if match is None:
            break
        if int(match[1]) >= 200:
            return int(match[1])
        await _read_location(reader)
    raise ValueError("no status line")


async def _read_location(reader: asyncio.StreamReader) -> str:
    """Read the headers of a response; return `Location` in a form that is safe to send, or ''."""
    location = b""
    for _ in range(100):
        name, _colon, value = (await reader.readline()).strip().partition(b":")
        if not name:
            break
        if name.lower() == b"location":
            location = value.strip()
    return quote(location, safe=string.punctuation)


@functools.cache
def _tls_context() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


async def _connect(host: str, port: str) -> socket.socket:
    """Return a connection to any address of the host; raise OSError if none accepts it."""
    if not (port.strip().isdecimal() and 0 < int(port) < 2**16):
        raise AttemptError(f"{port} is not a port", "correct the check in the rules")
    errors = []
    for address in _literal_addresses(host) or await _resolve(host):
        try:
            return await _connect_to(address, int(port))
        except OSError as error:
            errors.append(error)

    for failure in errors:
        if failure.errno not in _LOCAL_ERRNOS:
            raise failure
    raise AttemptError(
        f"cannot open a connection ({describe_error(errors[0])})",
        "check the address, and the agent's limit on open files",
    )


async def _connect_to(address: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    sock = socket.socket(family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        # A local handshake is normally complete when this call returns. `sock_connect` then gets
        # its result at once, which saves two iterations of the event loop.
        code = sock.connect_ex((address, port))
        if code == errno.EINPROGRESS:
            await asyncio.get_running_loop().sock_connect(sock, (address, port))
        elif code:
            raise OSError(code, os.strerror(code))

        # If nothing listens, the kernel may choose the same local port and connect it to itself.
        if sock.getsockname()[:2] == (address, port):
            raise ConnectionRefusedError(errno.ECONNREFUSED, "connected to itself")
    except BaseException:
        sock.close()
        raise
    return sock


@functools.cache
def _literal_addresses(host: str) -> tuple[str, ...]:
    try:
        return (str(ipaddress.ip_address(host)),)
    except ValueError:
        return ("127.0.0.1", "::1") if host.lower() == "localhost" else ()


async def _resolve(host: str) -> list[str]:
    try:
        found = await asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError) as error:
        raise AttemptError(f"cannot resolve {host}", "add it to /etc/hosts") from error
    except RuntimeError as error:  # no thread can be started
        raise AttemptError(f"cannot resolve {host}", "raise the host's task limit") from error
    return [str(address[0]) for *_, address in found]


def describe_error(error: OSError) -> str:
    """Return the cause of an error, without a path or data from the program."""
    if isinstance(error, ssl.SSLError):
        return "TLS error"
    return os.strerror(error.errno).lower() if error.errno else "connection lost"


# --- memory_limit --------------------------------------------------------------------------


class MemoryProbe:
    """Compares the memory of programs with their limits. Each round needs one scan of /proc."""

    def __init__(self) -> None:
        self._scan: tuple[int, asyncio.Future[ProcessTree | Exception]] | None = None
        self._resting_count = 0

    async def probe(self, pid: int, limit_bytes: int, round_: int) -> str:
        """Check the memory of a process and its descendants.

        Raises:
            AttemptError: the memory cannot be measured.
        """
        if self._scan is None or round_ > self._scan[0]:
            self._scan = round_, in_thread(ProcessTree)
        family = _unless_error(await asyncio.shield(self._scan[1])).family(pid)
        if not family:
            raise AttemptError(
                "the process is not visible in /proc",
                "let the agent's user bypass the option hidepid",
            )

        if sum(each.resident_bytes for each in family) <= limit_bytes:
            return ""  # the exact size, which is costly to measure, can only be lower

        memory, cost_s = _unless_error(await in_thread(lambda: _measure(family)))
        if memory.least_bytes > limit_bytes:
            return f"of {limit_bytes // _MB} MB exceeded: {memory.least_bytes // _MB} MB"
        if memory.size_bytes > limit_bytes:
            raise AttemptError(
                "the agent may not read how much memory its processes share",
                "run the agent as the program's user, or as root with the capability SYS_PTRACE",
            )
        await self._rest(cost_s)
        return ""

    async def _rest(self, cost_s: float) -> None:
        """Delay a program's next sample, so that all programs share `MEMORY_CPU_SHARE` evenly."""
        self._resting_count += 1
        try:
            await asyncio.sleep(cost_s * self._resting_count / MEMORY_CPU_SHARE)
        finally:
            self._resting_count -= 1


def _measure(family: list[ProcessStat]) -> tuple[Memory, float]:
    """Return the memory of some processes, and the CPU time of the calling thread in seconds."""
    return measure_memory(family), time.thread_time()


def _unless_error(outcome: _Result | Exception) -> _Result:
    if isinstance(outcome, Exception):
        raise AttemptError(
            f"cannot read /proc ({outcome})",
            "check its mount options, and the agent's limits on open files and threads",
        )
    return outcome
