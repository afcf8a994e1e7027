"""The panels that open over a view: details, why, tail and keyboard help.

A panel keeps the subject for which it was opened. It polls the agent only while it is open.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from supvisors.api.results import WhyBody
from supvisors.api.table import OUTPUT_BYTES_MAX
from supvisors.cli.commands.plans import plan_line
from supvisors.cli.commands.why import why_lines
from supvisors.cli.remote.names import is_mentioned, plan_involves
from supvisors.cli.show.console import BUSY, QUIET
from supvisors.cli.top.agent_client import PAUSE_MIN_S, AgentConnection, pause_after
from supvisors.cli.top.cluster_model import ClusterModel
from supvisors.cli.top.poller import Poller
from supvisors.cli.top.port_reader import STALE_S, now_s
from supvisors.cli.top.tables import TABLE_OF, ProcessRows, Subject, failure_span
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
from supvisors.cli.top.timeline import exit_text
from supvisors.client.errors import CommandError
from supvisors.domain.model import ProcessFacts, ProcessState

KEYS: Final = (
    ("g o, g h, g a", "Overview, Hosts, Applications"),
    ("g p, g t", "Processes, Timeline"),
    ("g l, g c", "Plans, Conflicts"),
    ("j k ↓ ↑", "move the selection; also PageDown, PageUp, Home, End"),
    ("/", "filter by name, state or host"),
    ("e", "show only problems"),
    ("o O", "sort by the next column; reverse the order"),
    ("Enter", "show the details of the selected row"),
    ("Esc", "close the panel, or clear the filter"),
    ("l", "follow the log; Tab switches between stdout and stderr"),
    ("w", "explain the state of the selected process"),
    ("s", "start (asks for confirmation)"),
    ("x", "stop (asks for confirmation)"),
    ("r", "restart (asks for confirmation)"),
    ("p", "pause or resume an application (asks for confirmation)"),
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
#: A tail that is still behind after this many consecutive reads jumps to the end of the log.
BEHIND_READS_MAX: Final = 32
LINES_MAX: Final = 1_000
LINE_LENGTH_MAX: Final = 1_000


class Panel(ABC):
    """The base class of the panels: a title and scrollable text."""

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
    """The list of keyboard shortcuts."""

    def __init__(self) -> None:
        super().__init__("Keyboard shortcuts", None)

    def content(self, width: int) -> Sequence[Line]:
        return [(cell(keys, 16, BOLD), (meaning, "")) for keys, meaning in KEYS]


class DetailPanel(Panel):
    """Shows everything known about a host, application or process, without truncation."""

    def __init__(self, model: ClusterModel, subject: Subject) -> None:
        self._model = model
        self._kind, self._name = subject
        super().__init__("Details" if self._kind == "text" else f"Details of {self._name}", subject)

    def content(self, width: int) -> Sequence[Line]:
        if self._kind == "text":
            return wrap(self._name, width)
        lines = [line for fact in self._facts() for line in _labelled(*fact, width)]
        if self._kind != "process":
            lines += self._members(width)
        lines += [(), plain("Timeline", BOLD)]
        name = self._name
        entries = self._model.timeline.newest_first()
        own = (e for e in entries if name in e.search_text and is_mentioned(name, [e.search_text]))
        for entry in islice(own, EVENTS_MAX):
            text = entry.search_text.removeprefix(f"{name} ")
            lines += _labelled(time_text(entry.date_ms), (text, ""), width)
        return lines

    def _facts(self) -> Iterator[tuple[str, Span]]:
        model = self._model
        name = self._name
        table = TABLE_OF[self._kind](model)
        cells = dict(zip((column[0] for column in table.columns), table.cells(name), strict=False))
        if (status := model.cluster.processes.get(name)) is not None:
            cells["Hosts"] = ", ".join(status.addresses), ""
            cells["Last exit"] = exit_text(model.cluster.facts.get(name, ProcessFacts())), ""
        if (facts := model.cluster.facts.get(name)) is not None:
            cells["Cause"] = facts.reason, ""
        if self._kind == "application" and name in model.cluster.applications:
            cells["Failure"] = failure_span(model.cluster.applications[name])
        cells["Requested"] = model.intents.get((self._kind, name), ""), ""
        yield from ((label, span) for label, span in cells.items() if span[0])
        for host, health in sorted(model.cluster.health.get(name, {}).items()):
            text = ": ".join(filter(None, (f"{health.state.name} on {host}", health.reason)))
            yield "Health", (text, "")
        for plan in model.summary["plans"]:
            if plan_involves(name, plan):
                yield "Plan", (f"{plan_line(plan)} · {plan['why']}", BUSY)
        members = model.index.in_group.get(name, ()) if self._kind == "application" else ()
        for subject, warnings in model.warnings.items():
            if subject == (self._kind, name) or subject[1] in members:
                yield from (("Warning", (text, BUSY)) for text in warnings)

    def _members(self, width: int) -> list[Line]:
        table = ProcessRows(self._model)
        known = self._model.cluster.processes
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


class _PollingPanel(Panel):
    """A panel that polls the agent in a background thread."""

    def __init__(self, title: str, agent: AgentConnection, name: str) -> None:
        super().__init__(title, ("process", name))
        self._agent = agent
        self._name = name
        self._problem = "loading"
        self._read_s = now_s()
        self._stale_at_s = self._read_s
        self._poller = Poller(self._poll)

    @abstractmethod
    def _fetch(self) -> float:
        """Call the agent once, and return the pause in seconds before the next call."""

    def _poll(self) -> float:
        try:
            pause_s = self._fetch()
        except CommandError as error:
            self._problem = str(error)
            return PAUSE_MIN_S
        self._read_s = now_s()
        self._stale_at_s = now_s() + pause_s + STALE_S
        self._problem = ""
        return pause_s

    def _problem_lines(self, width: int) -> Sequence[Line]:
        if not self._problem and now_s() < self._stale_at_s:
            return ()
        text, style = note_span(
            self._problem or f"no updates for {age_text(now_s() - self._read_s)}"
        )
        return wrap(text, width, style)


class WhyPanel(_PollingPanel):
    """Explains the state of a process, like `supvisors why`."""

    def __init__(self, agent: AgentConnection, name: str) -> None:
        self._explanation: WhyBody | None = None
        super().__init__(f"State of {name} explained", agent, name)

    def content(self, width: int) -> Sequence[Line]:
        lines = list(self._problem_lines(width))
        explanation = self._explanation
        if explanation is None:
            return lines
        state = state_span(ProcessState(explanation["statecode"]), explanation["expected_exit"])
        lines += _labelled("State", state, width)
        for label, text in (
            ("hosts", ", ".join(explanation["addresses"]) or "—"),
            *why_lines(explanation),
        ):
            lines += _labelled(label.capitalize(), (text, ""), width)
        lines += [(), plain("Can it start on these hosts?", BOLD)]
        yes = "yes, once it is enabled" if explanation["wanted"] == "disabled" else "yes"
        for place in explanation["places"]:
            eligibility = f"no, it {place['refused']}" if place["refused"] else yes
            lines += wrap(
                f"{place['address']}: {eligibility}", width, BUSY if place["refused"] else ""
            )
        lines += [(), plain("Recent state changes", BOLD)]
        for change in reversed(explanation["transitions"]):
            text = f"{change['to']} on {change['address']} · {change['why']}"
            lines += _labelled(time_text(change["date_ms"]), (text, ""), width)
        return lines

    def _fetch(self) -> float:
        began_s = now_s()
        self._explanation = self._agent.client().why(self._name)
        return pause_after(began_s)


class LogBuffer:
    """Holds the latest output lines of a process, with notes about gaps and log rotation.

    Text may arrive in chunks of any size. The number and the length of the lines are limited, so
    memory use is bounded. A truncated line is followed by a note.
    """

    def __init__(self) -> None:
        self._lines: deque[Span] = deque(maxlen=LINES_MAX)
        self._partial = ""
        self._length = 0

    def lines(self) -> list[Span]:
        """Return all lines, including an unfinished last line."""
        return [*self._lines, *(self._partial_lines() if self._partial else ())]

    def write(self, text: str) -> None:
        for number, part in enumerate(text.split("\n")):
            if number:
                self._end_line()
            self._partial = (self._partial + part)[:LINE_LENGTH_MAX]
            self._length += len(part)

    def note(self, text: str) -> None:
        if self._partial:
            self._end_line()
        self._lines.append(note_span(text))

    def _partial_lines(self) -> list[Span]:
        lines = [(self._partial.removesuffix("\r").expandtabs(), "")]
        if dropped_count := self._length - len(self._partial):
            lines.append(note_span(f"line truncated, {dropped_count:,} more characters"))
        return lines

    def _end_line(self) -> None:
        self._lines += self._partial_lines()
        self._partial = ""
        self._length = 0


def note_span(text: str) -> Span:
    """Format a note so that it stands out from the program's own output."""
    return f"— {text} —", BUSY


