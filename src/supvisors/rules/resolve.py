"""From what is written to rules: references, what is inherited, and what holds by default.

Invariants: an element wins over a reference beside it, a program over its application
(semantics, section 9).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from supvisors.model import ApplicationRule, ProcessRule
from supvisors.rules.book import ClusterRules, ManagedApplication, Program
from supvisors.rules.diagnostics import Diagnostics, join, name_hint
from supvisors.rules.reader import Declaration, Declarations

#: What a program that is silent about it has of its application.
_INHERITED = ("starting_failure_strategy", "running_failure_strategy", "self_fence")


def resolve(sheet: Declarations, file: str, said: Diagnostics) -> ClusterRules:
    """Return the rules of a file.

    Args:
        said: takes every mistake, and the warnings.
    """
    _check_references(sheet, said)
    return ClusterRules(
        file, {each.name: _application(each, sheet, said) for each in sheet.applications}
    )


def _application(
    written: Declaration, sheet: Declarations, said: Diagnostics
) -> ManagedApplication:
    inherited = {name: written.values[name] for name in _INHERITED if name in written.values}
    programs = tuple(
        Program(
            program.name,
            program.is_pattern,
            _process_rule(program, {**inherited, **_merged(program, sheet)}, said),
            program.line,
            program.path,
        )
        for program in written.programs
    )
    return ManagedApplication(
        written.name,
        ApplicationRule(**written.values),
        ProcessRule(**inherited),
        programs,
        written.line,
        written.path,
    )


def _process_rule(
    program: Declaration, values: Mapping[str, Any], said: Diagnostics
) -> ProcessRule:
    fields = dict(values)
    fields.pop("reference", None)
    if "instances" in fields:
        fields["single"] = fields.pop("instances") == "one"
    rule = ProcessRule(**fields)
    if rule.required and rule.start_sequence <= 0:
        said.warn(
            program.lines.get("required", program.line),
            join(program.path, "required"),
            "this element is ignored, because a program without a start_sequence is not started "
            "with its application",
            "Add a start_sequence above 0, or remove <required>",
            "true",
        )
        return ProcessRule(**{**fields, "required": False})
    return rule


def _merged(written: Declaration, sheet: Declarations) -> dict[str, Any]:
    """Return what a program says, and what those say to which it refers."""
    chain = [written, *_referred(written, sheet)]
    return {name: value for each in reversed(chain) for name, value in each.values.items()}


def _referred(written: Declaration, sheet: Declarations) -> Iterator[Declaration]:
    """Yield the model to which an element refers, that model's, and so on, each once."""
    seen = set()
    name: Any = written.values.get("reference")
    while name in sheet.models and name not in seen:
        seen.add(name)
        yield sheet.models[name]
        name = sheet.models[name].values.get("reference")


def _check_references(sheet: Declarations, said: Diagnostics) -> None:
    programs = [program for each in sheet.applications for program in each.programs]
    for written in (*sheet.models.values(), *programs):
        name = written.values.get("reference")
        if name is not None and name not in sheet.models:
            hint = name_hint(name, sheet.models, "models")
            said.refuse(*_at_reference(written), "no <model> element has this name", hint, name)
    for model in sheet.models.values():
        if model in list(_referred(model, sheet)):
            name = model.values["reference"]
            problem = "the <reference> elements form a cycle that leads back to this <model>"
            said.refuse(*_at_reference(model), problem, "Remove one of the references", name)


def _at_reference(written: Declaration) -> tuple[int, str]:
    return written.lines["reference"], join(written.path, "reference")
