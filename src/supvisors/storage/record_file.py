"""The JSON files that hold records such as fences, desired state, absences and the roster.

Saving is atomic. Invalid content and disk failures raise only `StateError`.

The plugin reads `instructions.json` to prevent supervisord from starting programs by itself.
"""

from __future__ import annotations

import contextlib
import os
from dataclasses import dataclass
from typing import Any, Final, Generic, TypeVar

import msgspec

from supvisors.core.protocol.messages import Absence, Fence, HostLost, LastKnown, RosterEntry
from supvisors.core.protocol.records import DesiredState, DirectorRecord, RulesRecord
from supvisors.daemon.private_files import make_directory, set_aside
from supvisors.domain.model import AlarmStatus
from supvisors.domain.notice import Notice, as_hint
from supvisors.domain.runs import Instructions
from supvisors.files.reading import UnreadableFileError, read_whole
from supvisors.files.writing import write_file
from supvisors.formats.versions import NewerFormatError, check_format

Record = TypeVar(
    "Record",
    Fence,
    DesiredState,
    Absence,
    RosterEntry,
    Instructions,
    HostLost,
    LastKnown,
    DirectorRecord,
    RulesRecord,
    AlarmStatus,
)

#: The format in which these files last changed; see `formats/versions.py`.
VERSION: Final = 1
#: A longer file is damaged: it has about 1 kB for each record of desired state.
FILE_BYTES_MAX: Final = 64 * 1024 * 1024
_INVALID: Final = (msgspec.MsgspecError, UnicodeDecodeError, KeyError, RecursionError)


class StateError(Exception):
    """A state file cannot be read or written. The message is one line for the operator."""

    def __init__(self, notice: Notice) -> None:
        super().__init__(str(notice))
        self.notice = notice


@dataclass(frozen=True, slots=True)
class RecordKind(Generic[Record]):
    """Describes the file that holds one kind of record.

    Attributes:
        name: the file's base name, which is also the JSON key of the list of records.
        record: the class of the records.
        unknown: the consequence of losing the file, for the error message.
        hint: what the operator should do in that case.
    """

    name: str
    record: type[Record]
    unknown: str
    hint: str

    @property
    def file_name(self) -> str:
        return f"{self.name}.json"


FENCES: Final = RecordKind(
    "fences",
    Fence,
    "this host no longer knows which hosts are fenced",
    "Run 'supvisors fence ADDRESS' again for each host that should be fenced",
)
DESIRED: Final = RecordKind(
    "desired",
    DesiredState,
    "the commands that were neither committed nor sent to another host are lost",
    "Repeat the stop and disable commands that were given while this host had no master",
)
ABSENCES: Final = RecordKind(
    "absences",
    Absence,
    "this host no longer knows which hosts are marked as absent",
    "Run 'supvisors absent ADDRESS' again for each host that is switched off",
)
ROSTER: Final = RecordKind(
    "roster",
    RosterEntry,
    (
        "this host uses the hosts in address_list until it gets the current host list from a "
        "director (a host that can become master)"
    ),
    "Wait until this host has reached a director, then check 'supvisors status'",
)
REPORTS: Final = RecordKind(
    "reports",
    HostLost,
    "only the managed programs of hosts whose agents are down can be shown",
    "Start the agents on those hosts",
)
DIRECTORS: Final = RecordKind(
    "directors",
    DirectorRecord,
    "this host uses the 'directors' option until it gets the current list from a director",
    "Wait until this host has reached a director, then check 'supvisors status'",
)
RULES: Final = RecordKind(
    "rules",
    RulesRecord,
    "this host uses its own rules file until it gets the stored rules from the master",
    "Wait until this host has reached the master, then check 'supvisors status'",
)
INSTRUCTIONS: Final = RecordKind(
    "instructions",
    Instructions,
    "autostart may start programs that an operator has stopped",
    "Restart the agent, which writes the file again",
)
LAST_KNOWN: Final = RecordKind(
    "last_known",
    LastKnown,
    "programs on other hosts are shown as UNKNOWN while this host cannot reach any director",
    "Restore the connection to a director",
)
ALARMS: Final = RecordKind(
    "alarms",
    AlarmStatus,
    "event clients may miss the recovery of an application",
    "Compare their alarms with 'supvisors status'",
)


