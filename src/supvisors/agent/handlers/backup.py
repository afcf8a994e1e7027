"""The commands that back up the stored state of the cluster, and restore it."""

from __future__ import annotations

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import BackupFiles, CommandContext, Deferred
from supvisors.api.results import RestoreBody
from supvisors.core.operators.commands.backup import Restore
from supvisors.core.protocol.inputs import MasterRequest


def get_backup(context: CommandContext) -> str:
    """Return the text of a backup file."""
    lookup.check_master(context.view)
    return _files(context).make()


def restore_backup(
    context: CommandContext, text: str, dry_run: bool, force: bool
) -> RestoreBody | Deferred[RestoreBody]:
    """Restore the cluster's state from the text of a backup file, and return the changes.

    If the restore must wait for hosts that have not reported yet, only the list of hosts is
    restored.
    """
    lookup.check_master(context.view)
    backup, plan = _files(context).plan(text, is_forced=force)

    is_hosts_only = bool(plan.waiting_for) and not dry_run
    changes = list(plan.host_changes)
    if not is_hosts_only:
        changes += plan.changes
    body = RestoreBody(
        taken_ms=backup.taken_ns // 1_000_000,
        changes=changes,
        skipped=plan.skipped,
        waiting_for=plan.waiting_for,
    )

    if dry_run or not body["changes"]:
        return body
    command = Restore(backup, "hosts" if is_hosts_only else "")
    return Deferred(lambda request: MasterRequest(request, command, wait=False), lambda _: body)


def _files(context: CommandContext) -> BackupFiles:
    assert context.backups is not None, "every agent has them"
    return context.backups
