"""Reads the output of `supvisors debug dump`, which is also the input of a golden case."""

from __future__ import annotations

from typing import Any

import msgspec

from supvisors.agent.dump import Dump


class DumpError(ValueError):
    """The text is not a valid TOML dump of the reconciler's input."""


def read_dump(text: str) -> Dump:
    """Parse a TOML snapshot of the reconciler's input, as written by `write_dump`.

    Raises:
        DumpError: the text is not TOML, or a value is missing or has the wrong type.
    """
    try:
        document = msgspec.toml.decode(text)
        for application in document.get("applications", ()):
            _restore_never(application.get("rule", {}))
            for slot in application.setdefault("slots", []):
                _restore_names(slot)
                _restore_never(slot.get("rule", {}))
        return msgspec.convert(document, Dump)
    except (msgspec.DecodeError, AttributeError, TypeError) as error:
        raise DumpError(
            f"the dump is invalid: {error}. Hint: read it with the version that wrote it"
        ) from error


def _restore_never(rule: dict[str, Any]) -> None:
    if rule.get("move_after") == "never":
        rule["move_after"] = None


def _restore_names(slot: dict[str, Any]) -> None:
    namespec = slot.get("namespec")
    replica = slot.setdefault("replica", "")
    slot.setdefault("desired", {}).update(name=namespec, address=replica)
    for report in slot.get("reports", {}).values():
        report["namespec"] = namespec
    if "assignment" in slot:
        slot["assignment"].update(namespec=namespec, replica=replica)
