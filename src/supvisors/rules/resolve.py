"""Converts declarations to rules by applying references, inheritance and defaults.

A program's own elements override those of a referenced model, and both override those of the
application (docs/internals/semantics.md, section 9).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from supvisors.domain.rules import (
    ALL_ADDRESSES,
    MOVE_AFTER_S,
    ApplicationRule,
    Distribution,
    Failover,
    ProcessRule,
    RunningFailureStrategy,
    StartingFailureStrategy,
    StartingStrategy,
)
from supvisors.rules.cluster_rules import ClusterRules, ManagedApplication, Program
from supvisors.rules.dependencies import check_dependencies
from supvisors.rules.diagnostics import Diagnostics, join, name_hint
from supvisors.rules.reader import Declaration, Declarations
from supvisors.rules.self_fence import SUSPEND
from supvisors.rules.table import NEVER

#: The fields that a program inherits from its application unless it sets them.
_INHERITED = (
    "starting_failure_strategy",
    "running_failure_strategy",
    "restart_limit",
    "self_fence",
)
_ABOUT_RESTARTS = frozenset({"running_failure_strategy", "restart_limit"})
_CHECKS = ("readiness", "liveness", "memory_limit")
_NOT_FOR_JOBS = frozenset(
    "apart instances readiness required running_failure_strategy start_sequence wait_exit".split()
)
#: The defaults that `failover` gives to an application and to its programs.
_HIGHLY_AVAILABLE = {
    "start_sequence": 1,
    "running_failure_strategy": RunningFailureStrategy.RESTART_PROCESS,
    "move_after": MOVE_AFTER_S,
}
_FAILOVER_DEFAULTS: Mapping[Failover | None, Mapping[str, object]] = {
    None: {},
    Failover.TOGETHER: {**_HIGHLY_AVAILABLE, "distribution": Distribution.SINGLE_INSTANCE},
    Failover.SPREAD: {**_HIGHLY_AVAILABLE, "starting_strategy": StartingStrategy.LESS_LOADED},
}


def resolve(declarations: Declarations, file: str, diagnostics: Diagnostics) -> ClusterRules:
    """Return the rules for a file's declarations, adding errors and warnings to `diagnostics`."""
    managed = [_application(each, declarations, diagnostics) for each in declarations.applications]
    rules = ClusterRules(
        file,
        {each.name: each for each in managed if not each.is_pattern},
        {each.name: each for each in managed if each.is_pattern},
    )
    check_dependencies(rules, diagnostics)
    return rules


def _application(
    declaration: Declaration, declarations: Declarations, diagnostics: Diagnostics
) -> ManagedApplication:
    inherited = {
        name: declaration.values[name] for name in _INHERITED if name in declaration.values
    }
    inherited["requires"] = declaration.values.get("requires", ())
    rule = _application_rule(declaration, diagnostics)
    inherited.update(move_after=rule.move_after, is_wait_explicit=rule.is_wait_explicit)
    imposed: dict[str, Any] = {}
    if rule.failover:
        inherited = _HIGHLY_AVAILABLE | inherited
        inherited.update(has_failover=True, infers_required=True, addresses=rule.addresses)
        inherited["is_restart_explicit"] = not _ABOUT_RESTARTS.isdisjoint(declaration.values)
    elif rule.is_colocated:
        imposed["addresses"] = rule.addresses

    # A mistyped value has its own error. The advice to add `failover` for a job would mislead.
    if "failover" in declaration.lines:
        inherited["has_failover"] = True
    else:
        _reject_suspension(declaration, declarations, diagnostics)

    programs = tuple(
        Program(
            program.name,
            program.is_pattern,
            _process_rule(
                program, inherited, _merged(program, declarations) | imposed, diagnostics
            ),
            program.line,
            program.path,
            _merged_lines(program, declarations),
        )
        for program in declaration.programs
    )
    last_sequence = max((program.rule.start_sequence for program in programs), default=0)
    programs = tuple(_with_inferred_required(program, last_sequence) for program in programs)
    for program in programs:
        _check_apart(declaration, rule, program, diagnostics)
        if not program.rule.single and rule.distribution is not Distribution.ALL_INSTANCES:
            other = (
                "<distribution>" if "distribution" in declaration.values else "use failover spread"
            )
            diagnostics.add_error(
                program.lines["instances"],
                join(program.path, "instances"),
                "a copy on each host is not possible, because the distribution of the application "
                f"is {rule.distribution}",
                f"Remove <instances> or {other}, or move the program to another application",
                "each",
            )
    default = _rule_of(inherited | imposed)
    heirs = (default, *(each.rule for each in programs if "restart_limit" not in each.lines))
    if rule.restart_limit is not None and not any(each.is_restarted for each in heirs):
        _warn_about_limit(declaration, "the programs that inherit it", diagnostics)
    for program in programs:
        if "restart_limit" in program.lines and not program.rule.is_restarted:
            _warn_about_limit(program, "this program", diagnostics)
    return ManagedApplication(
        declaration.name,
        rule,
        default,
        programs,
        declaration.line,
        declaration.path,
        declaration.is_pattern,
        declaration.lines,
    )


