"""Commands that read program output or statistics from one host.

The response from that host is validated before it is returned to the caller.
"""

from __future__ import annotations

import re
from functools import partial
from typing import Final, TypeVar

import msgspec

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, CommandRejectedError, Deferred
from supvisors.api.results import HostStatistics, OutputBody, ProcessStatistics
from supvisors.api.table import OUTPUT_BYTES_MAX
from supvisors.core.protocol.inputs import RemoteQuery
from supvisors.core.protocol.messages import QueryAction

CHANNELS: Final = ("stdout", "stderr")
#: A shorter chunk might not hold one UTF-8 character.
CHUNK_BYTES_MIN: Final = 4
#: XML-RPC has no integers beyond 32 bits, so an offset may come as a text.
_OFFSET: Final = re.compile(r"-?[0-9]{1,18}")
_FILE: Final = re.compile(r"(?:([0-9]{1,20})@(.+))?")
_Body = TypeVar("_Body")


def tail_process(
    context: CommandContext, named: str, address: str, channel: str, length: int
) -> Deferred[str]:
    """Return the last `length` bytes of a process's output.

    If `address` is empty, use the first host on which the process runs, or else its last host.
    """
    name, address = _log_of(context, named, address, channel)
    _check_length(length, 1)
    argument = f"{channel} {length}"
    return Deferred(lambda request: RemoteQuery(request, "tail", address, name, argument), str)


def read_output(
    context: CommandContext,
    named: str,
    address: str,
    channel: str,
    offset: str | int,
    length: int,
    file: str,
) -> Deferred[OutputBody]:
    """Return a process's output from `offset` on, with the offset and file for the next call.

    If `address` is empty, stay with the host of `file` for as long as the process runs there.
    """
    before = _FILE.fullmatch(file)
    name, address = _log_of(context, named, address, channel, before[2] if before else None)
    _check_length(length, CHUNK_BYTES_MIN)
    if before is None or not _OFFSET.fullmatch(str(offset)):
        hint = (
            "pass the offset and file from the previous response, or a byte offset without a file"
        )
        raise CommandRejectedError(
            "BAD_ARGUMENTS", f"invalid offset '{offset}' or file '{file}'. Hint: {hint}"
        )
    has_moved = before[2] not in (None, address)
    place = "run" if has_moved else f"{offset} {before[1] or 0}"

    def make_result(result: str) -> OutputBody:
        text, end, file_id, more, gap = checked(address, tuple[str, int, int, bool, bool], result)
        return OutputBody(
            address=address,
            text=text,
            offset=end,
            file=f"{file_id}@{address}",
            more=more,
            gap=gap or has_moved,
        )

    argument = f"{channel} {length} {place}"
    return Deferred(
        lambda request: RemoteQuery(request, "tail", address, name, argument), make_result
    )


def get_host_statistics(context: CommandContext, name: str) -> Deferred[HostStatistics]:
    """Return the CPU, memory, load, disk and network statistics of a host."""
    return query_host(context, name, "statistics", HostStatistics, "host")


def get_process_statistics(context: CommandContext, name: str) -> Deferred[list[ProcessStatistics]]:
    """Return the CPU and memory use of each process that runs on a host."""
    return query_host(context, name, "statistics", list[ProcessStatistics], "processes")


def query_host(
    context: CommandContext, address: str, action: QueryAction, shape: type[_Body], text: str = ""
) -> Deferred[_Body]:
    """Send a query with the argument `text` to one host, and validate its result as `shape`."""
    lookup.check_address(context.addresses, address)
    return Deferred(
        lambda request: RemoteQuery(request, action, address, "", text),
        partial(checked, address, shape),
    )


def checked(address: str, shape: type[_Body], result: str) -> _Body:
    """Decode a host's JSON response as type `shape`, or raise `CommandRejectedError`."""
    try:
        return msgspec.json.decode(result, type=shape)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        text = (
            f"the response from {address} cannot be decoded ({error}). Hint: check that both hosts "
            "run the same Supvisors version"
        )
        raise CommandRejectedError("FAILED", text) from error


def _check_length(length: int, minimum: int) -> None:
    if not minimum <= length <= OUTPUT_BYTES_MAX:
        raise CommandRejectedError(
            "BAD_ARGUMENTS",
            f"invalid length {length}: it must be from {minimum} to {OUTPUT_BYTES_MAX} bytes",
        )


def _log_of(
    context: CommandContext, named: str, address: str, channel: str, followed: str | None = None
) -> tuple[str, str]:
    """Validate the parameters that select a log, and return its namespec and host.

    Args:
        followed: the host from which the caller has read the log so far.
    """
    status = lookup.one_process(context, named)
    name = lookup.name_of(status)
    if channel not in CHANNELS:
        raise CommandRejectedError(
            "BAD_ARGUMENTS", f"unknown channel '{channel}'. Hint: use {' or '.join(CHANNELS)}"
        )
    if address:
        lookup.check_address(context.addresses, address)
    elif followed is not None and followed in status.addresses:
        address = followed
    return name, address or _default_host(context, name, status.addresses)


def _default_host(context: CommandContext, name: str, addresses: tuple[str, ...]) -> str:
    """Return the first host on which a process runs, or else the host of its latest event."""
    if addresses:
        return addresses[0]
    last = max(
        context.infos(name),
        key=lambda each: each.info.event_ns,
        default=None,
    )
    if last is None:
        raise CommandRejectedError(
            "BAD_NAME", f"no host has reported a state for {name}. Hint: specify the host"
        )
    return last.address
