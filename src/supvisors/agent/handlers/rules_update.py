"""The commands that replace the rules of the whole cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import (
    CheckedRules,
    CommandContext,
    CommandRejectedError,
    Deferred,
    RulesChecker,
)
from supvisors.api.results import RulesBody
from supvisors.core import ClusterView
from supvisors.core.protocol.inputs import MasterRequest, RequestId
from supvisors.core.protocol.messages import Request
from supvisors.core.rulebook import RuleBook, is_automatic
from supvisors.core.view import HELD

FILE_NAME_LENGTH_MAX: Final = 500
#: A warning names at most this many programs.
NAMES_MAX: Final = 10


def apply_rules(
    context: CommandContext, text: str, file: str, dry_run: bool
) -> RulesBody | Deferred[RulesBody]:
    """Validate the text of a rules file, and store it as the rules of all hosts."""
    name = file[-FILE_NAME_LENGTH_MAX:] or "rules.xml"
    checked = _checker(context).check(
        text.encode(errors="surrogatepass"), name, _processes(context)
    )
    body = RulesBody(
        digest=checked.record.digest,
        previous_digest=checked.previous_digest,
        changes=checked.changes,
        warnings=[*checked.warnings, *_effects(context, checked.rules)],
        hosts={},
    )
    if dry_run:
        return body
    return Deferred(
        _master_request(context, checked), lambda _: {**body, "hosts": _hosts(context, checked)}
    )


def reload_rules(context: CommandContext) -> str | Deferred[str]:
    """Store this host's rules file as the rules of all hosts; return one line for each host."""
    lookup.check_master(context.view)
    checked = _checker(context).check_local_file(_processes(context))
    if checked is None:
        problem = f"rules_file is not set on {context.view.local}"
        if not any(digest for _, digest in context.view.rules):
            return f"nothing to reload: {problem}"
        raise CommandRejectedError("FAILED", f"{problem}. Hint: run 'supvisors rules apply FILE'")
    texts = {
        "applied": f"applied ({checked.record.digest})",
        "pending": "has not confirmed the new rules yet. Hint: check with 'supvisors status'",
        "away": "is not RUNNING, and gets the new rules when it returns",
    }

    def lines(_result: str) -> str:
        hosts = _hosts(context, checked)
        return "\n".join(f"{name}: {texts[state]}" for name, state in hosts.items())

    return Deferred(_master_request(context, checked), lines)


def _checker(context: CommandContext) -> RulesChecker:
    assert context.rules_checker is not None, "every agent has one"
    return context.rules_checker


def _processes(context: CommandContext) -> dict[str, list[str]]:
    names: dict[str, list[str]] = {}
    for status in context.view.processes:
        names.setdefault(status.application_name, []).append(status.process_name)
    return names


def _master_request(
    context: CommandContext, checked: CheckedRules
) -> Callable[[RequestId], MasterRequest]:
    lookup.check_master(context.view)
    command = Request("apply_rules", rules=checked.record)
    return lambda request: MasterRequest(request, command)


def _hosts(context: CommandContext, checked: CheckedRules) -> dict[str, str]:
    """Return whether each host has 'applied' the new rules, is 'pending', or is down ('away')."""
    view = context.make_view()
    hosts = dict.fromkeys((status.address_name for status in view.addresses), "away")
    for name, digest in view.rules:
        hosts[name] = "applied" if digest == checked.record.digest else "pending"
    return hosts


def _effects(context: CommandContext, new: RuleBook) -> Iterator[str]:
    """Yield warnings about the effects of new rules on the programs that the hosts have now."""
    view = context.view
    held = _held(view)
    starting = []
    conflicting = []
    for status in view.processes:
        group = status.application_name
        name = status.process_name
        namespec = lookup.name_of(status)
        if not new.is_managed(group) or (namespec, "") in held:
            continue
        is_new = is_automatic(new, group, name) and not is_automatic(context.rules, group, name)
        is_single = new.process(group, name).single
        was_single = context.rules.is_managed(group) and context.rules.process(group, name).single
        # A program that has one instance ignores the stops of its former replicas.
        drops_stops = is_single and not was_single and is_automatic(new, group, name)
        if drops_stops and not is_new:
            is_new = any((namespec, host.address_name) in held for host in view.addresses)
        if is_new and not status.addresses:
            starting.append(namespec)
        elif is_single and not was_single and len(status.addresses) > 1:
            conflicting.append(namespec)
    if starting:
        yield f"these programs will now start automatically: {_names(starting)}"
    if conflicting:
        yield f"these programs run on several hosts, and will be in conflict: {_names(conflicting)}"
    groups = {status.application_name for status in view.processes}
    if unknown := sorted(set(new.applications) - groups):
        yield f"no host has a group or program for these applications: {_names(unknown)}"


def _held(view: ClusterView) -> set[tuple[str, str]]:
    return {(each.name, each.address) for each in view.intents if each.wanted in HELD}


def _names(names: list[str]) -> str:
    more = f" and {len(names) - NAMES_MAX} more" if len(names) > NAMES_MAX else ""
    return ", ".join(names[:NAMES_MAX]) + more
