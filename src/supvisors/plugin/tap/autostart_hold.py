"""Operators' intents from `intents.json`: the processes not to start, and extra arguments.

Must not touch: writing there; any further meaning of an intent.
Invariants: a file that is absent, damaged, of another version or by another user than the agent's
holds nothing back, and supervisord's log says so.
Tests: tests/plugin/test_autostart_hold.py, tests/live/test_hold_back.py.
"""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Iterable, Mapping
from typing import Any

from supvisors.plugin.causes import BY_COMMAND
from supvisors.plugin.guard import Guard
from supvisors.shared.files import read_whole

FILE_NAME = "intents.json"
#: Version of the file that the agent writes.
VERSION = 1
#: A longer file is damaged: it has a line for each process that an operator wished for.
FILE_BYTES_MAX = 16 * 1024 * 1024
#: Wishes that Supervisor's autostart would act against.
HELD_BACK = ("stopped", "disabled")


class AutostartHold:
    """The processes that `autostart` has to leave alone.

    Args:
        guard: logs the faults of the file.
    """

    def __init__(self, guard: Guard) -> None:
        self._guard = guard
        self._held_back: dict[str, str] = {}
        self._arguments: dict[str, str] = {}
        self._disabled: frozenset[str] | None = None

    def read(self, options: Mapping[str, str], agent: int) -> None:
        """Take what the agent has written.

        Args:
            options: those of `[supvisors]`, as they were collected.
            agent: the user that it runs as.
        """
        self._held_back, self._arguments = {}, {}
        directory = options.get("state_dir", "").strip()
        if not os.path.isabs(directory):  # the agent keeps nothing then
            return
        path = os.path.join(directory, FILE_NAME)
        try:
            intents = of_processes(read_whole(path, FILE_BYTES_MAX, {os.geteuid(), agent}))
            held_back = {name: i for name, i in intents.items() if _holds_back(i)}
            self._held_back = {name.partition(" at ")[0]: _why(i) for name, i in held_back.items()}
            self._arguments = {name: _argument(i) for name, i in intents.items()}
        except FileNotFoundError:
            return
        except (OSError, ValueError, RecursionError) as error:
            self._guard.say(
                "error",
                f"cannot read {path} ({error}), so autostart may start programs that an operator "
                "had stopped. Hint: stop those programs again, which makes the agent rewrite the "
                "file",
            )

    def why_held_back(self, namespec: str, was_removed: bool = False) -> str:
        """Return why `autostart` must not start a process, '' when it may.

        Args:
            was_removed: it was stopped here only to remove its group, which comes again, as
                `supervisorctl update` does. That stop was nobody's intent, even if the agent has
                not lifted it yet.
        """
        why = self._held_back.get(namespec, "")
        return "" if was_removed and why == _STOPPED_BY_COMMAND else why

    def disable(self, namespecs: Iterable[str]) -> None:
        """Take the agent's list of disabled processes, which replaces that of the file.

        The list outlives the agent, and a reload.
        """
        self._disabled = frozenset(namespecs)

    def is_disabled(self, namespec: str) -> bool:
        """Tell whether nobody may start a process."""
        if self._disabled is not None:
            return namespec in self._disabled
        return self._held_back.get(namespec, "").startswith(_WANTED_DISABLED)

    def argument(self, namespec: str) -> str:
        """Return the extra arguments with which `autostart` has to start a process."""
        return self._arguments.get(namespec, "")


def is_stopped(why: str) -> bool:
    """Tell whether a process is held back since it is wanted stopped, not only disabled."""
    return why.startswith(_WANTED_STOPPED)


def of_processes(data: bytes) -> dict[str, dict[str, Any]]:
    """Return namespec -> register of the processes that a file of intents tells of.

    `NAMESPEC at ADDRESS` is the copy of a program of which every address has one. A director of
    members keeps their copies too, which are left out here.

    Raises:
        ValueError: it is not what the agent writes.
    """
    content = json.loads(data)
    if not isinstance(content, dict) or content.get("v") != VERSION:
        raise ValueError(f"unsupported file version, expected {VERSION}")
    intents = content.get("intents")
    if not isinstance(intents, list) or not all(isinstance(i, dict) for i in intents):
        raise ValueError(
            "the file contains no valid list of the programs that operators have stopped or "
            "disabled"
        )
    named = {str(i.get("name")): i for i in intents if i.get("kind") == "process"}
    here = content.get("address")
    return {n: i for n, i in named.items() if not here or n.partition(" at ")[2] in ("", here)}


def _holds_back(intent: dict[str, Any]) -> bool:
    return intent.get("wanted") in HELD_BACK


def _argument(intent: dict[str, Any]) -> str:
    """Return extra arguments; '' for those that no shell could split."""
    argument = str(intent.get("argument") or "")
    try:
        shlex.split(argument)
    except ValueError:
        return ""
    return argument


def _why(intent: dict[str, Any]) -> str:
    return f"wanted {intent.get('wanted')}: {intent.get('why') or intent.get('by')}"


_WANTED_STOPPED = "wanted stopped: "
_WANTED_DISABLED = "wanted disabled: "
_STOPPED_BY_COMMAND = _why({"wanted": "stopped", "why": BY_COMMAND})
