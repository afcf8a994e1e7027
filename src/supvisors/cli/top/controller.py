"""Handles key presses, and holds the state of the user interface.

Only user input changes this state. A command applies to the name that was selected when the user
chose the command, even if the rows have moved since.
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
from supvisors.domain.notice import APPLICATION_PAUSED

ACTIONS: Final = {"s": "start", "x": "stop", "r": "restart", "m": "move", "c": "keep", "p": "pause"}
FILTER_LENGTH_MAX: Final = 200
_STEPS: Final = {"j": 1, "down": 1, "k": -1, "up": -1, "home": -sys.maxsize, "end": sys.maxsize}
_PAGES: Final = {"pagedown": 1, "pageup": -1}


@dataclass(frozen=True, slots=True)
class Confirmation:
    """A command that waits for confirmation. The focus starts on Cancel.

    Attributes:
        hosts: the choices, fixed when the prompt opened; '' means no particular host.
        host: the selected choice.
    """

    action: str
    subject: Subject
    is_on_cancel: bool = True
    hosts: tuple[str, ...] = ("",)
    host: str = ""


@dataclass(frozen=True, slots=True)
class SentCommand:
    """A command that was sent. `outcome` resolves to a message, or raises `CommandError`."""

    action: str
    name: str
    outcome: Future[str]
    host: str = ""


class Controller:
    """Handles keys, each given as a character or as a name such as `enter`.

    Attributes:
        prefix: `g` while a view is being chosen, `/` while a filter is being typed, otherwise ''.
        hint: the reason why the last key had no effect, or ''.
    """

    def __init__(self, model: ClusterModel) -> None:
        self.model = model
        self.views = views_of(model)
        self.view = self.views["o"]
        self.panel: Panel | None = None
        self.confirmation: Confirmation | None = None
        self.commands: list[SentCommand] = []
        self.prefix = ""
        self.hint = ""
        self.has_quit = False

    def press(self, key: str, page_rows: int) -> None:
        self.hint = ""
        if self.confirmation is not None:
            self._handle_confirmation_key(self.confirmation, key)
        elif self.prefix == "/":
            self._edit_filter(key)
        elif self.prefix == "g":
            self.prefix = ""
            if key in self.views:
                self._open(None)
                self.view = self.views[key]
        elif step := _STEPS.get(key) or _PAGES.get(key, 0) * page_rows:
            (self.panel or self.view).move(step)
        else:
            self._handle_command_key(key)

    def paste(self, text: str) -> None:
        """Append text to the filter being typed. Pasted text is never interpreted as commands."""
        if self.prefix == "/":
            self._set_filter_text(self.view.filter.text + text)

    def _handle_command_key(self, key: str) -> None:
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
                self.view.set_filter(replace(before, only_problems=not before.only_problems))
            case "o" | "O":
                self._sort(reverses=key == "O")
            case "?":
                self._open(KeysPanel())
            case "escape":
                self._close()
            case "tab" if isinstance(self.panel, TailPanel):
                self._open(self.panel.other_channel())
            case "enter" | "l" | "w" | "s" | "x" | "r" | "m" | "c" | "p":
                self._apply(key, (self.panel or self.view).subject)

    def _sort(self, *, reverses: bool) -> None:
        if not self.view.sort(reverses=reverses):
            self.hint = "Only Hosts, Applications and Processes can be sorted"

    def _apply(self, key: str, subject: Subject | None) -> None:
        agent = self.model.agent
        if key in ACTIONS and agent.unavailable_reason:
            self.hint = f"Cannot {ACTIONS[key]}: {agent.unavailable_reason}"
        elif subject is None:
            self.hint = "Select a row first, with j or k"
        elif key == "enter":
            self._open(DetailPanel(self.model, subject))
        elif key == "p":
            self._confirm_pause(subject)
        elif key not in ACTIONS and subject[0] == "process":
            self._open((TailPanel if key == "l" else WhyPanel)(agent, subject[1]))
        # even a start needs confirmation, in case "shop" is typed without /
        elif subject[0] == "process":
            self._confirm_process_action(ACTIONS[key], subject)
        elif key not in "sxr":
            self.hint = "Select a process to use this key"
        elif subject[0] == "application":
            self.confirmation = Confirmation(ACTIONS[key], subject)
        else:
            self.hint = "Select a process or an application to use this key"

    def _confirm_pause(self, subject: Subject) -> None:
        """Ask whether to pause an application, or to resume it if it is paused."""
        if subject[0] != "application":
            self.hint = "Select an application to use this key"
            return

        warnings = {(e["code"], e["subject"]) for e in self.model.summary["warning_details"]}
        is_paused = (APPLICATION_PAUSED, f"application:{subject[1]}") in warnings
        self.confirmation = Confirmation("resume" if is_paused else "pause", subject)

    def _confirm_process_action(self, action: str, subject: Subject) -> None:
        name = subject[1]
        status = self.model.cluster.processes.get(name)
        running = tuple(status.addresses) if status is not None else ()
        idle = tuple(host for host in self.model.cluster.addresses if host not in running)
        if action == "keep" and name not in self.model.summary["conflicts"]:
            running = ()
        choices = {"start": ("", *idle), "move": idle if running else (), "keep": running}
        if hosts := choices.get(action, ("", *running)):
            self.confirmation = Confirmation(action, subject, hosts=hosts, host=hosts[0])
        elif action == "keep":
            self.hint = f"{name} is not in conflict"
        else:
            self.hint = f"Cannot move {name}: it runs on {'every' if running else 'no'} host"

    def _handle_confirmation_key(self, confirmation: Confirmation, key: str) -> None:
        if key in ("tab", "shift+tab", "left", "right"):
            self.confirmation = replace(confirmation, is_on_cancel=not confirmation.is_on_cancel)
        elif key in ("j", "down", "k", "up"):
            index = (confirmation.hosts.index(confirmation.host) + _STEPS[key]) % len(
                confirmation.hosts
            )
            self.confirmation = replace(confirmation, host=confirmation.hosts[index])
        elif key in ("y", "n", "q", "enter", "escape"):
            self.confirmation = None
            if key == "y" or (key == "enter" and not confirmation.is_on_cancel):
                self._send_command(confirmation.action, confirmation.subject[1], confirmation.host)

    def _send_command(self, action: str, name: str, host: str) -> None:
        pending = [
            (sent.action, sent.name, sent.host) for sent in self.commands if not sent.outcome.done()
        ]
        if (action, name, host) in pending:
            self.hint = f"The {action} of {name} is already in progress"
        else:
            self.commands.append(
                SentCommand(action, name, self.model.agent.send_command(action, name, host), host)
            )

    def _edit_filter(self, key: str) -> None:
        if key in ("enter", "down"):
            self.prefix = ""
            self.view.move(0)
        elif key == "escape":
            self.prefix = ""
            self._set_filter_text("")
        elif key in ("backspace", "ctrl+u"):
            self._set_filter_text(self.view.filter.text[:-1] if key == "backspace" else "")
        elif len(key) == 1:
            self.paste(key)

    def _set_filter_text(self, text: str) -> None:
        self.view.set_filter(replace(self.view.filter, text=text[:FILTER_LENGTH_MAX]))

    def _open(self, panel: Panel | None) -> None:
        if self.panel is not None:
            self.panel.close()
        self.panel = panel

    def _close(self) -> None:
        """Close the first open item: panel, last command result, notice, selection or filter."""
        if self.panel is not None:
            self._open(None)
        elif finished := [command for command in self.commands if command.outcome.done()]:
            self.commands.remove(finished[-1])
        elif self.model.notice:
            self.model.dismiss_notice()
        else:
            self.view.set_filter(self.view.filter if self.view.subject else RowFilter())
