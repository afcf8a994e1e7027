"""The command that replaces the rules of the whole cluster."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import (
    CheckedRules,
    CommandContext,
    CommandRejectedError,
    Deferred,
    FromDisk,
)
from supvisors.agent.handlers.remote import checked as checked_json
from supvisors.api.results import RulesBody
from supvisors.core import ClusterView
from supvisors.core.operators.commands.rules_apply import ApplyRules
from supvisors.core.protocol.inputs import MasterRequest, RequestId
from supvisors.core.rejections import DIFFERENT_RULES_FILES
from supvisors.core.rulebook import RuleBook, is_automatic
from supvisors.core.view import HELD
from supvisors.domain.model import ProcessStatus
from supvisors.domain.name_lists import first_names
from supvisors.domain.rules import Distribution
from supvisors.domain.sections import GroupSections, Section
from supvisors.rules.summary import describe_moves

FILE_NAME_LENGTH_MAX: Final = 500
#: A warning names at most this many programs.
NAMES_MAX: Final = 10


def apply_rules(
    context: CommandContext, text: str, file: str, dry_run: bool
) -> RulesBody | Deferred[RulesBody] | FromDisk[RulesBody]:
    """Store a text as the rules of all hosts, or this host's rules files if none is given."""
    checker = context.rules_checker
    assert checker is not None, "every agent has one"
    if text or file:
        source = file[-FILE_NAME_LENGTH_MAX:] or "rules.xml"
        checked = checker.check(text.encode(errors="surrogatepass"), source, _processes(context))
        return _apply(context, checked, source, dry_run)

    async def apply_local_file() -> RulesBody | Deferred[RulesBody]:
        checked = await checker.check_local_file(_processes(context))
        return _apply(context, checked, f"{checked.record.file} on {context.view.local}", dry_run)

    return FromDisk(apply_local_file)


def check_sections(context: CommandContext, texts: Mapping[str, str]) -> CheckedRules | None:
    """Validate the rule options in the directors' files; return None if the rules stay the same.

    Args:
        texts: by host, the `rules` of its `RereadBody`.
    """
    hosts = {
        host: checked_json(host, dict[str, tuple[Section, ...]], text)
        for host, text in texts.items()
    }
    return _check_sections(context, hosts, is_adoption=False)


def adopt_rules(context: CommandContext, groups: GroupSections) -> Deferred[bool] | None:
    """Store the rule options of this host's groups that have none yet; return None if all have."""
    checked = _check_sections(context, {context.view.local: groups}, is_adoption=True)
    return Deferred(_master_request(context, checked)) if checked is not None else None


def _check_sections(
    context: CommandContext, hosts: Mapping[str, GroupSections], *, is_adoption: bool
) -> CheckedRules | None:
    assert context.rules_checker is not None, "every agent has one"
    elsewhere = {each.info.namespec for each in context.view.infos if each.address not in hosts}
    checked = context.rules_checker.check_sections(
        hosts, _processes(context), elsewhere, is_adoption=is_adoption
    )
    if checked is None or checked.replaces or is_adoption:  # the master checks an adoption
        return checked

    if len({digest for _, digest in context.view.rules}) > 1:
        if not context.view.is_current:  # the other hosts may be using stored rules
            problem = "this host has not received the rules from a master yet. Hint: try again"
            raise CommandRejectedError("FAILED", problem)
        raise CommandRejectedError("INCORRECT_PARAMETERS", DIFFERENT_RULES_FILES)
    return checked


def describe_rules(context: CommandContext, checked: CheckedRules) -> list[str]:
    """Return the lines of a deployment's preview that describe the new rules."""
    body = _body(context, checked, "")
    if not body["changes"]:
        return []
    return [*body["changes"], *body["moves"], *(f"warning: {each}" for each in body["warnings"])]


def _apply(
    context: CommandContext, checked: CheckedRules, source: str, dry_run: bool
) -> RulesBody | Deferred[RulesBody]:
    body = _body(context, checked, source)
    if dry_run:
        return body
    return Deferred(
        _master_request(context, checked), lambda _: {**body, "hosts": _hosts(context, checked)}
    )


def _body(context: CommandContext, checked: CheckedRules, source: str) -> RulesBody:
    kinds = {each.info.namespec: each.info.kind for each in context.view.infos}
    if checked.kinds is not None:
        kinds = dict(checked.kinds)

    return RulesBody(
        source=source,
        digest=checked.record.digest,
        previous_digest=checked.previous_digest,
        changes=checked.changes,
        moves=describe_moves(checked.rules, kinds),
        warnings=[*checked.warnings, *_effects(context, checked.rules, kinds, checked.deleted)],
        hosts={},
    )


def _processes(context: CommandContext) -> dict[str, list[str]]:
    names: dict[str, list[str]] = {}
    for status in context.view.processes:
        names.setdefault(status.application_name, []).append(status.process_name)
    return names


