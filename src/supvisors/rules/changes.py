"""Describes the differences between two sets of rules, in the terms of the rules file."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from enum import Enum

from supvisors.domain.rules import (
    ApplicationRule,
    Check,
    ExtraArgs,
    Failover,
    ProcessRule,
)
from supvisors.domain.runs import hide_url_secrets
from supvisors.rules.checks import CHECK_ELEMENTS, attributes_of
from supvisors.rules.cluster_rules import ClusterRules, ManagedApplication, Program
from supvisors.rules.self_fence import AUTO
from supvisors.rules.table import NEVER, size_text

_Declared = ManagedApplication | Program


def changes(old: ClusterRules, new: ClusterRules) -> Iterator[str]:
    """Yield one line for each application and program that is added, removed or changed."""
    old_applications = {_name(each): each for each in old.declared}
    new_applications = {_name(each): each for each in new.declared}
    for name in sorted(old_applications | new_applications):
        before = old_applications.get(name)
        after = new_applications.get(name)
        if after is None:
            yield f"- application {name}"
            continue
        yield from _change(f"application {name}", before, after)
        old_programs = _programs(before) if before is not None else {}
        new_programs = _programs(after)
        for label in sorted(old_programs | new_programs):
            if label in new_programs:
                yield from _change(label, old_programs.get(label), new_programs[label])
            else:
                yield f"- {label}"


def _name(application: ManagedApplication) -> str:
    return f"/{application.name}/" if application.is_pattern else application.name


def _programs(application: ManagedApplication) -> dict[str, Program]:
    name = _name(application)
    return {
        f"{'pattern' if each.is_pattern else 'program'} {name}:{each.text}": each
        for each in application.programs
    }


def _change(label: str, before: _Declared | None, after: _Declared) -> Iterator[str]:
    """Yield a line with the changed settings. Implied ones appear only if no other has changed."""
    new = _settings(after)
    if before is None:
        values = ", ".join(f"{name} {new[name]}" for name in new if name in after.lines)
        yield f"+ {label}: {hide_url_secrets(values)}" if values else f"+ {label}"
        return
    old = _settings(before)
    if changed := [name for name in new if old[name] != new[name]]:
        names = [name for name in changed if name in before.lines or name in after.lines] or changed
        yield f"~ {label}: " + ", ".join(_difference(name, old[name], new[name]) for name in names)
    elif before.rule != after.rule:
        yield f"~ {label}: the value of a header"


def _difference(name: str, old: str, new: str) -> str:
    """Describe a changed setting. The path of a URL is never shown, because it may have a token."""
    text = f"{name} {hide_url_secrets(old)} -> {hide_url_secrets(new)}"

    # The first word of a check is its target.
    old_target = old.partition(" ")[0]
    new_target = new.partition(" ")[0]
    if old_target != new_target and hide_url_secrets(old_target) == hide_url_secrets(new_target):
        text += " (the path or the credentials of the URL have changed)"
    return text


def _settings(declared: _Declared) -> dict[str, str]:
    elements = _elements(declared.rule)

    # The rule of an application has 0 both for a suspension and for no self-fencing.
    if isinstance(declared, ManagedApplication):
        elements["self_fence"] = _elements(declared.default_process_rule)["self_fence"]
    return elements


def _elements(rule: ApplicationRule | ProcessRule) -> dict[str, str]:
    elements = {field.name: _text(getattr(rule, field.name)) for field in dataclasses.fields(rule)}
    if rule.self_fence == AUTO:
        elements["self_fence"] = "auto"
    if rule.restart_limit is None:
        elements["restart_limit"] = "none"
    if rule.move_after is None:
        elements["move_after"] = NEVER
    elements.update(dict.fromkeys(_unwritten(rule), "default"))
    del elements["is_wait_explicit"]
    if isinstance(rule, ProcessRule):
        del elements["is_restart_explicit"]
        if rule.suspends:
            is_explicit = rule.is_suspension_explicit
            elements["self_fence"] = "suspend (explicit)" if is_explicit else "suspend"
        del elements["is_unfenced"], elements["is_suspension_explicit"]
        for derived in ("single", "has_failover", "infers_required", "has_no_dependents"):
            del elements[derived]
        elements["instances"] = "one" if rule.single else "each"
        del elements["memory_limit_bytes"]
        limit_bytes = rule.memory_limit_bytes
        elements["memory_limit"] = size_text(limit_bytes) if limit_bytes else "none"
        for name in CHECK_ELEMENTS:
            check = getattr(rule, name)
            elements[name] = _check_text(check, name) if check else "none"
    elif rule.failover is None:
        elements["failover"] = "none"
    return elements


def _unwritten(rule: ApplicationRule | ProcessRule) -> Iterator[str]:
    """Yield the elements whose default under `failover` acts unlike any written value."""
    if isinstance(rule, ApplicationRule):
        if rule.failover and not rule.is_wait_explicit:
            yield "move_after"
        return

    if rule.spares_others:
        yield "move_after"
    if rule.has_failover and rule.is_restarted and not rule.is_restart_explicit:
        yield "running_failure_strategy"


def _check_text(check: Check, element: str) -> str:
    """Return the attributes of a check that differ from their defaults."""
    defaults = attributes_of(Check(check.kind, **CHECK_ELEMENTS[element].defaults), element)
    return " ".join(
        f"{key}={_text(value)}"
        for key, value in attributes_of(check, element).items()
        if key == check.kind or value != defaults.get(key)
    )


def _text(value: object) -> str:
    if value is None:
        return "default"
    if isinstance(value, tuple):
        return ",".join(value) or "none"
    if type(value) is str:
        return value or "none"
    if isinstance(value, ExtraArgs | Failover):
        return str(value.value)
    return value.name if isinstance(value, Enum) else str(value).lower()