def _reject_suspension(
    declaration: Declaration, declarations: Declarations, diagnostics: Diagnostics
) -> None:
    """Report each `self_fence` `suspend` in an application without `failover`."""
    owners: list[tuple[Declaration, Mapping[str, Any], Mapping[str, int]]]
    owners = [(declaration, declaration.values, declaration.lines)]
    for program in declaration.programs:
        merged = _merged(program, declarations), _merged_lines(program, declarations)
        owners.append((program, *merged))

    for owner, values, lines in owners:
        if values.get("self_fence") == SUSPEND:
            diagnostics.add_error(
                lines["self_fence"],
                join(owner.path, "self_fence"),
                "only a program under failover can be suspended",
                "Add <failover> to the application, or use auto",
                "suspend",
            )


def _with_inferred_required(program: Program, last_sequence: int) -> Program:
    """Make a program required under `failover` if its own rule shows that others depend on it.

    `ClusterRules.process` adds the programs that another one `requires`, and `ProcessRule.for_kind`
    adds the floating address.
    """
    rule = program.rule
    is_earlier = "start_sequence" in program.lines and rule.start_sequence < last_sequence
    if rule.infers_required and (rule.readiness or rule.liveness or rule.wait_exit or is_earlier):
        return replace(program, rule=replace(rule, required=True))
    return program


def _check_apart(
    declaration: Declaration, rule: ApplicationRule, program: Program, diagnostics: Diagnostics
) -> None:
    if not program.rule.apart or (program.rule.single and not rule.is_colocated):
        return
    if not rule.is_colocated:
        why, fix = "this one has a copy on each host", "<instances>"
    elif "distribution" in declaration.values:
        why, fix = f"the distribution of the application is {rule.distribution}", "<distribution>"
    else:
        why, fix = "the application has failover together", "use <failover>spread</failover>"
    diagnostics.add_error(
        program.lines["apart"],
        join(program.path, "apart"),
        f"the programs cannot be kept apart, because {why}",
        f"Remove <apart> or {fix}",
        program.rule.apart,
    )


def _rule_of(fields: Mapping[str, Any]) -> ProcessRule:
    """Create a rule, and apply the defaults that depend on its other fields."""
    rule = ProcessRule(**fields)
    if rule.self_fence == SUSPEND:
        rule = replace(rule, self_fence=0, is_suspension_explicit=True)
    elif rule.has_failover and fields.get("self_fence") == 0:
        rule = replace(rule, is_unfenced=True)
    if "required" in fields or rule.start_sequence <= 0:
        rule = replace(rule, infers_required=False)
    if rule.has_failover and not rule.wait_exit and "starting_failure_strategy" not in fields:
        # A failed service keeps no other program down in a failover, so it does not in any start.
        rule = replace(rule, starting_failure_strategy=StartingFailureStrategy.CONTINUE)
    return rule if rule.is_restarted else replace(rule, restart_limit=None)


def _warn_about_limit(owner: Declaration | Program, subject: str, diagnostics: Diagnostics) -> None:
    diagnostics.add_warning(
        owner.lines["restart_limit"],
        join(owner.path, "restart_limit"),
        f"this element has no effect, because running_failure_strategy does not restart {subject}",
        "Set <running_failure_strategy> to RESTART_PROCESS or RESTART_APPLICATION, or remove "
        "<restart_limit>",
    )


def _application_rule(declaration: Declaration, diagnostics: Diagnostics) -> ApplicationRule:
    defaults = _FAILOVER_DEFAULTS[declaration.values.get("failover")]
    fields = {**defaults, **declaration.values}
    fields["is_wait_explicit"] = bool(defaults) and "move_after" in declaration.values
    if fields.get("move_after") == NEVER:
        fields["move_after"] = None
    if fields.get("self_fence") == SUSPEND:
        del fields["self_fence"]
    rule = ApplicationRule(**fields)
    if rule.is_colocated or rule.failover or "addresses" not in declaration.values:
        return rule
    diagnostics.add_warning(
        declaration.lines["addresses"],
        join(declaration.path, "addresses"),
        "this element has no effect, because the distribution of the application is ALL_INSTANCES",
        "Set <distribution> to SINGLE_INSTANCE or SINGLE_NODE, or move the element to the programs",
        ", ".join(rule.addresses),
    )
    return replace(rule, addresses=ALL_ADDRESSES)


