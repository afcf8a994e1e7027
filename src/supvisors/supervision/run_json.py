"""Converts the values of `domain.runs` to and from JSON, with the standard library only."""

from __future__ import annotations

from dataclasses import fields
from typing import Any, Final, TypeVar

from supvisors.domain.patterns import compile_pattern
from supvisors.domain.runs import (
    CONCLUDED_PHASES,
    CauseCode,
    ExecutionId,
    GroupRule,
    HealthState,
    Instruction,
    Instructions,
    Origin,
    Phase,
    ProcessCause,
    ProgramReport,
    Run,
    RunCommand,
)

T = TypeVar("T", Run, RunCommand, ExecutionId, GroupRule, Instruction, Instructions)

#: Leaves room for higher numbers within the 63 bits that agents accept.
_NUMBER_MAX: Final = 2**63 - 2**32
_TYPES: Final = {"str": str, "int": int, "bool": bool, "tuple[int, ...]": tuple}
_RUN_FIELDS: Final = tuple(field.name for field in fields(Run))


def report_to_json(report: ProgramReport) -> dict[str, Any]:
    """Convert the report on a program's last run to a JSON object, faster than `asdict`."""
    run = report.run
    content = {
        "namespec": report.namespec,
        "highest_run_id": report.highest_run_id,
        "run": run and {name: getattr(run, name) for name in _RUN_FIELDS},
        "update": report.update,
    }
    if report.defect or report.prepared:
        content |= {"defect": report.defect, "prepared": report.prepared}
    if report.defect_detail or report.doubts:
        content |= {"defect_detail": report.defect_detail, "doubts": report.doubts}
    if report.is_paused:
        content["is_paused"] = True
    return content


def run_from_json(content: Any) -> Run:
    """Parse a JSON object into a `Run`, the record of one execution of a program.

    Raises:
        ValueError: the object is invalid, or has a phase that only the master may set.
    """
    content = _object(content)
    origin = Origin(content.get("origin", ""))
    phase = Phase(content.get("phase", ""))
    if phase in CONCLUDED_PHASES or not content.get("incarnation"):
        raise ValueError("a run has an invalid phase or no incarnation")
    health = HealthState(content.get("health", 0))
    return _build(Run, content, origin=origin, phase=phase, health=health)


def cause_from_json(content: Any) -> ProcessCause:
    """Parse the cause of a start or stop; raise ValueError if it is invalid."""
    if not isinstance(content, list | tuple) or [*map(type, content[1:])] != [str, str, str]:
        raise ValueError("a cause must be an array of four strings")
    return ProcessCause(CauseCode(content[0]), *content[1:])


def command_from_json(content: Any) -> RunCommand:
    """Parse the run ID that accompanies a start or stop command; raise ValueError if invalid."""
    return _build(RunCommand, _object(content))


def execution_from_json(content: Any) -> ExecutionId:
    """Parse the ID of the process that a health action refers to; raise ValueError if invalid."""
    return _build(ExecutionId, _object(content))


def instructions_from_json(content: Any) -> Instructions:
    """Parse the desired state that an agent sends its plugin; raise ValueError if invalid."""
    programs = _objects(Instruction, _object(content), "programs")
    rules = _objects(GroupRule, content, "group_rules")
    groups = _strings(content, "unchecked_groups")
    patterns = _strings(content, "unchecked_patterns")
    for pattern in (*patterns, *(each.text for each in rules if each.is_pattern)):
        compile_pattern(pattern)
    unchecked = {"unchecked_groups": groups, "unchecked_patterns": patterns}
    return _build(Instructions, content, programs=programs, group_rules=rules, **unchecked)


def _objects(kind: type[T], content: dict[str, Any], key: str) -> tuple[T, ...]:
    values = content.get(key, [])
    if not isinstance(values, list):
        raise ValueError(f"'{key}' is not a list")
    return tuple(_build(kind, _object(each)) for each in values)


def _strings(content: dict[str, Any], key: str) -> tuple[str, ...]:
    values = content.get(key, [])
    if not isinstance(values, list) or not all(isinstance(each, str) for each in values):
        raise ValueError(f"'{key}' is not a list of strings")
    return tuple(values)


def _object(content: Any) -> dict[str, Any]:
    if not isinstance(content, dict):
        raise ValueError(f"expected a JSON object, found {type(content).__name__}")
    return content


def _build(kind: type[T], content: dict[str, Any], **values: Any) -> T:
    """Create the dataclass `kind` from `values`, taking its other fields from the JSON `content`.

    Unknown keys are ignored. A missing or invalid field raises ValueError.
    """
    for field in fields(kind):
        if field.name in values or field.name not in content:
            continue
        value = content[field.name]
        if isinstance(value, list) and all(type(each) is int for each in value):
            value = tuple(value)
        is_in_range = not isinstance(value, int) or 0 <= value <= _NUMBER_MAX
        if type(value) is not _TYPES[str(field.type)] or not is_in_range:
            raise ValueError(f"'{field.name}' has an invalid value")
        values[field.name] = value
    try:
        return kind(**values)
    except TypeError as error:
        raise ValueError(f"a field is missing ({error})") from error
