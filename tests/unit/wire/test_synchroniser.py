"""The transcripts of the synchroniser, which other languages run as well.

`pytest --rewrite tests/unit/wire/test_synchroniser.py tests/simulation/stories` records the
outcomes as they are now.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

import pytest
from jsonschema import Draft202012Validator

from supvisors.wire import HEADERS
from supvisors.wire.sync.synchroniser import Synchroniser
from supvisors.wire.sync.watermarks import Cursor
from tests.support.wire.transcripts import FILES, FOUND, Run, load, names, rewritten, written
from tests.support.wire.vectors import SCHEMAS, WIRE
from tests.support.wire.vectors import load as load_json

#: The scenarios for which wire/README.md promises a transcript.
PROMISED: Final = {
    "join",
    "late-join",
    "gap",
    "lost-tail",
    "dropped-snapshot",
    "publisher-restart",
    "agent-restart",
    "replay-cursor",
    "replay-gone",
    "duplicates",
    "reordered",
}

each = pytest.mark.parametrize("path", FILES, ids=names(FILES))


@each
def test_the_synchroniser_produces_the_outputs_of_each_transcript(
    path: Path, pytestconfig: pytest.Config
) -> None:
    content = load(path)
    if pytestconfig.getoption("rewrite", default=False):
        path.write_text(written(rewritten(content)), encoding="utf-8")
    run = Run(content)
    for step in content["steps"]:
        found = run.step(step)
        for key in FOUND:
            if key in step:
                assert found[key] == step[key], step["comment"]


@pytest.mark.slow
@each
def test_each_transcript_matches_the_schema_and_has_comments(path: Path) -> None:
    schema = load_json(SCHEMAS / "transcript.json")
    Draft202012Validator.check_schema(schema)
    content = load(path)
    Draft202012Validator(schema).validate(content)
    assert path.read_text(encoding="utf-8") == written(content)
    assert all(step["comment"][-1] in ".:" for step in content["steps"])


def test_a_relative_start_time_uses_the_clock_of_the_publisher() -> None:
    """A client with a wrong clock still gets the same events for the last few hours."""
    (path,) = (path for path in FILES if path.stem == "replay-since")
    content = load(path)
    run = Run(content)
    # `t` of its snapshot
    since_ms = content["since_ms"]
    now_ms = 1_700_000_000_000
    run.machine = Synchroniser("c1", content["headers"], ago_ms=now_ms - since_ms)
    for step in content["steps"]:
        assert run.step(step)["out"] == step["out"]


@each
def test_transcripts_never_subscribe_twice_or_unsubscribe_without_subscribing(path: Path) -> None:
    held: set[str] = set()
    for step in load(path)["steps"]:
        for output in step["out"]:
            match output:
                case {"subscribe": topic}:
                    assert topic not in held, step["comment"]
                    held.add(topic)
                case {"unsubscribe": topic}:
                    held.remove(topic)


def test_all_required_scenarios_have_a_transcript() -> None:
    assert set(names(FILES)) >= PROMISED


def test_every_output_kind_occurs_in_a_transcript_and_is_documented() -> None:
    kinds = {
        next(iter(out)) for path in FILES for step in load(path)["steps"] for out in step["out"]
    }
    schema = load_json(SCHEMAS / "transcript.json")
    forms = schema["$defs"]["output"]["oneOf"]
    assert kinds == {form["required"][0] for form in forms}
    page = (WIRE / "README.md").read_text(encoding="utf-8")
    assert all(f'"{output}":' in page for output in kinds)


@pytest.mark.parametrize(
    ("headers", "cursor", "since_ms"),
    [
        ((), None, None),
        (("process", "nonsense"), None, None),
        (HEADERS, Cursor("j", 1, {}), 1),
        (("process",), Cursor("j", 1, {}), None),
        (("process",), None, 0),
    ],
)
def test_contradictory_arguments_are_rejected(
    headers: tuple[str, ...], cursor: Cursor | None, since_ms: int | None
) -> None:
    with pytest.raises(ValueError, match=r"header|cannot be combined"):
        Synchroniser("c", headers, cursor, since_ms)
