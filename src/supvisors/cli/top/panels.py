"""The panels that open over a view: detail, why, tail, and the list of keys.

Invariants: a panel is bound to its subject. It asks the agent only while it is open.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Any, Final

from supvisors.api.results import OutputBody
from supvisors.api.table import OUTPUT_BYTES_MAX
from supvisors.cli.commands.plans import plan_line
from supvisors.cli.commands.why import why_lines
from supvisors.cli.errors import CommandError
from supvisors.cli.remote.names import is_named, plan_concerns
from supvisors.cli.show.console import BUSY, QUIET
from supvisors.cli.top.agent_client import PAUSE_MIN_S, AgentClient, pause_after
from supvisors.cli.top.cluster_model import ClusterModel
from supvisors.cli.top.log_buffer import LogBuffer, note_span
from supvisors.cli.top.poller import Poller
from supvisors.cli.top.port_reader import STALE_S, now_s
from supvisors.cli.top.tables import TABLE_OF, ProcessRows, Subject
from supvisors.cli.top.text import (
    BOLD,
    Line,
    Span,
    age_text,
    cell,
    plain,
    state_span,
    time_text,
    wrap,
)
from supvisors.model import ProcessState

KEYS: Final = (
    ("g o, g h, g a", "Overview, Hosts, Applications"),
    ("g p, g t", "Processes, Timeline"),
    ("g l, g c", "Plans, Conflicts"),
    ("j k ↓ ↑", "move the selection; also PageDown, PageUp, Home, End"),
    ("/", "filter by name, state or host"),
    ("e", "show only problems"),
    ("Enter", "show the details of the selected row"),
    ("Esc", "close the panel, or clear the filter"),
    ("l", "follow the log; Tab switches between stdout and stderr"),
    ("w", "explain the state of the selected process"),
    ("s", "start (asks for confirmation)"),
    ("x", "stop (asks for confirmation)"),
    ("r", "restart (asks for confirmation)"),
    ("m", "move a process to another host (asks for confirmation)"),
    ("c", "keep one copy of a process in conflict (asks for confirmation)"),
    ("?", "show this help"),
    ("Ctrl-Z", "suspend"),
    ("q", "quit"),
)
LABEL_WIDTH: Final = 11
MEMBERS_MAX: Final = 100
EVENTS_MAX: Final = 20
TAIL_BYTES: Final = 16_384
TAIL_PAUSE_S: Final = 0.25
#: A tail that is still behind after so many pieces jumps to the end of the log.
BEHIND_PIECES_MAX: Final = 32


class Panel(ABC):
    """A text that scrolls."""

    def __init__(self, title: str, subject: Subject | None) -> None:
        self.title = title
        self.subject = subject
        self._top = 0
        self._top_max = 0
        self._poller: Poller | None = None

    @abstractmethod
    def content(self, width: int) -> Sequence[Line]: ...

    def lines(self, width: int, height: int) -> list[Line]:
        content = self.content(width)
        self._top_max = max(0, len(content) - height)
        return list(content[min(self._top, self._top_max) :][:height])

    def position_text(self) -> str:
        return f"↓ {self._top_max - self._top:,} more" if self._top < self._top_max else ""

    def move(self, step: int) -> None:
        self._top = max(0, min(self._top_max, min(self._top, self._top_max) + step))

    def close(self) -> None:
        if self._poller is not None:
            self._poller.close()


class KeysPanel(Panel):
    """The list of keys."""

    def __init__(self) -> None:
        super().__init__("Keyboard shortcuts", None)

    def content(self, width: int) -> Sequence[Line]:
        return [(cell(keys, 16, BOLD), (meaning, "")) for keys, meaning in KEYS]


class DetailPanel(Panel):
    """All that events and board tell of one subject, uncut."""

    def __init__(self, site: ClusterModel, subject: Subject) -> None:
        self._site = site
        (self._kind, self._name) = subject
        super().__init__("Details" if self._kind == "text" else f"Details of {self._name}", subject)

    def content(self, width: int) -> Sequence[Line]:
        if self._kind == "text":
            return wrap(self._name, width)
        lines = [line for fact in self._facts() for line in _labelled(*fact, width)]
        if self._kind != "process":
            lines += self._members(width)
        lines += [(), plain("Timeline", BOLD)]
        name = self._name
        entries = self._site.timeline.newest_first()
        own = (e for e in entries if name in e.words and is_named(name, [e.words]))
        for entry in islice(own, EVENTS_MAX):
            words = entry.words.removeprefix(f"{name} ")
            lines += _labelled(time_text(entry.date_ms), (words, ""), width)
        return lines

    def _facts(self) -> Iterator[tuple[str, Span]]:
        site = self._site
        name = self._name
        table = TABLE_OF[self._kind](site)
        cells = dict(zip((column[0] for column in table.columns), table.cells(name), strict=False))
        if (status := site.cluster.processes.get(name)) is not None:
            cells["Hosts"] = ", ".join(status.addresses), ""
        if (facts := site.cluster.facts.get(name)) is not None:
            cells["Cause"] = facts.reason, ""
        cells["Requested"] = site.wanted.get((self._kind, name), ""), ""
        yield from ((label, span) for label, span in cells.items() if span[0])
        for plan in site.board["plans"]:
            if plan_concerns(name, plan):
                yield "Plan", (f"{plan_line(plan)} · {plan['why']}", BUSY)
        for warning in site.board["warnings"]:
            if is_named(name, [warning]):
                yield "Warning", (warning, BUSY)

    def _members(self, width: int) -> list[Line]:
        table = ProcessRows(self._site)
        known = self._site.cluster.processes
        if self._kind == "host":
            names = [name for name in table.rows() if self._name in known[name].addresses]
        else:
            names = [name for name in table.rows() if self._name == known[name].application_name]
        lines = [(), table.heading(width), *(table.line(n, width) for n in names[:MEMBERS_MAX])]
        if len(names) > MEMBERS_MAX:
            lines.append(
                plain(f"and {len(names) - MEMBERS_MAX:,} more in the Processes view", QUIET)
            )
        return lines


class _AskingPanel(Panel):
    """A panel whose thread asks the agent again and again."""

    def __init__(self, title: str, agent: AgentClient, name: str) -> None:
        super().__init__(title, ("process", name))
        self._agent = agent
        self._name = name
        self._problem = "loading"
        self._read_s = self._due_s = now_s()
        self._poller = Poller(self._poll)

    @abstractmethod
    def _ask(self) -> float:
        """Ask once; return the pause before the next time, in s."""

    def _poll(self) -> float:
        try:
            pause_s = self._ask()
        except CommandError as error:
            self._problem = str(error)
            return PAUSE_MIN_S
        self._read_s = now_s()
        self._due_s = now_s() + pause_s + STALE_S
        self._problem = ""
        return pause_s

    def _trouble(self, width: int) -> Sequence[Line]:
        if not self._problem and now_s() < self._due_s:
            return ()
        text, style = note_span(
            self._problem or f"no updates for {age_text(now_s() - self._read_s)}"
        )
        return wrap(text, width, style)


class WhyPanel(_AskingPanel):
    """The answer of `supvisors why`."""

    def __init__(self, agent: AgentClient, name: str) -> None:
        self._found: Any = None
        super().__init__(f"State of {name} explained", agent, name)

    def content(self, width: int) -> Sequence[Line]:
        lines = list(self._trouble(width))
        found = self._found
        if found is None:
            return lines
        state = state_span(ProcessState(found["statecode"]), found["expected_exit"])
        lines += _labelled("State", state, width)
        for label, words in (("hosts", ", ".join(found["addresses"]) or "—"), *why_lines(found)):
            lines += _labelled(label.capitalize(), (words, ""), width)
        lines += [(), plain("Can it start on these hosts?", BOLD)]
        yes = "yes, once it is enabled" if found["wanted"] == "disabled" else "yes"
        for place in found["places"]:
            answer = f"no, it {place['refused']}" if place["refused"] else yes
            lines += wrap(f"{place['address']}: {answer}", width, BUSY if place["refused"] else "")
        lines += [(), plain("Recent state changes", BOLD)]
        for change in reversed(found["transitions"]):
            words = f"{change['to']} on {change['address']} · {change['why']}"
            lines += _labelled(time_text(change["date_ms"]), (words, ""), width)
        return lines

    def _ask(self) -> float:
        began_s = now_s()
        self._found = self._agent.ask("why", self._name)
        return pause_after(began_s)


class TailPanel(_AskingPanel):
    """The output of a process. It follows the end, and stands still while it is scrolled back."""

    def __init__(self, agent: AgentClient, name: str, channel: str = "stdout") -> None:
        self._channel = channel
        self._buffer = LogBuffer()
        self._offset = -TAIL_BYTES
        self._file = ""
        self._behind_count = 0
        self._latest: list[Span] = []
        self._shown: list[Span] = []
        self._follows = True
        super().__init__(f"Tail of {name} · {channel}", agent, name)

    def other_channel(self) -> TailPanel:
        channel = "stderr" if self._channel == "stdout" else "stdout"
        return TailPanel(self._agent, self._name, channel)

    def content(self, width: int) -> Sequence[Line]:
        if self._follows:
            self._shown = self._latest
        lines = [line for text, style in self._shown for line in wrap(text, width, style)]
        lines += self._trouble(width)
        if self._follows:
            self._top = len(lines)
        return lines or [(note_span("no output yet"),)]

    def position_text(self) -> str:
        return "" if self._follows else "paused; End resumes"

    def move(self, step: int) -> None:
        super().move(step)
        self._follows = self._top == self._top_max

    def _ask(self) -> float:
        place = (str(self._offset), OUTPUT_BYTES_MAX, self._file)
        piece: OutputBody = self._agent.ask("read_output", self._name, "", self._channel, *place)
        if piece["gap"]:
            self._buffer.note(
                f"switched to another log file on {piece['address']}; output may be missing"
            )
        elif self._offset < 0 and piece["offset"] > TAIL_BYTES:
            self._buffer.note("earlier output is not shown")
        self._buffer.write(piece["text"])
        if self._file not in ("", piece["file"]) and not piece["gap"]:
            self._buffer.note("the log was rotated")
        self._offset = piece["offset"]
        self._file = piece["file"]
        self.title = f"Tail of {self._name} · {self._channel} on {piece['address']}"
        self._behind_count = self._behind_count + 1 if piece["more"] else 0
        if self._behind_count > BEHIND_PIECES_MAX:
            self._buffer.note("some output was skipped because the process writes too fast")
            self._offset = -TAIL_BYTES
            self._file = ""
            self._behind_count = 0
        self._latest = self._buffer.lines()
        return TAIL_PAUSE_S / 5 if piece["more"] else TAIL_PAUSE_S


def _labelled(label: str, span: Span, width: int) -> list[Line]:
    lines = wrap(span[0], width - LABEL_WIDTH, span[1])
    return [(cell("" if n else label, LABEL_WIDTH, QUIET), *line) for n, line in enumerate(lines)]
