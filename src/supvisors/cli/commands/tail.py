"""`supvisors tail`: shows the output of programs on any host.

Lines of different copies are never mixed. Each log is polled by its own thread, so a host that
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
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import groupby, product
from operator import itemgetter
from typing import Any, Final, NamedTuple

import click

from supvisors.api.results import FactsBody, OutputBody
from supvisors.api.table import OUTPUT_BYTES_MAX, RUN_START
from supvisors.cli.command_table import top_level
from supvisors.cli.errors import SUCCESS, print_error, suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.remote.names import (
    NAME_HELP,
    as_namespec,
    complete_address,
    complete_name,
    json_option,
    namespec_of,
    with_group,
)
from supvisors.cli.remote.several import for_each
from supvisors.cli.setup.conf_option import conf_option
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.domain.model import PRESENT_STATES
from supvisors.text.plain_text import json_text
from supvisors.text.timestamps import in_order

TAIL_BYTES: Final = 1600
_CHARACTER_BYTES_MAX: Final = 4
#: The minimum interval between polls of one log. With many logs it is longer, so that supervisord
#: receives at most `POLLS_PER_S_MAX` polls per second.
POLL_S: Final = 0.25
POLLS_PER_S_MAX: Final = 40
#: The interval at which `--follow` looks for new copies.
SEARCH_S: Final = 2.0


class _Copy(NamedTuple):
    namespec: str
    address: str


_Chunks = queue.Queue[tuple[_Copy, str, OutputBody | str]]


@top_level("Troubleshoot", 10)
@click.argument("names", nargs=-1, metavar="NAME", help=NAME_HELP, shell_complete=complete_name)
@click.option(
    "--follow", "-f", "follows", is_flag=True, help="Keep printing new output, until Ctrl-C."
)
@click.option(
    "--lines",
    "-n",
    "line_count",
    type=click.IntRange(min=0),
    metavar="LINES",
    help=f"Show the last LINES lines, up to {OUTPUT_BYTES_MAX} bytes.",
)
@click.option(
    "--bytes",
    "length",
    type=click.IntRange(min=1, max=OUTPUT_BYTES_MAX),
    metavar="N",
    help=f"Show the last N bytes. The default is {TAIL_BYTES}.",
)
@click.option("--stdout", "of_stdout", is_flag=True, help="Show only standard output.")
@click.option(
    "--stderr", "of_stderr", is_flag=True, help="Show only standard error, if it has its own log."
)
@click.option(
    "--host",
    "--address",
    "address",
    metavar="HOST",
    help="Read the log on the named host.",
    shell_complete=complete_address,
)
@json_option
@conf_option
def tail(
    names: Sequence[str],
    follows: bool = False,
    line_count: int | None = None,
    length: int | None = None,
    of_stdout: bool = False,
    of_stderr: bool = False,
    address: str = "",
    as_json: bool = False,
    conf: str | None = None,
) -> int:
    """Show the end of a program's log. 'logs' does the same.

    Standard output and standard error are read on every host where the program runs, or else where
    it last ran. With several copies, each line starts with NAME@HOST. Without -f, logs with
    log_timestamps are merged by time. With -f, the command
    continues when a log is rotated or the program starts on another host. --json shows standard
    error only with --stderr. You can omit the group of a program whose name is unique.
    """
    if line_count is not None and length is not None:
        raise click.BadParameter("--lines cannot be combined with --bytes")
    size = length or (TAIL_BYTES if line_count is None else OUTPUT_BYTES_MAX)
    agent = server.connect(conf)
    channels = ["stdout", "stderr"]
    if of_stderr and not of_stdout:
        channels = ["stderr"]
    elif not of_stderr and (of_stdout or as_json):
        channels = ["stdout"]
    if address:
        agent.get_address_info(address)
    logs = _Logs(agent, address, channels, size, line_count, as_json)
    status = for_each(names, logs.find)
    if not follows:
        copies = {logs.label(copy): copy for copy in logs.copies}
        status = for_each(list(copies), lambda label: logs.fetch(copies[label])) or status
        logs.show_fetched()
        return status
    if status == SUCCESS:
        with contextlib.suppress(KeyboardInterrupt), suppress_broken_pipe():
            logs.follow(names)
    return status


@dataclass
class _Logs:
    """Finds the copies of programs, and prints their logs.

    Attributes:
        copies: the time in ms of each copy's latest state change when it was found.
    """

    agent: AgentClient
    address: str
    channels: list[str]
    size: int
    line_count: int | None
    as_json: bool
    copies: dict[_Copy, int] = field(default_factory=dict)
    _without_stderr: set[_Copy] = field(default_factory=set)
    _fetched: list[tuple[_Copy, list[str]]] = field(default_factory=list)

    def find(self, name: str) -> None:
        """Add the running copies of each process, or else the one that has changed last."""
        processes: dict[str, list[FactsBody]] = {}
        for each in self.agent.get_process_facts(as_namespec(with_group(self.agent, name))):
            if self.address in ("", each["address"]):
                processes.setdefault(namespec_of(each), []).append(each)
        if not processes:
            text = f"{name} is not configured on {self.address or 'any running host'}"
            raise CommandError(text, f"see 'supvisors why {name}'")
        for namespec, facts in processes.items():
            present = [each for each in facts if each["statecode"] in PRESENT_STATES]
            for each in present or [max(facts, key=lambda each: each["event_time_ms"])]:
                self.copies.setdefault(_Copy(namespec, each["address"]), each["event_time_ms"])

    def label(self, copy: _Copy) -> str:
        return copy.namespec if self.address else f"{copy.namespec}@{copy.address}"

    def fetch(self, copy: _Copy) -> None:
        """Read the end of a copy's logs, and print it if it is JSON. One stream may lack a log."""
        missing = []
        for channel in self.channels:
            try:
                text = self._read(self.agent.tail_process, copy, channel, length=self.size)
            except CommandError as error:
                if error.fault != "NO_FILE":
                    raise
                missing.append(error)
                continue
            text = _last_lines(self.label(copy), text, self.line_count)
            with suppress_broken_pipe():
                if self.as_json:
                    _print_json(copy, channel, {"command": "tail_process", "result": text})
                elif text:
                    self._fetched.append((copy, text.removesuffix("\n").split("\n")))
        if len(missing) == len(self.channels):
            raise missing[0]

    def show_fetched(self) -> None:
        """Print the logs, and merge those that have `log_timestamps`."""
        merged = in_order([lines for _, lines in self._fetched])
        with suppress_broken_pipe():
            for index, lines in groupby(merged, key=itemgetter(0)):
                self._print(self._fetched[index][0], [line for _, line in lines])

    def follow(self, names: Sequence[str]) -> None:
        """Print new output until standard output is closed."""
        chunks: _Chunks = queue.Queue(len(self.copies))
        threading.Thread(target=self._search, args=[names, chunks], daemon=True).start()
        rests: dict[tuple[_Copy, str], str] = defaultdict(str)
        stdout_closed = select.poll()
        stdout_closed.register(sys.stdout.fileno(), select.POLLERR)
        while not stdout_closed.poll(0):
            copy, channel, chunk = chunks.get()
            if isinstance(chunk, str):
                print_error(f"{self.label(copy)}: {chunk}")
            elif self.as_json:
                if chunk["text"]:
                    _print_json(copy, channel, chunk)
            elif len(self.copies) == 1:
                sys.stdout.write(chunk["text"])
            else:
                lines, rests[copy, channel] = _split_lines(rests[copy, channel], chunk)
                self._print(copy, lines)
            sys.stdout.flush()

    def _search(self, names: Sequence[str], chunks: _Chunks) -> None:
        """Start a thread for each log, also of the copies that appear later."""
        latest_ms = max(self.copies.values())

        def poll(copy: _Copy, channel: str) -> None:
            for chunk in self._poll(copy, channel, is_new=self.copies[copy] > latest_ms):
                chunks.put((copy, channel, chunk))

        followed: set[_Copy] = set()
        while True:
            for log in product(self.copies.keys() - followed, self.channels):
                threading.Thread(target=poll, args=log, daemon=True).start()
            followed = set(self.copies)
            time.sleep(SEARCH_S)
            for name in names:
                with contextlib.suppress(CommandError):  # the polls report it
                    self.find(name)

    def _poll(self, copy: _Copy, channel: str, *, is_new: bool) -> Iterator[OutputBody | str]:
        """Poll a log forever, and yield its chunks, or a message for each new error or gap."""
        offset = -self.size
        file = RUN_START if is_new else ""
        last_error = ""
        while True:
            pause_s = max(POLL_S, len(self.copies) * len(self.channels) / POLLS_PER_S_MAX)
            try:
                chunk = self._read(self.agent.read_output, copy, channel, offset=offset, file=file)
            except CommandError as error:
                # The second stream has the same error, or merely no log of its own.
                if str(error) != last_error and channel == self.channels[0]:
                    last_error = str(error)
                    yield last_error
                time.sleep(4 * pause_s)
                continue
            if not file:  # only the first piece is old output
                chunk["text"] = _last_lines(self.label(copy), chunk["text"], self.line_count)
            if chunk["gap"] and file != RUN_START:
                yield f"some output may be missing: the {channel} log was truncated or replaced"
            offset = chunk["offset"]
            file = chunk["file"]
            last_error = ""
            yield chunk
            time.sleep(0 if chunk["more"] else pause_s)

    def _read(self, method: Callable[..., Any], copy: _Copy, channel: str, **place: object) -> Any:
        """Call a log method, for standard output if only stderr is selected and has no log."""
        call = partial(method, copy.namespec, address=copy.address, **place)
        try:
            return call(channel="stdout" if copy in self._without_stderr else channel)
        except CommandError as error:
            if error.fault != "NO_FILE" or "stdout" in self.channels:
                raise
        output = call(channel="stdout")
        self._without_stderr.add(copy)
        name = self.label(copy)
        print_error(f"{name} has no separate log of standard error, so this is its standard output")
        return output

    def _print(self, copy: _Copy, lines: list[str]) -> None:
        labels = list(map(self.label, list(self.copies)))  # another thread adds copies
        prefix = f"{self.label(copy):{max(map(len, labels))}} | " if len(labels) > 1 else ""
        sys.stdout.write("".join(f"{prefix}{line}\n" for line in lines))


def _print_json(copy: _Copy, channel: str, body: Mapping[str, object]) -> None:
    print(json_text({**copy._asdict(), "channel": channel, **body}))


def _last_lines(name: str, text: str, count: int | None) -> str:
    """Return the last `count` lines of the end of a log, or all of it if `count` is None."""
    if count is None:
        return text
    lines = re.findall(r".*\n|.+", text)
    # The agent may have dropped the first bytes, because they were part of a character.
    if len(lines) <= count and len(text.encode()) > OUTPUT_BYTES_MAX - _CHARACTER_BYTES_MAX:
        print_error(f"{name}: showing only the last {OUTPUT_BYTES_MAX} bytes, which is the limit")
    return "".join(lines[max(0, len(lines) - count) :])


def _split_lines(unfinished: str, chunk: OutputBody) -> tuple[list[str], str]:
    """Return the lines to print, and the unfinished last line.

    An unfinished line is held back until the log has no new output or the line becomes too long.
    """
    *lines, rest = (unfinished + chunk["text"]).split("\n")
    is_quiet = not chunk["text"] and not chunk["more"]
    if rest and (is_quiet or len(rest) > OUTPUT_BYTES_MAX):
        return [*lines, rest], ""
    return lines, rest