class StateFile(Generic[Record]):
    """Reads and writes one JSON file in `state_dir`, and blocks until the disk has finished.

    Args:
        state_dir: the directory, which is created by the first save.

    Attributes:
        directory: the value of `state_dir`.
    """

    def __init__(self, state_dir: str, kind: RecordKind[Record]) -> None:
        self.directory = state_dir
        self._kind: RecordKind[Record] = kind
        self._path = os.path.join(state_dir, kind.file_name)
        self._may_replace = False

    def load(self) -> tuple[Record, ...]:
        """Return the saved records, or none if the file does not exist.

        Raises:
            StateError: the file cannot be read, or it was damaged and has been renamed.
        """
        try:
            return self._decoded(read_whole(self._path, FILE_BYTES_MAX))
        except FileNotFoundError:
            return ()
        except NewerFormatError as error:
            raise self._newer(error) from error
        except UnreadableFileError as error:
            raise self._damaged(error.strerror) from error
        except OSError as error:
            raise self._disk_error("cannot be read", error, "read and write") from error
        except _INVALID as error:
            raise self._damaged(error) from error

    def peek(self) -> tuple[Record, ...]:
        """Return the saved records, or none on any error. A damaged file is not renamed."""
        try:
            return self._decoded(read_whole(self._path, FILE_BYTES_MAX))
        except (OSError, NewerFormatError, *_INVALID):
            return ()

    def save(self, records: tuple[Record, ...]) -> None:
        """Replace the file atomically, and sync it to disk.

        Raises:
            StateError: the write failed, for example on a full disk. The previous file remains.
        """
        self._check_may_replace()
        content = {"v": VERSION, self._kind.name: records}
        try:
            make_directory(self.directory)
            write_file(self._path, msgspec.json.encode(content) + b"\n")
        except OSError as error:
            raise self._disk_error("cannot be written", error, "write") from error

    def _check_may_replace(self) -> None:
        """Before the first save, raise `StateError` if the file has a newer format."""
        if self._may_replace:
            return
        try:
            with contextlib.suppress(OSError, *_INVALID):
                self._decoded(read_whole(self._path, FILE_BYTES_MAX))
        except NewerFormatError as error:
            raise self._newer(error) from error
        self._may_replace = True

    def _newer(self, error: NewerFormatError) -> StateError:
        consequence = f"{self._kind.unknown}, and changes are not saved"
        return StateError(error.notice(self.directory, self._kind.file_name, consequence))

    def _decoded(self, data: bytes) -> tuple[Record, ...]:
        content = msgspec.json.decode(data, type=dict[str, msgspec.Raw])
        version = msgspec.json.decode(content["v"], type=int)
        check_format(version, VERSION)
        if version != VERSION:
            raise msgspec.ValidationError(f"its format is {version}, not {VERSION}")

        many: Any = tuple[self._kind.record, ...]  # type: ignore[name-defined]
        records: tuple[Record, ...] = msgspec.json.decode(content[self._kind.name], type=many)
        return records

    def _damaged(self, why: object) -> StateError:
        """Rename a damaged file, and return the error to report.

        Raises:
            StateError: the file cannot be renamed.
        """
        try:
            new_name = set_aside(self._path)
        except OSError as error:
            raise self._disk_error("is damaged and cannot be renamed", error, "write") from error
        return self._error(
            f"is damaged ({why}), so it was renamed to {new_name}, and {self._kind.unknown}",
            self._kind.hint,
        )

    def _error(self, problem: str, hint: str) -> StateError:
        title = " ".join(f"{self._path}: {problem}".split())
        return StateError(Notice("state_file_error", title, as_hint(hint), self._path))

    def _disk_error(self, problem: str, error: OSError, action: str) -> StateError:
        return self._error(
            f"{problem} ({error.strerror})",
            f"Make sure that the disk is not full and that the agent's user can {action} files in "
            "this directory. Until then, changes to this file are lost if the agent restarts",
        )
