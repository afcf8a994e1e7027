"""The commands that an earlier version saved in `intents.json` still apply."""

from __future__ import annotations

import json
from pathlib import Path

from supvisors.core.protocol.records import DesiredState
from supvisors.storage.saved_records import SavedRecords
from supvisors.system.log import Log

INTENTS = [
    {"kind": "process", "name": "shop:web", "wanted": "stopped", "argument": "--old"},
    {"kind": "process", "name": "shop:each at beta", "wanted": "stopped", "why": "x"},
    {"kind": "process", "name": "shop:db", "wanted": "disabled"},
    {"kind": "process", "name": "shop:job", "wanted": "auto", "argument": "-v"},
    {"kind": "process", "name": "shop:plain", "wanted": "auto"},
    {"kind": "address", "name": "beta", "wanted": "drained"},
    {"kind": "address", "name": "gamma", "wanted": "auto"},
]


def write_intents(directory: Path) -> None:
    intents = [{**intent, "stamp": 7, "by": "alpha"} for intent in INTENTS]
    (directory / "intents.json").write_text(json.dumps({"v": 1, "intents": intents}))


def load(directory: Path) -> tuple[DesiredState, ...]:
    return SavedRecords(str(directory), Log()).load({}).desired


def test_intents_file_is_imported_once(tmp_path: Path) -> None:
    write_intents(tmp_path)
    records = load(tmp_path)
    assert [
        (each.name, each.address, each.is_stopped, each.is_disabled, each.arguments.arguments)
        for each in records
    ] == [
        ("shop:web", "", True, False, ""),
        ("shop:each", "beta", True, False, ""),
        ("shop:db", "", False, True, ""),
        ("shop:job", "", False, False, "-v"),
        ("", "beta", True, False, ""),
    ]
    assert {(each.timestamp, each.generation) for each in records} == {(7, 0)}
    assert {path.name for path in tmp_path.iterdir()} == {"desired.json", "intents.json.imported"}
    assert load(tmp_path) == records


def test_intents_file_is_kept_until_its_content_is_saved(tmp_path: Path) -> None:
    write_intents(tmp_path)
    blocked = tmp_path / "desired.json"
    (blocked / "entry").mkdir(parents=True)
    (tmp_path / "desired.json.damaged" / "entry").mkdir(parents=True)
    assert len(load(tmp_path)) == 5
    assert (tmp_path / "intents.json").exists()


def test_a_damaged_file_is_set_aside_with_a_warning(tmp_path: Path) -> None:
    (tmp_path / "intents.json").write_text('{"v": 1, "intents": [{')
    saved = SavedRecords(str(tmp_path), Log())
    assert saved.load({}).desired == ()
    (warning,) = saved.warnings()
    assert "renamed to intents.json.damaged" in str(warning)
    assert [path.name for path in tmp_path.iterdir()] == ["intents.json.damaged"]
