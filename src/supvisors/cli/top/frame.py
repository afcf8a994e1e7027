"""Renders the whole screen: header, tabs, filter, view and panel, messages and key legend.

Every line passes through `fit`. Messages take their space from the bottom, so they never move the
rows above them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from supvisors.cli.commands.plans import plan_line
from supvisors.cli.remote.names import plan_involves
from supvisors.cli.show.console import BAD, BUSY, GOOD, QUIET
from supvisors.cli.show.health import copies_text
from supvisors.cli.top.cluster_model import ClusterModel
from supvisors.cli.top.controller import Confirmation, Controller, SentCommand
from supvisors.cli.top.panels import Panel, TailPanel
from supvisors.cli.top.text import (
    BOLD,
    LAST_KNOWN,
    SELECTED,
    Line,
    Span,
    fit,
    justify,
    level_span,
    plain,
    state_span,
    width_of,
    wrap,
)

#: The number of screen lines that are not table rows.
MARGIN_LINES: Final = 5
#: The minimum terminal width for showing a panel beside the view instead of in its place.
SPLIT_WIDTH: Final = 164
COMMANDS_SHOWN_MAX: Final = 3
_CONSEQUENCES: Final = {
    "stop": "It stays stopped until an operator starts it.",
    "keep": "The other copies will be stopped.",
    "pause": "It keeps running, but does not fail over until an operator resumes it.",
    "resume": "It fails over again, and leaves drained hosts.",
}


def frame(controller: Controller, width: int, height: int) -> list[Line]:
    """Return exactly `height` lines of exactly `width` cells."""
    model = controller.model
    confirmation = controller.confirmation
    messages = (
        [*_confirmation_prompt(model, confirmation, width)]
        if confirmation
        else [*_messages(controller, width)]
    )
    if messages:
        messages = [plain("─" * width, QUIET), *messages[: max(3, height // 2)]]
    bottom = [*messages, _keys(controller, width)]
    body_height = max(0, height - 3 - len(bottom))
    body = _body(
        controller, width, body_height
    )  # first, because it updates the filter line's counts
    top = [_header(model, width), _tabs(controller, width), _filter(controller, width)]
    return [fit(line, width) for line in (*top, *body, *bottom)][-height:]


def _header(model: ClusterModel, width: int) -> Line:
    hosts = len(model.cluster.addresses)
    status = model.cluster.supvisors
    summary = model.summary
    master = (f"★ {summary['master']}", BOLD) if summary["master"] else ("no master", BAD)
    parts = [
        *([level_span(model.health_level())] if model.health_level() else []),
        state_span(status.state) if status is not None else ("? UNKNOWN", BUSY),
        ("★ ?", QUIET) if model.summary_problem else master,
        (f"{hosts - len(model.down_hosts)}/{hosts} hosts", BAD if model.down_hosts else ""),
    ]
    left = tuple((f"{text}  ", style if model.is_live else QUIET) for text, style in parts)
    alarm = f"{BAD if model.reader.is_disconnected else BUSY} {SELECTED}"
    source = plain(f"  data from {summary['address'] or model.reader.host}", QUIET)
    source = fit(source, min(width_of(source), width // 3))
    right = ((model.freshness, GOOD if model.is_live else alarm), *source)
    named = (("Supvisors  ", BOLD), *(left if model.has_joined else ()))
    return justify(named if width_of(named + right) < width else left, right, width)


def _tabs(controller: Controller, width: int) -> Line:
    summary = controller.model.summary
    tabs = []
    counts = {"l": len(summary["plans"]), "c": len(summary["conflicts"])}
    for key, view in controller.views.items():
        title = f"{view.title} {counts[key]}" if counts.get(key) else view.title
        tabs.append((f"[{title}]", SELECTED) if view is controller.view else (f" {title} ", ""))
    return tuple(tab for tab in tabs if tab[1] or width_of(tuple(tabs)) <= width)


def _filter(controller: Controller, width: int) -> Line:
    view = controller.view
    cursor = "▏" if controller.prefix == "/" else ""
    shown, total = view.counts
    typed = view.filter.text + cursor
    left = (
        (f"/ {typed}", BOLD) if typed else ("/ filter", QUIET),
        ("  · only problems" if view.filter.only_problems else "", BOLD),
        (view.order_text(), BOLD),
    )
    right = (
        (f"{view.position_text()}   ", QUIET),
        (f"{shown:,} of {total:,}", ""),
        (f" · {total - shown:,} hidden" if shown < total else "", BUSY),
    )
    return justify(left, right, width)


def _body(controller: Controller, width: int, height: int) -> list[Line]:
    view = controller.view
    panel = controller.panel
    is_split = panel is not None and width >= SPLIT_WIDTH
    view_width = width // 2 - 1 if is_split else width
    waiting = [(), plain("  Waiting for the agent")]
    rows = _padded(
        view.lines(view_width, height) if controller.model.has_joined else waiting, height
    )
    if panel is None:
        return rows
    if not is_split:
        return _panel(panel, width, height)
    pairs = zip(rows, _panel(panel, width - view_width - 3, height), strict=True)
    return [(*fit(left, view_width), (" │ ", QUIET), *right) for left, right in pairs]


def _panel(panel: Panel, width: int, height: int) -> list[Line]:
    lines = panel.lines(width, max(0, height - 1))
    title = justify(plain(f" {panel.title}"), plain(f"{panel.position_text()} "), width)
    return _padded([tuple((text, SELECTED) for text, _ in title), *lines], height)


def _padded(lines: Sequence[Line], height: int) -> list[Line]:
    return [*lines, *[()] * height][:height]


def _messages(controller: Controller, width: int) -> Iterator[Line]:
    model = controller.model
    commands = controller.commands
    spans = [(controller.hint, BUSY)]
    if model.has_joined and not model.is_live:
        spans.append((f"▲ {model.freshness}: showing the {LAST_KNOWN} state", BUSY))
    spans += [_outcome(model, command) for command in reversed(commands[-COMMANDS_SHOWN_MAX:])]
    if len(commands) > COMMANDS_SHOWN_MAX:
        spans.append((f"and {len(commands) - COMMANDS_SHOWN_MAX} earlier command(s)", QUIET))
    if not model.is_live:
        spans.append((model.reader.hint, ""))
    elif model.summary["address"] and model.summary_problem:
        spans.append(
            (f"▲ master, plans and warnings may be out of date: {model.summary_problem}", BUSY)
        )
    spans.append((model.notice and f"▲ {model.notice}", BUSY))
    for text, style in spans:
        yield from wrap(text, width, style) if text else ()


def _outcome(model: ClusterModel, command: SentCommand) -> Span:
    host_suffix = _host_suffix(command.action, command.host)
    what = f"{command.action} of {command.name}{host_suffix}"
    if not command.outcome.done():
        plans = [
            plan_line(plan) for plan in model.summary["plans"] if plan_involves(command.name, plan)
        ]
        return f"◐ {what} · {'; '.join(plans) or 'in progress'}", BUSY
    if problem := command.outcome.exception():
        return f"✕ {what} · {problem}", BAD
    return f"✓ {command.outcome.result()}", GOOD


def _host_suffix(action: str, host: str) -> str:
    return f" {'to' if action == 'move' else 'on'} {host}" if host else ""


def _confirmation_prompt(
    model: ClusterModel, confirmation: Confirmation, width: int
) -> Iterator[Line]:
    kind, name = confirmation.subject
    consequence = _CONSEQUENCES.get(confirmation.action, "")
    if kind == "application" and name in model.cluster.applications:
        copies = copies_text(model.summary["application_copies"].get(name))
        current_state = f"Running copies: {copies or 'unknown'}."
    elif (status := model.cluster.processes.get(name)) is not None:
        hosts = ", ".join(status.addresses)
        current_state = f"It is running on {hosts}." if hosts else "It is not running."
    else:
        current_state = "It no longer exists."
        consequence = ""
    host_suffix = _host_suffix(confirmation.action, confirmation.host)
    question = f"{confirmation.action.capitalize()} {name}{host_suffix}?"
    yield from wrap(
        question + ("  (↓ ↑ choose a host)" if confirmation.hosts[1:] else ""), width, BOLD
    )
    yield from wrap(f"{current_state} {consequence}", width)


def _keys(controller: Controller, width: int) -> Line:
    if (confirmation := controller.confirmation) is not None:
        buttons = {
            "Cancel": confirmation.is_on_cancel,
            confirmation.action.capitalize(): not confirmation.is_on_cancel,
        }
        return (
            *(
                (f"[ {label} ]", SELECTED) if has_focus else (f"  {label}  ", "")
                for label, has_focus in buttons.items()
            ),
            ("    ", ""),
            *_legend("Tab switch", "Enter select", f"y {confirmation.action}", "Esc cancel"),
        )
    if controller.prefix == "g":
        return plain(" ".join(f"{key}:{view.title}" for key, view in controller.views.items()))
    if controller.prefix == "/":
        return _legend("Enter done", "Esc clear")
    is_open = controller.panel or controller.commands or controller.model.notice
    tail = "Tab out/err" if isinstance(controller.panel, TailPanel) else "l tail"
    keys = _legend("Esc close" if is_open else "g views", tail, "w why")
    if unavailable_reason := controller.model.agent.unavailable_reason:
        keys += plain(unavailable_reason, QUIET)
    else:
        keys += _legend("s start", "x stop", "r restart")
    return justify(keys, _legend("? help", "q quit"), width)


def _legend(*entries: str) -> Line:
    parts = (entry.partition(" ") for entry in entries)
    return tuple(span for key, _, word in parts for span in ((key, BOLD), (f" {word}  ", QUIET)))
