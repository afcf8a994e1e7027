"""The keys, and all that the user has opened or chosen by them.

Invariants: only a key changes what is kept here. An order is bound to the name that was chosen.
"""

from __future__ import annotations

import sys
from concurrent.futures import Future
from dataclasses import dataclass, replace
from typing import Final

from supvisors.cli.top.cluster_model import ClusterModel
from supvisors.cli.top.panels import DetailPanel, KeysPanel, Panel, TailPanel, WhyPanel
from supvisors.cli.top.tables import Subject
from supvisors.cli.top.views import RowFilter, views_of

VERBS: Final = {"s": "start", "x": "stop", "r": "restart", "m": "move", "c": "keep"}
FIND_LENGTH_MAX: Final = 200
_STEPS: Final = {"j": 1, "down": 1, "k": -1, "up": -1, "home": -sys.maxsize, "end": sys.maxsize}
_PAGES: Final = {"pagedown": 1, "pageup": -1}


@dataclass(frozen=True, slots=True)
class Confirmation:
    """A command that waits for confirmation. The focus begins on Cancel.

    Attributes:
        hosts: the choices, fixed when the question opened; '' is the command without a host.
        host: the chosen one.
    """

    verb: str
    subject: Subject
    is_on_cancel: bool = True
    hosts: tuple[str, ...] = ("",)
    host: str = ""


@dataclass(frozen=True, slots=True)
class GivenOrder:
    """An order, and what went wrong with it once it is over."""

    verb: str
    name: str
    outcome: Future[str]
    host: str = ""


class Controller:
    """Takes keys: a character, or a name such as `enter`.

    Attributes:
        prefix: `g` while a view is being chosen, `/` while a filter is being typed, else ''.
        hint: why the last key did nothing.
    """

    def __init__(self, site: ClusterModel) -> None:
        self.site = site
        self.views = views_of(site)
        self.view = self.views["o"]
        self.panel: Panel | None = None
        self.confirmation: Confirmation | None = None
        self.orders: list[GivenOrder] = []
        self.prefix = ""
        self.hint = ""
        self.has_quit = False

    def press(self, key: str, page_rows: int) -> None:
        self.hint = ""
        if self.confirmation is not None:
            self._answer(self.confirmation, key)
        elif self.prefix == "/":
            self._edit(key)
        elif self.prefix == "g":
            self.prefix = ""
            if key in self.views:
                self._open(None)
                self.view = self.views[key]
        elif step := _STEPS.get(key) or _PAGES.get(key, 0) * page_rows:
            (self.panel or self.view).move(step)
        else:
            self._command(key)

    def paste(self, text: str) -> None:
        """Add a text to the filter that is being typed. A pasted text is never taken for keys."""
        if self.prefix == "/":
            self._find(self.view.filter.text + text)

    def _command(self, key: str) -> None:
        match key:
            case "q":
                self.has_quit = True
            case "g":
                self.prefix = key
            case "/":
                self._open(None)
                self.prefix = key
            case "e":
                self._open(None)
                before = self.view.filter
                self.view.set_filter(replace(before, only_wrong=not before.only_wrong))
            case "?":
                self._open(KeysPanel())
            case "escape":
                self._close()
            case "tab" if isinstance(self.panel, TailPanel):
                self._open(self.panel.other_channel())
            case "enter" | "l" | "w" | "s" | "x" | "r" | "m" | "c":
                self._apply(key, (self.panel or self.view).subject)

    def _apply(self, key: str, subject: Subject | None) -> None:
        agent = self.site.agent
        if key in VERBS and agent.refusal:
            self.hint = f"Cannot {VERBS[key]}: {agent.refusal}"
        elif subject is None:
            self.hint = "Select a row first, with j or k"
        elif key == "enter":
            self._open(DetailPanel(self.site, subject))
        elif key not in VERBS and subject[0] == "process":
            self._open((TailPanel if key == "l" else WhyPanel)(agent, subject[1]))
        elif subject[0] == "process":  # a start too: "shop" typed without / must start nothing
            self._ask_about_process(VERBS[key], subject)
        elif key not in "sxr":
            self.hint = "Select a process to use this key"
        elif subject[0] == "application":
            self.confirmation = Confirmation(VERBS[key], subject)
        else:
            self.hint = "Select a process or an application to use this key"

    def _ask_about_process(self, verb: str, subject: Subject) -> None:
        name = subject[1]
        status = self.site.cluster.processes.get(name)
        running = tuple(status.addresses) if status is not None else ()
        idle = tuple(host for host in self.site.cluster.addresses if host not in running)
        if verb == "keep" and name not in self.site.board["conflicts"]:
            running = ()
        choices = {"start": ("", *idle), "move": idle if running else (), "keep": running}
        if hosts := choices.get(verb, ("", *running)):
            self.confirmation = Confirmation(verb, subject, hosts=hosts, host=hosts[0])
        elif verb == "keep":
            self.hint = f"{name} is not in conflict"
        else:
            self.hint = f"Cannot move {name}: it runs on {'every' if running else 'no'} host"

    def _answer(self, asked: Confirmation, key: str) -> None:
        if key in ("tab", "shift+tab", "left", "right"):
            self.confirmation = replace(asked, is_on_cancel=not asked.is_on_cancel)
        elif key in ("j", "down", "k", "up"):
            index = (asked.hosts.index(asked.host) + _STEPS[key]) % len(asked.hosts)
            self.confirmation = replace(asked, host=asked.hosts[index])
        elif key in ("y", "n", "q", "enter", "escape"):
            self.confirmation = None
            if key == "y" or (key == "enter" and not asked.is_on_cancel):
                self._order(asked.verb, asked.subject[1], asked.host)

    def _order(self, verb: str, name: str, host: str) -> None:
        pending = [(o.verb, o.name, o.host) for o in self.orders if not o.outcome.done()]
        if (verb, name, host) in pending:
            self.hint = f"The {verb} of {name} is already in progress"
        else:
            self.orders.append(
                GivenOrder(verb, name, self.site.agent.order(verb, name, host), host)
            )

    def _edit(self, key: str) -> None:
        if key in ("enter", "down"):
            self.prefix = ""
            self.view.move(0)
        elif key == "escape":
            self.prefix = ""
            self._find("")
        elif key in ("backspace", "ctrl+u"):
            self._find(self.view.filter.text[:-1] if key == "backspace" else "")
        elif len(key) == 1:
            self.paste(key)

    def _find(self, text: str) -> None:
        self.view.set_filter(replace(self.view.filter, text=text[:FIND_LENGTH_MAX]))

    def _open(self, panel: Panel | None) -> None:
        if self.panel is not None:
            self.panel.close()
        self.panel = panel

    def _close(self) -> None:
        """Close one thing: the panel, the last outcome, the notice, the selection, the filter."""
        if self.panel is not None:
            self._open(None)
        elif over := [order for order in self.orders if order.outcome.done()]:
            self.orders.remove(over[-1])
        elif self.site.notice:
            self.site.dismiss_notice()
        else:
            self.view.set_filter(self.view.filter if self.view.subject else RowFilter())
