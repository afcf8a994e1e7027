"""Commands that read from one host: the output of its programs, and its statistics.

Invariants: the answer of a peer is checked before a caller gets it.
"""

from __future__ import annotations

import re
from functools import partial
from typing import Any, Final

import msgspec

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, CommandRejectedError, Deferred
from supvisors.api.results import HostStatistics, OutputBody, ProcessStatistics
from supvisors.api.table import OUTPUT_BYTES_MAX
from supvisors.core.inputs import RemoteQuery

CHANNELS: Final = ("stdout", "stderr")
#: A shorter piece may not hold one character of UTF-8.
PIECE_BYTES_MIN: Final = 4
#: XML-RPC has no integers beyond 32 bits, so an offset may come as a text.
_OFFSET: Final = re.compile(r"-?[0-9]{1,18}")
_FILE: Final = re.compile(r"(?:([0-9]{1,20})@(.+))?")


def tail_process(
    context: CommandContext, named: str, address: str, channel: str, length: int
) -> Deferred:
    """Return the end of what a process wrote, on the first address where it runs, or on one."""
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
) -> Deferred:
    """Return what a process wrote from an offset on, and where to go on."""
    name, address = _log_of(context, named, address, channel)
    _check_length(length, PIECE_BYTES_MIN)
    before = _FILE.fullmatch(file)
    if before is None or not _OFFSET.fullmatch(str(offset)):
        hint = (
            "pass the offset and file from the previous response, or a byte offset without a file"
        )
        raise CommandRejectedError(
            "BAD_ARGUMENTS", f"invalid offset '{offset}' or file '{file}'. Hint: {hint}"
        )
    has_moved = before[2] not in (None, address)
    place = "run" if has_moved else f"{offset} {before[1] or 0}"

    def answer(result: str) -> OutputBody:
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
    return Deferred(lambda request: RemoteQuery(request, "tail", address, name, argument), answer)


def host_statistics(context: CommandContext, name: str) -> Deferred:
    """Return CPU, memory, load, disks and network of an address."""
    return _statistics(context, name, "host", HostStatistics)


def process_statistics(context: CommandContext, name: str) -> Deferred:
    """Return CPU and memory of each process that runs on an address."""
    return _statistics(context, name, "processes", list[ProcessStatistics])


def _statistics(context: CommandContext, address: str, subject: str, shape: Any) -> Deferred:
    lookup.check_address(context.addresses, address)
    return Deferred(
        lambda request: RemoteQuery(request, "statistics", address, "", subject),
        partial(checked, address, shape),
    )


def checked(address: str, shape: Any, result: str) -> Any:
    """Return the JSON that an address has answered, if it has this shape."""
    try:
        return msgspec.json.decode(result, type=shape)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        text = (
            f"the response from {address} cannot be decoded ({error}). Hint: check that both hosts "
            "run the same Supvisors version"
        )
        raise CommandRejectedError("FAILED", text) from error


def _check_length(length: int, least: int) -> None:
    if not least <= length <= OUTPUT_BYTES_MAX:
        raise CommandRejectedError(
            "BAD_ARGUMENTS",
            f"invalid length {length}: it must be from {least} to {OUTPUT_BYTES_MAX} bytes",
        )


def _log_of(context: CommandContext, named: str, address: str, channel: str) -> tuple[str, str]:
    """Return namespec and address of the log that a caller means."""
    status = lookup.one_process(context, named)
    name = lookup.name_of(status)
    if channel not in CHANNELS:
        raise CommandRejectedError(
            "BAD_ARGUMENTS", f"unknown channel '{channel}'. Hint: use {' or '.join(CHANNELS)}"
        )
    if address:
        lookup.check_address(context.addresses, address)
    return name, address or _where(context, name, status.addresses)


def _where(context: CommandContext, name: str, addresses: tuple[str, ...]) -> str:
    """Return where a process runs, or where it did last."""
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
