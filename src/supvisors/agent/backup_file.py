"""The format of a backup file, and the checks that a file is intact and belongs to this cluster."""

from __future__ import annotations

import dataclasses
import hashlib
import json
import time
from typing import Any, Final

import msgspec

from supvisors import __version__
from supvisors.agent.handlers import CommandRejectedError
from supvisors.bus.validation import InvalidValueError, check_backup
from supvisors.core.operators.backups import Backups, RestorePlan
from supvisors.core.plausibility import is_plausible_backup
from supvisors.core.protocol.messages import Backup
from supvisors.core.protocol.records import without_defaults
from supvisors.core.rejections import RequestRejectedError
from supvisors.core.replication.table import TABLE_INCOMPLETE

FORMAT: Final = "supvisors-backup"
VERSION: Final = 1


class _File(msgspec.Struct):
    format: str
    version: int
    sha256: str
    content: dict[str, Any]
    written_by: str = ""


@dataclasses.dataclass(frozen=True)
class BackupFile:
    """Creates the text of a backup file from the cluster's state, and reads one for a restore."""

    backups: Backups
    cluster_name: str

    def make(self) -> str:
        """Return the text of a backup file with the current state of the cluster."""
        # A nightly job would otherwise replace the last good backup with this state.
        if self.backups.is_table_incomplete:
            raise CommandRejectedError("FAILED", f"no backup was made: {TABLE_INCOMPLETE}")
        return encode(self._current())

    def plan(self, text: str, *, is_forced: bool) -> tuple[Backup, RestorePlan]:
        """Validate a backup, and return it with the effect that restoring it would have."""
        backup = decode(text)
        if not is_forced:
            check_origin(backup, self._current())
        try:
            return backup, self.backups.plan(backup)
        except RequestRejectedError as error:
            raise CommandRejectedError(error.fault, str(error)) from error

    def _current(self) -> Backup:
        try:
            return dataclasses.replace(self.backups.make(), cluster_name=self.cluster_name)
        except RequestRejectedError as error:
            raise CommandRejectedError(error.fault, str(error)) from error


def encode(backup: Backup) -> str:
    """Return the text of a backup file, which is JSON."""
    content = without_defaults(backup)
    file = _File(FORMAT, VERSION, _checksum(content), content, __version__)
    return json.dumps(msgspec.to_builtins(file))


def decode(text: str) -> Backup:
    """Return the backup in the text of a file; raises `CommandRejectedError`."""
    try:
        file = msgspec.json.decode(text.encode(), type=_File)
    except msgspec.ValidationError as error:
        raise _rejected("it is not a Supvisors backup") from error
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise _rejected(f"it is truncated, or is not a Supvisors backup ({error})") from error

    if file.format != FORMAT:
        raise _rejected("it is not a Supvisors backup")
    if file.version > VERSION:
        needed = f"Supvisors {file.written_by} or later" if file.written_by else "a later version"
        text = (
            f"nothing was restored, because the file has format version {file.version}, and this "
            f"host reads {VERSION}. Hint: install {needed}"
        )
        raise CommandRejectedError("INCORRECT_PARAMETERS", text)
    if file.version != VERSION:
        raise _rejected(f"it has format version {file.version}, and this host reads {VERSION}")

    try:
        if file.sha256 != _checksum(file.content):
            raise _rejected("its checksum is wrong, so it was damaged or edited")
        backup = msgspec.convert(file.content, Backup)
        check_backup(backup)
    except (msgspec.ValidationError, InvalidValueError, RecursionError) as error:
        raise _rejected(f"it has an invalid value ({error})") from error

    if not is_plausible_backup(backup, time.time_ns()):
        raise _rejected("it has a timestamp that is too far in the future")
    return backup


def check_origin(saved: Backup, current: Backup) -> None:
    """Raise `CommandRejectedError` if a backup was made in another cluster than the current one.

    A cluster that has lost all its state has a new ID. It is recognised by its name and its hosts,
    and by the fact that it did not exist yet when the backup was made.
    """
    if saved.cluster_id == current.cluster_id:
        return

    hosts = {(each.name, each.host, each.port) for each in current.roster}
    if saved.cluster_name != current.cluster_name:
        why = f"its cluster_name is {saved.cluster_name}, not {current.cluster_name}"
    elif not any((each.name, each.host, each.port) in hosts for each in saved.roster):
        why = "none of its hosts has the same name, address and port here"
    elif current.cluster_id < saved.taken_ns:
        why = "this cluster already existed with another ID when the backup was made"
    else:
        return

    text = (
        f"nothing was restored, because the backup is of another cluster: {why}. Hint: if this "
        "cluster replaces that one, set 'force' ('supvisors cluster restore FILE --force')"
    )
    raise CommandRejectedError("FAILED", text)


def _rejected(why: str) -> CommandRejectedError:
    text = (
        f"nothing was restored, because the file cannot be used: {why}. Hint: use an unchanged "
        "file that 'supvisors cluster backup' has written"
    )
    return CommandRejectedError("INCORRECT_PARAMETERS", text)


def _checksum(content: object) -> str:
    return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()
