"""Writes the input of `reconcile()` as TOML, for bug reports and golden tests.

The keys are the field names of the classes in `core/reconciler/model.py`. A dump omits default
values, and the names that a slot's records would repeat. It also omits extra arguments and spawn
errors, and shortens URLs, because these may contain passwords and decide nothing.
"""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

from supvisors.core.protocol.records import without_defaults
from supvisors.core.reconciler.model import Application, Cluster, Slot
from supvisors.domain.runs import hide_url_secrets

#: These get one line for each of their entries.
_EXPANDED: Final = frozenset({"hosts", "desired", "reports", "assignment"})
_SENSITIVE: Final = frozenset({"arguments", "error", "headers"})


@dataclasses.dataclass(frozen=True, slots=True)
class Dump:
    """A snapshot of the input of `reconcile()`, for bug reports and tests."""

    cluster: Cluster
    applications: tuple[Application, ...] = ()


def write_dump(dump: Dump) -> str:
    """Serialise a snapshot of the reconciler's input as TOML."""
    lines = ["[cluster]", *_lines(_fields(dump.cluster))]
    for application in dump.applications:
        header = without_defaults(application, _SENSITIVE | {"slots"})
        lines += ["", "[[applications]]", *_lines(header)]
        for slot in application.slots:
            lines += ["", "[[applications.slots]]", *_lines(_plain_slot(slot))]
    return "\n".join(lines) + "\n"


def _plain_slot(slot: Slot) -> dict[str, Any]:
    plain = _fields(slot, omit=() if slot.replica else {"replica"})
    plain["desired"] = _fields(slot.desired, omit={"name", "address"})
    for report in plain.get("reports", {}).values():
        del report["namespec"]
    if slot.assignment is not None:
        plain["assignment"] = _fields(slot.assignment, omit={"namespec", "replica"})
    return plain


def _fields(record: Any, omit: Collection[str] = ()) -> dict[str, Any]:
    plain = without_defaults(record, _SENSITIVE)
    return {name: value for name, value in plain.items() if name not in omit}


def _lines(table: Mapping[str, Any]) -> Iterator[str]:
    for key, value in table.items():
        if key in _EXPANDED and value:
            yield from (f"{key}.{_entry(name, each)}" for name, each in value.items())
        else:
            yield _entry(key, value)


def _entry(key: str, value: Any) -> str:
    # TOML has no null. Any other None is a default value, and has been omitted.
    if key == "move_after" and value is None:
        value = "never"
    return f"{key if re.fullmatch('[A-Za-z0-9_-]+', key) else _toml(key)} = {_toml(value)}"


def _toml(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(_entry(key, each) for key, each in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(_toml, value)) + "]"
    if isinstance(value, str):
        value = hide_url_secrets(value)
    # JSON's scalars are valid TOML, but JSON leaves DEL and other invisible characters unescaped.
    text = json.dumps(value, ensure_ascii=False)
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() else f"\\U{ord(char):08x}" for char in text)