class TailPanel(_PollingPanel):
    """Follows the output of a process, and pauses while the user has scrolled back."""

    def __init__(self, agent: AgentConnection, name: str, channel: str = "stdout") -> None:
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
        lines += self._problem_lines(width)
        if self._follows:
            self._top = len(lines)
        return lines or [(note_span("no output yet"),)]

    def position_text(self) -> str:
        return "" if self._follows else "paused; End resumes"

    def move(self, step: int) -> None:
        super().move(step)
        self._follows = self._top == self._top_max

    def _fetch(self) -> float:
        chunk = self._agent.client().read_output(
            self._name,
            channel=self._channel,
            offset=self._offset,
            length=OUTPUT_BYTES_MAX,
            file=self._file,
        )
        if chunk["gap"]:
            self._buffer.note(
                f"switched to another log file on {chunk['address']}; output may be missing"
            )
        elif self._offset < 0 and chunk["offset"] > TAIL_BYTES:
            self._buffer.note("earlier output is not shown")
        self._buffer.write(chunk["text"])
        if self._file not in ("", chunk["file"]) and not chunk["gap"]:
            self._buffer.note("the log was rotated")
        self._offset = chunk["offset"]
        self._file = chunk["file"]
        self.title = f"Tail of {self._name} · {self._channel} on {chunk['address']}"
        self._behind_count = self._behind_count + 1 if chunk["more"] else 0
        if self._behind_count > BEHIND_READS_MAX:
            self._buffer.note("some output was skipped because the process writes too fast")
            self._offset = -TAIL_BYTES
            self._file = ""
            self._behind_count = 0
        self._latest = self._buffer.lines()
        return TAIL_PAUSE_S / 5 if chunk["more"] else TAIL_PAUSE_S


def _labelled(label: str, span: Span, width: int) -> list[Line]:
    lines = wrap(span[0], width - LABEL_WIDTH, span[1])
    return [(cell("" if n else label, LABEL_WIDTH, QUIET), *line) for n, line in enumerate(lines)]
