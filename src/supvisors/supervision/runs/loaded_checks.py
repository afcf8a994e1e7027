"""Applies the health checks of a loaded section to a program's instruction.

The plugin must know at the spawn whether a process is checked, and whether it needs a notify
socket. It cannot wait for the agent, which alone validates and runs the checks.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from supvisors.domain.runs import Instruction
from supvisors.domain.sections import LoadedChecks, check_arguments

#: `Instruction.readiness` for a loaded check. Its text is not shown, because secrets can be hidden
#: only in a valid one.
UNNAMED_CHECK: Final = "check"


def with_loaded_checks(instruction: Instruction, checks: LoadedChecks) -> Instruction:
    """Return an instruction in which a section's checks replace those of the cluster's rules."""
    if instruction.is_init_job:
        return instruction  # it is meant to exit, so it has no checks

    values = checks.values
    has_other_checks = instruction.has_checks and not checks.is_complete
    instruction = replace(instruction, has_checks=bool(values) or has_other_checks)

    if checks.decides("readiness"):
        instruction = replace(
            instruction,
            readiness=UNNAMED_CHECK if "readiness" in values else "",
            awaits_notify="notify" in _attributes(values.get("readiness", "")),
        )

    if checks.decides("liveness"):
        interval = _attributes(values.get("liveness", "")).get("watchdog", "")
        is_number = interval.isdecimal() and len(interval) < len(str(2**32))
        instruction = replace(instruction, watchdog_s=int(interval) if is_number else 0)
    return instruction


def checked_target(instruction: Instruction, checks: LoadedChecks) -> str:
    """Return the unexpanded target of a program's `tcp` or `http` check, or ''.

    The readiness check comes first. The plugin knows a liveness check only from a loaded section.
    """
    values = checks.values
    if instruction.readiness == UNNAMED_CHECK:
        readiness = _attributes(values.get("readiness", ""))
    else:
        kind, _, target = instruction.readiness.partition(" ")
        readiness = {kind: target}

    found = (readiness, _attributes(values.get("liveness", "")))
    return next((each[kind] for each in found for kind in ("tcp", "http") if kind in each), "")


def awaited_text(instruction: Instruction, checks: LoadedChecks) -> str:
    """Return the text of a program's `log` check, or ''."""
    if instruction.readiness == UNNAMED_CHECK:
        value, _ = checks.section.options["readiness"]  # `values` would join repeated spaces
        return _attributes(value).get("log", "")

    kind, _, target = instruction.readiness.partition(" ")
    return target if kind == "log" else ""


def _attributes(value: str) -> dict[str, str]:
    try:
        words = check_arguments(value)
    except ValueError:
        return {}  # the agent reports the error
    return {name: text for name, _, text in (word.partition("=") for word in words)}
