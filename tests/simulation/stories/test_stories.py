"""Replays each story file and compares the output; `--rewrite` records the current output."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.simulation.stories.clusters import ClusterStoryRunner
from tests.simulation.stories.runner import replay

STORIES = sorted(Path(__file__).parent.rglob("*.txt"))


def test_story_files_are_found() -> None:
    assert STORIES


@pytest.mark.parametrize("story", STORIES, ids=lambda path: path.stem)
def test_story_produces_its_recorded_output(story: Path, pytestconfig: pytest.Config) -> None:
    written = story.read_text(encoding="utf-8")
    replayed = replay(written, ClusterStoryRunner() if story.parent.name == "clusters" else None)
    if pytestconfig.getoption("rewrite", default=False):
        story.write_text(replayed, encoding="utf-8")
    else:
        assert replayed.splitlines() == written.splitlines()


def test_output_line_without_a_command_is_an_error() -> None:
    with pytest.raises(ValueError, match="neither a command"):
        replay("supvisors OPERATION\n")