def _master_request(
    context: CommandContext, checked: CheckedRules
) -> Callable[[RequestId], MasterRequest]:
    lookup.check_master(context.view)
    command = ApplyRules(checked.record, checked.replaces)
    return lambda request: MasterRequest(request, command)


def _hosts(context: CommandContext, checked: CheckedRules) -> dict[str, str]:
    """Return whether each host has 'applied' the new rules, is 'pending', or is down ('away')."""
    view = context.make_view()
    hosts = dict.fromkeys((status.address_name for status in view.addresses), "away")
    for name, digest in view.rules:
        hosts[name] = "applied" if digest == checked.record.digest else "pending"
    return hosts


def _effects(
    context: CommandContext, new: RuleBook, planned: Iterable[str], deleted: frozenset[str]
) -> Iterator[str]:
    """Yield warnings about the effects of new rules on the programs that the hosts have now."""
    view = context.view
    held = _held(view)
    affected = [
        status
        for status in view.processes
        if new.is_managed(status.application_name) and (lookup.name_of(status), "") not in held
    ]

    if starting := [each for each in affected if _will_start(context, new, each, held)]:
        yield f"these programs will now start automatically: {_process_names(starting)}"

    for group, statuses in _new_conflicts(new, affected).items():
        yield (
            "these programs run on several hosts, but may now have only one copy: "
            f"{_process_names(statuses)}. The cluster may stop the others. "
            f"Hint: if it reports a conflict, run: {_keep_command(view, new, group, statuses)}"
        )

    groups = {status.application_name for status in view.processes}
    remaining = (groups - deleted) | _groups_of_members(view)
    managed = filter(context.rules.is_managed, remaining)
    if removed := sorted(group for group in managed if not new.is_managed(group)):
        yield f"these applications lose their rules, including failover: {_names(removed)}"

    planned_groups = {namespec.partition(":")[0] for namespec in planned}
    if unknown := sorted(set(new.applications) - groups - planned_groups):
        yield (
            f"no host has a group or program for these applications: {_names(unknown)}. If they "
            "are new, run 'supvisors cluster update' next"
        )


def _will_start(
    context: CommandContext, new: RuleBook, status: ProcessStatus, held: set[tuple[str, str]]
) -> bool:
    """Return whether the new rules start a process that the current rules leave stopped."""
    old = context.rules
    group = status.application_name
    name = status.process_name
    if status.addresses:
        return False
    if not is_automatic(new.application(group), context.process_rule(group, name, new)):
        return False

    if not is_automatic(old.application(group), context.process_rule(group, name)):
        return True

    # A program that now has one instance ignores the stops of its former replicas.
    was_single = old.is_managed(group) and old.process(group, name).single
    if new.process(group, name).single and not was_single:
        namespec = lookup.name_of(status)
        return any((namespec, host.address_name) in held for host in context.view.addresses)

    return False


def _new_conflicts(
    new: RuleBook, statuses: Iterable[ProcessStatus]
) -> dict[str, list[ProcessStatus]]:
    """Return, by application, the processes that run on more hosts than the new rules allow."""
    conflicts: dict[str, list[ProcessStatus]] = {}
    for status in statuses:
        rule = new.process(status.application_name, status.process_name)
        if rule.single and len(status.addresses) > 1:
            conflicts.setdefault(status.application_name, []).append(status)
    return conflicts


def _groups_of_members(view: ClusterView) -> set[str]:
    """Return the groups of the members, which may remain because their files are not known here."""
    if not view.directors:
        return set()
    return {each.info.group for each in view.infos if each.address not in view.directors}


def _keep_command(
    view: ClusterView, new: RuleBook, group: str, conflicts: list[ProcessStatus]
) -> str:
    """Return the shell command that keeps one copy of each process, together or spread."""
    application = new.application(group)
    statuses = lookup.processes(view, f"{group}:*")
    copies_by_host = Counter(name for each in statuses for name in each.addresses)
    host = copies_by_host.most_common(1)[0][0]
    if not application.is_colocated and len(statuses) > 1:
        host = "*"  # the master chooses a host for each process

    is_by_node = application.distribution is Distribution.SINGLE_NODE
    if is_by_node and any(host not in each.addresses for each in conflicts):
        hosts = {lookup.name_of(each): each.addresses[0] for each in conflicts}
    elif any(each.process_name == group for each in statuses):
        hosts = {f"{group}:*": host}  # the bare name would mean only that process
    else:
        hosts = {group: host}

    arguments = (shlex.join((address, name)) for name, address in hosts.items())
    return "; ".join(f"supvisors conciliate --keep {each}" for each in arguments)


def _held(view: ClusterView) -> set[tuple[str, str]]:
    return {(each.name, each.address) for each in view.intents if each.wanted in HELD}


def _process_names(statuses: Iterable[ProcessStatus]) -> str:
    return _names([lookup.name_of(status) for status in statuses])


def _names(names: list[str]) -> str:
    return first_names(names, NAMES_MAX)
