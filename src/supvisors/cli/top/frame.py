"""One whole screen as lines: header, tabs, filter, view and panel, messages, keys.

Invariants: every line passes `fit`. Messages take room at the bottom, so they move no row.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from supvisors.cli.commands.plans import plan_line
from supvisors.cli.remote.names import plan_concerns
from supvisors.cli.show.console import BAD, BUSY, GOOD, QUIET
from supvisors.cli.top.cluster_model import ClusterModel
from supvisors.cli.top.controller import Confirmation, Controller, GivenOrder
from supvisors.cli.top.panels import Panel, TailPanel
from supvisors.cli.top.text import (
    BOLD,
    CHOSEN,
    LAST_KNOWN,
    Line,
    Span,
    ends,
    fit,
    plain,
    state_span,
    width_of,
    wrap,
)

#: The lines of a table's screen that are no rows.
MARGIN_LINES: Final = 5
#: From this width on a panel stands beside its view.
SPLIT_WIDTH: Final = 164
ORDERS_SHOWN_MAX: Final = 3
_DONE: Final = {
    "start": "started",
    "stop": "stopped",
    "restart": "restarted",
    "move": "moved",
    "keep": "kept",
}


def frame(controller: Controller, width: int, height: int) -> list[Line]:
    """Return exactly `height` lines of exactly `width` cells."""
    site = controller.site
    asked = controller.confirmation
    messages = [*_question(site, asked, width)] if asked else [*_messages(controller, width)]
    if messages:
        messages = [plain("─" * width, QUIET), *messages[: max(3, height // 2)]]
    bottom = [*messages, _keys(controller, width)]
    room = max(0, height - 3 - len(bottom))
    body = _body(controller, width, room)  # it counts what the filter line shows
    top = [_header(site, width), _tabs(controller, width), _filter(controller, width)]
    return [fit(line, width) for line in (*top, *body, *bottom)][-height:]


def _header(site: ClusterModel, width: int) -> Line:
    hosts = len(site.cluster.addresses)
    status = site.cluster.supvisors
    board = site.board
    master = (f"★ {board['master']}", BOLD) if board["master"] else ("no master", BAD)
    parts = [
        state_span(status.state) if status is not None else ("? UNKNOWN", BUSY),
        ("★ ?", QUIET) if site.summary_problem else master,
        (f"{hosts - len(site.silent)}/{hosts} hosts", BAD if site.silent else ""),
    ]
    left = tuple((f"{text}  ", style if site.is_live else QUIET) for text, style in parts)
    alarm = f"{BAD if site.reader.is_cut else BUSY} {CHOSEN}"
    eyes = plain(f"  data from {board['address'] or site.reader.host}", QUIET)
    eyes = fit(eyes, min(width_of(eyes), width // 3))
    right = ((site.freshness, GOOD if site.is_live else alarm), *eyes)
    named = (("Supvisors  ", BOLD), *(left if site.has_joined else ()))
    return ends(named if width_of(named + right) < width else left, right, width)


def _tabs(controller: Controller, width: int) -> Line:
    board = controller.site.board
    tabs = []
    counts = {"l": len(board["plans"]), "c": len(board["conflicts"])}
    for key, view in controller.views.items():
        title = f"{view.title} {counts[key]}" if counts.get(key) else view.title
        tabs.append((f"[{title}]", CHOSEN) if view is controller.view else (f" {title} ", ""))
    return tuple(tab for tab in tabs if tab[1] or width_of(tuple(tabs)) <= width)


def _filter(controller: Controller, width: int) -> Line:
    view = controller.view
    cursor = "▏" if controller.prefix == "/" else ""
    shown, total = view.counts
    typed = view.filter.text + cursor
    left = (
        (f"/ {typed}", BOLD) if typed else ("/ filter", QUIET),
        ("  · only problems" if view.filter.only_wrong else "", BOLD),
    )
    right = (
        (f"{view.position_text()}   ", QUIET),
        (f"{shown:,} of {total:,}", ""),
        (f" · {total - shown:,} hidden" if shown < total else "", BUSY),
    )
    return ends(left, right, width)


def _body(controller: Controller, width: int, height: int) -> list[Line]:
    view = controller.view
    panel = controller.panel
    is_split = panel is not None and width >= SPLIT_WIDTH
    view_width = width // 2 - 1 if is_split else width
    waiting = [(), plain("  Waiting for the agent")]
    rows = _padded(
        view.lines(view_width, height) if controller.site.has_joined else waiting, height
    )
    if panel is None:
        return rows
    if not is_split:
        return _panel(panel, width, height)
    pairs = zip(rows, _panel(panel, width - view_width - 3, height), strict=True)
    return [(*fit(left, view_width), (" │ ", QUIET), *right) for left, right in pairs]


def _panel(panel: Panel, width: int, height: int) -> list[Line]:
    lines = panel.lines(width, max(0, height - 1))
    title = ends(plain(f" {panel.title}"), plain(f"{panel.position_text()} "), width)
    return _padded([tuple((text, CHOSEN) for text, _ in title), *lines], height)


def _padded(lines: Sequence[Line], height: int) -> list[Line]:
    return [*lines, *[()] * height][:height]


def _messages(controller: Controller, width: int) -> Iterator[Line]:
    site = controller.site
    orders = controller.orders
    spans = [(controller.hint, BUSY)]
    if site.has_joined and not site.is_live:
        spans.append((f"▲ {site.freshness}: showing the {LAST_KNOWN} state", BUSY))
    spans += [_outcome(site, order) for order in reversed(orders[-ORDERS_SHOWN_MAX:])]
    if len(orders) > ORDERS_SHOWN_MAX:
        spans.append((f"and {len(orders) - ORDERS_SHOWN_MAX} earlier command(s)", QUIET))
    if not site.is_live:
        spans.append((site.reader.hint, ""))
    elif site.board["address"] and site.summary_problem:
        spans.append(
            (f"▲ master, plans and warnings may be out of date: {site.summary_problem}", BUSY)
        )
    spans.append((site.notice and f"▲ {site.notice}", BUSY))
    for text, style in spans:
        yield from wrap(text, width, style) if text else ()


def _outcome(site: ClusterModel, order: GivenOrder) -> Span:
    where = _where(order.verb, order.host)
    what = f"{order.verb} of {order.name}{where}"
    if not order.outcome.done():
        plans = [plan_line(plan) for plan in site.board["plans"] if plan_concerns(order.name, plan)]
        return f"◐ {what} · {'; '.join(plans) or 'in progress'}", BUSY
    if problem := order.outcome.result():
        return f"✕ {what} · {problem}", BAD
    return f"✓ {order.name} was {_DONE[order.verb]}{where}", GOOD


def _where(verb: str, host: str) -> str:
    return f" {'to' if verb == 'move' else 'on'} {host}" if host else ""


def _question(site: ClusterModel, asked: Confirmation, width: int) -> Iterator[Line]:
    kind, name = asked.subject
    then = "It stays stopped until an operator starts it." if asked.verb == "stop" else ""
    if asked.verb == "keep":
        then = "The other copies will be stopped."
    if kind == "application" and name in site.cluster.applications:
        now = f"Running processes: {site.index.running_in_group[name]:,}."
    elif (status := site.cluster.processes.get(name)) is not None:
        hosts = ", ".join(status.addresses)
        now = f"It is running on {hosts}." if hosts else "It is not running."
    else:
        now = "It no longer exists."
        then = ""
    question = f"{asked.verb.capitalize()} {name}{_where(asked.verb, asked.host)}?"
    yield from wrap(question + ("  (↓ ↑ choose a host)" if asked.hosts[1:] else ""), width, BOLD)
    yield from wrap(f"{now} {then}", width)


def _keys(controller: Controller, width: int) -> Line:
    if (asked := controller.confirmation) is not None:
        buttons = {"Cancel": asked.is_on_cancel, asked.verb.capitalize(): not asked.is_on_cancel}
        return (
            *((f"[ {b} ]", CHOSEN) if has else (f"  {b}  ", "") for b, has in buttons.items()),
            ("    ", ""),
            *_legend("Tab switch", "Enter select", f"y {asked.verb}", "Esc cancel"),
        )
    if controller.prefix == "g":
        return plain(" ".join(f"{key}:{view.title}" for key, view in controller.views.items()))
    if controller.prefix == "/":
        return _legend("Enter done", "Esc clear")
    is_open = controller.panel or controller.orders or controller.site.notice
    tail = "Tab out/err" if isinstance(controller.panel, TailPanel) else "l tail"
    keys = _legend("Esc close" if is_open else "g views", tail, "w why")
    if refusal := controller.site.agent.refusal:
        keys += plain(refusal, QUIET)
    else:
        keys += _legend("s start", "x stop", "r restart")
    return ends(keys, _legend("? help", "q quit"), width)


def _legend(*entries: str) -> Line:
    parts = (entry.partition(" ") for entry in entries)
    return tuple(span for key, _, word in parts for span in ((key, BOLD), (f" {word}  ", QUIET)))
