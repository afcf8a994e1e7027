"""`supvisors tail`: the output of programs, on whichever hosts.

Invariants: lines of several programs never mix; a host that does not answer delays no other one,
and its output comes when it is back.
"""

from __future__ import annotations

import contextlib
import queue
import re
import select
import sys
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain
from typing import Annotated, Final

import typer

from supvisors.api.results import OutputBody
from supvisors.api.table import OUTPUT_BYTES_MAX
from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.errors import SUCCESS, CommandError, complain, until_reader_leaves
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import confirm
from supvisors.cli.remote.names import (
    NAME_HELP,
    JsonOption,
    as_namespec,
    complete_address,
    complete_name,
    namespec_of,
)
from supvisors.cli.remote.several import for_each
from supvisors.cli.remote.targets import connected, expand
from supvisors.shared.plain_text import json_text

TAIL_BYTES: Final = 1600
_CHARACTER_BYTES_MAX: Final = 4
#: The pause of one follower; that of many is longer, so that supervisord gets 40 calls a second.
POLL_S: Final = 0.25
POLLS_PER_S_MAX: Final = 40

#: Reads a piece, given offset, length and file.
Read = Callable[[str, int, str], OutputBody]


def tail(
    names: Annotated[
        list[str],
        typer.Argument(
            metavar="NAME...", show_default=False, help=NAME_HELP, autocompletion=complete_name
        ),
    ],
    follows: Annotated[
        bool, typer.Option("--follow", "-f", help="Keep printing new output, until Ctrl-C.")
    ] = False,
    line_count: Annotated[
        int | None,
        typer.Option(
            "--lines",
            "-n",
            metavar="LINES",
            min=0,
            help=f"Show the last LINES lines, up to {OUTPUT_BYTES_MAX} bytes.",
        ),
    ] = None,
    length: Annotated[
        int | None,
        typer.Option(
            "--bytes",
            metavar="N",
            min=1,
            max=OUTPUT_BYTES_MAX,
            help=f"Show the last N bytes. The default is {TAIL_BYTES}.",
        ),
    ] = None,
    of_stderr: Annotated[
        bool, typer.Option("--stderr", help="Show standard error instead of standard output.")
    ] = False,
    address: Annotated[
        str,
        typer.Option(
            metavar="HOST",
            show_default=False,
            help="Read the log on the named host.",
            autocompletion=complete_address,
        ),
    ] = "",
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> int:
    """Show the end of a program's log. 'logs' does the same.

    The log is read on the host where the program runs, or last ran. If it runs on several hosts,
    the first one is used. With -f, the command continues when the log is rotated or the program
    moves to another host. If you follow several programs, each line starts with the program's name.
    """
    if line_count is not None and length is not None:
        raise typer.BadParameter("--lines cannot be combined with --bytes")
    size = length or (TAIL_BYTES if line_count is None else OUTPUT_BYTES_MAX)
    channel = "stderr" if of_stderr else "stdout"
    hosts = [address] if address else []

    def show(namespec: str) -> None:
        with connected(conf, programs=[namespec], hosts=hosts) as where:
            text = str(server.ask(where, "tail_process", namespec, address, channel, size))
        text = _last_lines(namespec, text, line_count)
        if as_json:
            confirm("tail_process", text, "", as_json)
            return
        with until_reader_leaves():
            sys.stdout.write(text)
            sys.stdout.write("" if text.endswith("\n") or not text else "\n")

    namespecs: list[str] = []

    def add(name: str) -> None:
        with connected(conf, programs=[name]) as where:
            namespecs.extend(expand(where, name))

    if not follows:
        status = for_each(names, add)
        return for_each(namespecs, show, is_headed=not as_json) or status
    with connected(conf, programs=names, hosts=hosts) as where:
        if address:
            server.ask(where, "get_address_info", address)
        bodies = [server.ask(where, "get_process_info", as_namespec(name)) for name in names]
    read = partial(server.ask, where, "read_output")
    logs: dict[str, Read] = {
        name: partial(read, name, address, channel) for name in map(namespec_of, chain(*bodies))
    }
    with contextlib.suppress(KeyboardInterrupt), until_reader_leaves():
        _follow(logs, size, line_count, as_json)
    return SUCCESS


def _last_lines(name: str, text: str, count: int | None) -> str:
    """Return the last `count` lines of the end of a log, or all of it if `count` is None."""
    if count is None:
        return text
    lines = re.findall(r".*\n|.+", text)
    # The agent may have dropped the first bytes, because they were part of a character.
    if len(lines) <= count and len(text.encode()) > OUTPUT_BYTES_MAX - _CHARACTER_BYTES_MAX:
        complain(f"{name}: showing only the last {OUTPUT_BYTES_MAX} bytes, which is the limit")
    return "".join(lines[max(0, len(lines) - count) :])


def _follow(logs: dict[str, Read], length: int, line_count: int | None, as_json: bool) -> None:
    news: queue.Queue[tuple[str, OutputBody | str]] = queue.Queue(len(logs))
    pause_s = max(POLL_S, len(logs) / POLLS_PER_S_MAX)

    def poll(name: str) -> None:
        count = line_count
        for piece in _pieces(logs[name], length, pause_s):
            if not isinstance(piece, str):
                piece["text"] = _last_lines(name, piece["text"], count)
                count = None  # only the first piece is old output
            news.put((name, piece))

    for name in logs:
        threading.Thread(target=poll, args=[name], daemon=True).start()
    width = max(map(len, logs))
    unfinished = dict.fromkeys(logs, "")
    reader_left = select.poll()
    reader_left.register(sys.stdout.fileno(), select.POLLERR)
    while not reader_left.poll(0):
        name, piece = news.get()
        if isinstance(piece, str):
            complain(f"{name}: {piece}")
        elif as_json:
            sys.stdout.write(json_text({"namespec": name, **piece}) + "\n" if piece["text"] else "")
        elif len(logs) == 1:
            sys.stdout.write(piece["text"])
        else:
            lines, unfinished[name] = _lines(unfinished[name], piece)
            sys.stdout.write("".join(f"{name:{width}} | {line}\n" for line in lines))
        sys.stdout.flush()


def _lines(unfinished: str, piece: OutputBody) -> tuple[list[str], str]:
    """Return the lines to print, and the rest. A line without an end waits for one more piece."""
    *lines, rest = (unfinished + piece["text"]).split("\n")
    is_quiet = not piece["text"] and not piece["more"]
    if rest and (is_quiet or len(rest) > OUTPUT_BYTES_MAX):
        return [*lines, rest], ""
    return lines, rest


def _pieces(read: Read, length: int, pause_s: float) -> Iterator[OutputBody | str]:
    """Yield the pieces of one log for ever, and a sentence for each new obstacle."""
    offset = -length
    file = ""
    obstacle = ""
    while True:
        try:
            piece = read(str(offset), OUTPUT_BYTES_MAX, file)
        except CommandError as error:
            if str(error) != obstacle:
                obstacle = str(error)
                yield obstacle
            time.sleep(4 * pause_s)
            continue
        offset = piece["offset"]
        file = piece["file"]
        obstacle = ""
        if piece["gap"]:
            yield (
                f"some output may be missing: the log on {piece['address']} was truncated or "
                "replaced, or the process has moved to that host"
            )
        yield piece
        time.sleep(0 if piece["more"] else pause_s)
