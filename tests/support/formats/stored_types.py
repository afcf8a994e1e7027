"""Describes every type that is stored, so that a change of one cannot pass unnoticed."""

from __future__ import annotations

import json
from typing import Any, get_args

import msgspec

from supvisors.core.protocol.messages import Backup, Version, Vote
from supvisors.core.protocol.records import TableRecord
from supvisors.domain.model import ProcessFacts
from supvisors.domain.runs import ProgramReport
from supvisors.journal import database
from supvisors.journal.records import HistoryEntry
from supvisors.storage import record_file
from supvisors.storage.record_file import RecordKind
from supvisors.web.hooks.store import HookState
from tests.support.tree import ROOT

SAMPLES = ROOT / "tests/unit/formats/samples"
#: The sample of the code in this tree. A release gives it the name of its version.
UNRELEASED = SAMPLES / "unreleased"

RECORD_KINDS: list[RecordKind[Any]] = [
    each for each in vars(record_file).values() if isinstance(each, RecordKind)
]


def stored_types() -> dict[str, Any]:
    """Return the JSON schema of each stored type by name, and the tables of the journal."""
    types = [
        *get_args(TableRecord),
        *(kind.record for kind in RECORD_KINDS),
        *(Version, Vote, Backup, HookState, ProgramReport, ProcessFacts, HistoryEntry),
    ]
    _, schemas = msgspec.json.schema_components(types)
    for schema in schemas.values():
        schema.pop("description", None)
    described: dict[str, Any] = json.loads(msgspec.json.encode(schemas))
    return {**described, "journal": [" ".join(each.split()) for each in database._SCHEMA]}
