"""`supvisors tail`: shows the output of programs on any host.

Lines of different programs are never mixed. Each log is polled by its own thread, so a host that
does not respond delays no other host. Its output appears when it responds again.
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
from typing import Annotated, Any, Final

import typer

from supvisors.api.results import OutputBody
from supvisors.api.table import OUTPUT_BYTES_MAX
from supvisors.cli.command_table import top_level
from supvisors.cli.errors import SUCCESS, print_error, suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import (
    NAME_HELP,
    JsonOption,
    as_namespec,
    complete_address,
    complete_name,
    expand,
    namespec_of,
)
from supvisors.cli.remote.several import for_each
from supvisors.cli.setup.conf_option import ConfOption
from supvisors.client.errors import CommandError
from supvisors.text.plain_text import json_text

TAIL_BYTES: Final = 1600
_CHARACTER_BYTES_MAX: Final = 4
#: The minimum interval between polls of one log. With many logs it is longer, so that supervisord
#: receives at most `POLLS_PER_S_MAX` polls per second.
POLL_S: Final = 0.25
POLLS_PER_S_MAX: Final = 40

#: Reads a chunk of a log. The arguments are the offset and the ID of the log file.
ReadChunk = Callable[[int, str], OutputBody]


@top_level("Troubleshoot", 10)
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
        bool,
        typer.Option(
            "--stderr",
            help="Show standard error instead of standard output, if it has its own log.",
        ),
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
    agent = server.connect(conf)

    read_log = _log_reader(address, of_stderr)

    def show(namespec: str) -> None:
        text = read_log(agent.tail_process, namespec, length=size)
        if not (text or of_stderr or as_json):
            print_error(f"the standard output of {namespec} is empty. Hint: add --stderr")
        text = _last_lines(namespec, text, line_count)
        if as_json:
            print_result("tail_process", text, "", as_json)
            return
        with suppress_broken_pipe():
            sys.stdout.write(text)
            sys.stdout.write("" if text.endswith("\n") or not text else "\n")

    namespecs: list[str] = []

    def add(name: str) -> None:
        namespecs.extend(expand(agent, name))

    if not follows:
        status = for_each(names, add)
        return for_each(namespecs, show, print_headings=not as_json) or status
    if address:
        agent.get_address_info(address)
    bodies = [agent.get_process_info(as_namespec(name)) for name in names]

    def read(name: str, offset: int, file: str) -> OutputBody:
        chunk: OutputBody = read_log(agent.read_output, name, offset=offset, file=file)
        return chunk

    logs: dict[str, ReadChunk] = {
        name: partial(read, name) for name in map(namespec_of, chain(*bodies))
    }
    with contextlib.suppress(KeyboardInterrupt), suppress_broken_pipe():
        _follow(logs, size, line_count, as_json)
    return SUCCESS


def _log_reader(address: str, of_stderr: bool) -> Callable[..., Any]:
    """Return a function that calls a log method, for standard output if stderr has no log."""
    without_stderr: set[str] = set()

    def read(method: Callable[..., object], name: str, **position: object) -> object:
        call = partial(method, name, address=address, **position)
        if not of_stderr or name in without_stderr:
            return call(channel="stdout")
        try:
            return call(channel="stderr")
        except CommandError as error:
            if error.fault != "NO_FILE":
                raise
        output = call(channel="stdout")
        without_stderr.add(name)
        print_error(f"{name} has no separate log of standard error, so this is its standard output")
        return output

    return read


def _last_lines(name: str, text: str, count: int | None) -> str:
    """Return the last `count` lines of the end of a log, or all of it if `count` is None."""
    if count is None:
        return text
    lines = re.findall(r".*\n|.+", text)
    # The agent may have dropped the first bytes, because they were part of a character.
    if len(lines) <= count and len(text.encode()) > OUTPUT_BYTES_MAX - _CHARACTER_BYTES_MAX:
        print_error(f"{name}: showing only the last {OUTPUT_BYTES_MAX} bytes, which is the limit")
    return "".join(lines[max(0, len(lines) - count) :])


def _follow(logs: dict[str, ReadChunk], length: int, line_count: int | None, as_json: bool) -> None:
    chunks: queue.Queue[tuple[str, OutputBody | str]] = queue.Queue(len(logs))
    pause_s = max(POLL_S, len(logs) / POLLS_PER_S_MAX)

    def poll(name: str) -> None:
        count = line_count
        for chunk in _poll_chunks(logs[name], length, pause_s):
            if not isinstance(chunk, str):
                chunk["text"] = _last_lines(name, chunk["text"], count)
                count = None  # only the first piece is old output
            chunks.put((name, chunk))

    for name in logs:
        threading.Thread(target=poll, args=[name], daemon=True).start()
    width = max(map(len, logs))
    unfinished = dict.fromkeys(logs, "")
    stdout_closed = select.poll()
    stdout_closed.register(sys.stdout.fileno(), select.POLLERR)
    while not stdout_closed.poll(0):
        name, chunk = chunks.get()
        if isinstance(chunk, str):
            print_error(f"{name}: {chunk}")
        elif as_json:
            sys.stdout.write(json_text({"namespec": name, **chunk}) + "\n" if chunk["text"] else "")
        elif len(logs) == 1:
            sys.stdout.write(chunk["text"])
        else:
            lines, unfinished[name] = _split_lines(unfinished[name], chunk)
            sys.stdout.write("".join(f"{name:{width}} | {line}\n" for line in lines))
        sys.stdout.flush()


def _split_lines(unfinished: str, chunk: OutputBody) -> tuple[list[str], str]:
    """Return the lines to print, and the unfinished last line.

    An unfinished line is held back until the log has no new output or the line becomes too long.
    """
    *lines, rest = (unfinished + chunk["text"]).split("\n")
    is_quiet = not chunk["text"] and not chunk["more"]
    if rest and (is_quiet or len(rest) > OUTPUT_BYTES_MAX):
        return [*lines, rest], ""
    return lines, rest


def _poll_chunks(read: ReadChunk, length: int, pause_s: float) -> Iterator[OutputBody | str]:
    """Poll a log forever, and yield its chunks, or a message for each new error or gap."""
    offset = -length
    file = ""
    last_error = ""
    while True:
        try:
            chunk = read(offset, file)
        except CommandError as error:
            if str(error) != last_error:
                last_error = str(error)
                yield last_error
            time.sleep(4 * pause_s)
            continue
        offset = chunk["offset"]
        file = chunk["file"]
        last_error = ""
        if chunk["gap"]:
            yield (
                f"some output may be missing: the log on {chunk['address']} was truncated or "
                "replaced, or the process has moved to that host"
            )
        yield chunk
        time.sleep(0 if chunk["more"] else pause_s)
