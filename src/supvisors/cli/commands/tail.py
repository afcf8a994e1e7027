"""`supvisors tail`: the output of programs, on whichever hosts.

Must not touch: how a log is read.
Invariants: lines of several programs never mix; a host that does not answer delays no other one,
and its output comes when it is back.
Tests: tests/cli/test_programs.py, tests/web/test_cluster.py.
"""

from __future__ import annotations

import contextlib
import queue
import select
import sys
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import Annotated, Final

import typer

from supvisors.api.results import OutputBody
from supvisors.api.table import OUTPUT_BYTES_MAX
from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.errors import SUCCESS, CommandError, complain, until_reader_leaves
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import confirm
from supvisors.cli.remote.names import JsonOption, complete_address, complete_process
from supvisors.cli.remote.several import for_each
from supvisors.shared.plain_text import json_text

TAIL_BYTES: Final = 1600
#: The pause of one follower; that of many is longer, so that supervisord gets 40 calls a second.
POLL_S: Final = 0.25
POLLS_PER_S_MAX: Final = 40

#: Reads a piece, given offset, length and file.
Read = Callable[[str, int, str], OutputBody]


def tail(
    namespecs: Annotated[
        list[str],
        typer.Argument(
            metavar="NAMESPEC...",
            show_default=False,
            help="A process, 'group:name'; with -f also 'group:*'.",
            autocompletion=complete_process,
        ),
    ],
    follows: Annotated[bool, typer.Option("--follow", "-f", help="Go on until Ctrl-C.")] = False,
    of_stderr: Annotated[
        bool, typer.Option("--stderr", help="What it wrote to standard error.")
    ] = False,
    address: Annotated[
        str,
        typer.Option(
            metavar="ADDRESS",
            show_default=False,
            help="Where. Without it where it runs, or ran last.",
            autocompletion=complete_address,
        ),
    ] = "",
    length: Annotated[
        int,
        typer.Option(
            "--bytes", metavar="N", min=1, max=OUTPUT_BYTES_MAX, help="How much of its end."
        ),
    ] = TAIL_BYTES,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> int:
    """Show the end of a program's log. 'logs' does the same.

    It is read on whichever host the program runs, or ran last. With -f the output is followed over
    rotations and moves, and the lines of several programs begin with their names.
    """
    channel, where = "stderr" if of_stderr else "stdout", server.find_server(conf)

    def show(name: str) -> None:
        text = str(server.ask(where, "tail_process", name, address, channel, length))
        if as_json:
            confirm("tail_process", text, "", as_json)
            return
        with until_reader_leaves():
            sys.stdout.write(text)
            sys.stdout.write("" if text.endswith("\n") or not text else "\n")

    if not follows:
        return for_each(namespecs, show, is_headed=not as_json)
    if address:
        server.ask(where, "get_address_info", address)
    bodies = [body for name in namespecs for body in server.ask(where, "get_process_info", name)]
    names = [f"{body['application_name']}:{body['process_name']}" for body in bodies]
    read = partial(server.ask, where, "read_output")
    with contextlib.suppress(KeyboardInterrupt), until_reader_leaves():
        _follow({name: partial(read, name, address, channel) for name in names}, length, as_json)
    return SUCCESS


def _follow(logs: dict[str, Read], length: int, as_json: bool) -> None:
    news: queue.Queue[tuple[str, OutputBody | str]] = queue.Queue(len(logs))
    pause_s = max(POLL_S, len(logs) / POLLS_PER_S_MAX)

    def poll(name: str) -> None:
        for piece in _pieces(logs[name], length, pause_s):
            news.put((name, piece))

    for name in logs:
        threading.Thread(target=poll, args=[name], daemon=True).start()
    width, unfinished = max(map(len, logs)), dict.fromkeys(logs, "")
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
    offset, file, obstacle = -length, "", ""
    while True:
        try:
            piece = read(str(offset), OUTPUT_BYTES_MAX, file)
        except CommandError as error:
            if str(error) != obstacle:
                obstacle = str(error)
                yield obstacle
            time.sleep(4 * pause_s)
            continue
        offset, file, obstacle = piece["offset"], piece["file"], ""
        if piece["gap"]:
            yield (
                f"some output may be missing: the log on {piece['address']} was truncated or "
                "replaced, or the process has moved there"
            )
        yield piece
        time.sleep(0 if piece["more"] else pause_s)
