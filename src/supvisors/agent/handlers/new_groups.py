"""Keeps commands from acting on a group whose rule options the cluster has not stored.

After `supervisorctl update`, the cluster knows a new group's processes a moment before a director
has submitted its rules (`SectionWatch`). Until then the group looks like one without rules, so a
start would ignore its order and run its scheduled jobs.
"""

from __future__ import annotations

from supvisors.agent.handlers.context import CommandContext, CommandRejectedError
from supvisors.domain.notice import REPORTED_BY, RULE_OPTIONS_INVALID


def check_rules_known(context: CommandContext, name: str) -> None:
    """Reject a command for a group or one of its processes while the group's rules are missing.

    If the rules may still arrive, the error has `not_yet`, so the command is repeated.
    """
    if error := _missing_rules(context, name.partition(":")[0]):
        raise error


def check_stop_lasts(context: CommandContext, name: str) -> None:
    """Delay the stop of a group that its rules are about to start. No other stop is delayed."""
    group = name.partition(":")[0]
    error = _missing_rules(context, group)
    if error is None or not error.not_yet:
        return
    if not any(each.addresses for each in context.view.processes if each.application_name == group):
        raise error


def _missing_rules(context: CommandContext, group: str) -> CommandRejectedError | None:
    if context.rules.is_managed(group):
        return None

    view = context.view
    running = view.running_hosts
    infos = [each for each in view.infos if each.info.group == group and each.address in running]
    with_options = {each.address for each in infos if each.info.rules is not None}
    if not with_options:
        return None

    # An update has removed the group's rules, and only another update brings them back.
    if context.rules_checker is not None and context.rules_checker.has_removed(group):
        if any(each.address not in with_options for each in infos):
            return None  # the hosts that still have the options have missed that update
        return _error(group, "an update has removed them", "run 'supvisors cluster update'")

    # The director has found a mistake, such as an invalid `schedule`.
    for notice in view.notices:
        if notice.code == RULE_OPTIONS_INVALID and notice.item.rpartition(REPORTED_BY)[0] == group:
            return _error(group, f"they are invalid ({notice.title})", notice.hint)

    # Only members have the group, whose files supply no rules.
    if view.directors and with_options.isdisjoint(view.directors):
        hint = "give a director the same file, and run 'supvisors cluster update'"
        return _error(group, "no director has loaded them", hint, not_yet=True)

    hint = "check that 'supvisors status' shows a master and no warning, and try again"
    return _error(group, "the master has not stored them yet", hint, not_yet=True)


def _error(group: str, cause: str, hint: str, *, not_yet: bool = False) -> CommandRejectedError:
    text = f"nothing was changed: the rule options of {group} are not in use, because {cause}"
    return CommandRejectedError("FAILED", f"{text}. Hint: {hint}", not_yet=not_yet)