def _process_rule(
    program: Declaration,
    inherited: Mapping[str, Any],
    values: Mapping[str, Any],
    diagnostics: Diagnostics,
) -> ProcessRule:
    fields = {**inherited, **values}
    if inherited.get("has_failover") and not _ABOUT_RESTARTS.isdisjoint(values):
        fields["is_restart_explicit"] = True
    if "schedule" in values:
        _check_job(program, inherited, values, diagnostics)
        fields.update(start_sequence=0, running_failure_strategy=RunningFailureStrategy.CONTINUE)
    elif "timezone" in program.values:
        diagnostics.add_warning(
            program.lines["timezone"],
            join(program.path, "timezone"),
            "this element has no effect, because the program has no schedule",
            "Add <schedule>, or remove <timezone>",
        )
    fields["requires"] = tuple(dict.fromkeys((*fields["requires"], *inherited["requires"])))
    if fields.get("wait_exit"):
        for name in _CHECKS:
            if fields.pop(name, None):
                diagnostics.add_warning(
                    program.lines.get(name, program.line),
                    join(program.path, name),
                    "this check is ignored, because a program with wait_exit is meant to exit",
                    f"Remove <{name}> or <wait_exit>",
                )
    fields["memory_limit_bytes"] = fields.pop("memory_limit", 0)
    fields.pop("reference", None)
    if "instances" in fields:
        fields["single"] = fields.pop("instances") == "one"
    rule = _rule_of(fields)
    if values.get("required") and rule.start_sequence <= 0:
        diagnostics.add_warning(
            program.lines.get("required", program.line),
            join(program.path, "required"),
            "this element is ignored, because a program without a start_sequence is not started "
            "with its application",
            "Add a start_sequence above 0, or remove <required>",
            "true",
        )
    return rule if rule.start_sequence > 0 else replace(rule, required=False)


def _check_job(
    program: Declaration,
    inherited: Mapping[str, Any],
    values: Mapping[str, Any],
    diagnostics: Diagnostics,
) -> None:
    line = program.lines.get("schedule", program.line)
    path = join(program.path, "schedule")
    if not inherited.get("has_failover"):
        hint = "Add <failover>spread</failover> to its application"
        diagnostics.add_error(line, path, "a scheduled job needs failover", hint)
    for name in sorted(_NOT_FOR_JOBS.intersection(values)):
        problem = f"a scheduled job runs once when it is due, so it cannot have <{name}>"
        diagnostics.add_error(line, path, problem, f"Remove <{name}> or <schedule>")


def _merged(declaration: Declaration, declarations: Declarations) -> dict[str, Any]:
    """Return a program's values, merged with those of the models that it references."""
    chain = [declaration, *_referenced_models(declaration, declarations)]
    return {name: value for each in reversed(chain) for name, value in each.values.items()}


def _merged_lines(declaration: Declaration, declarations: Declarations) -> dict[str, int]:
    """Return the lines of the values that `_merged` returns."""
    chain = [declaration, *_referenced_models(declaration, declarations)]
    return {name: each.lines[name] for each in reversed(chain) for name in each.values}


def _referenced_models(
    declaration: Declaration, declarations: Declarations
) -> Iterator[Declaration]:
    """Yield the chain of models that a declaration references, stopping at a cycle."""
    seen = set()
    name: Any = declaration.values.get("reference")
    while name in declarations.models and name not in seen:
        seen.add(name)
        yield declarations.models[name]
        name = declarations.models[name].values.get("reference")


def check_references(declarations: Declarations, diagnostics: Diagnostics) -> None:
    """Report references to unknown models, and cycles of references."""
    programs = [program for each in declarations.applications for program in each.programs]
    for declaration in (*declarations.models.values(), *programs):
        name = declaration.values.get("reference")
        if name is not None and name not in declarations.models:
            hint = name_hint(name, declarations.models, "models")
            diagnostics.add_error(
                *_reference_location(declaration), "no <model> element has this name", hint, name
            )
    for model in declarations.models.values():
        if model in list(_referenced_models(model, declarations)):
            name = model.values["reference"]
            problem = "the <reference> elements form a cycle that leads back to this <model>"
            diagnostics.add_error(
                *_reference_location(model), problem, "Remove one of the references", name
            )


def _reference_location(declaration: Declaration) -> tuple[int, str]:
    return declaration.lines["reference"], join(declaration.path, "reference")
