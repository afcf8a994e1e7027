"""Runs the follower programs of the Python, Java and C++ clients side by side."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.support.client.builds import build_release
from tests.support.client.followers import Follower, Followers
from tests.support.client.java import FOLLOW_CLUSTER, jar
from tests.support.tree import ROOT

EXAMPLES: Final = ROOT / "examples"

Make = Callable[[int], Followers]


def commands_of_all() -> dict[str, tuple[str, ...]]:
    """Return the command line of the follower program for each language."""
    return {
        "python": (sys.executable, str(EXAMPLES / "follow_cluster.py")),
        "java": ("java", "-cp", str(jar()), FOLLOW_CLUSTER),
        "cpp": (str(build_release() / "examples" / "follow_cluster"),),
    }


@pytest.fixture
def make(tmp_path: Path) -> Iterator[Make]:
    """Makes three followers of a port; they are killed at the end."""
    made: list[Followers] = []
    commands = commands_of_all()

    def make(port: int) -> Followers:
        each = (Follower(name, argv, port, tmp_path) for name, argv in commands.items())
        made.append(Followers(each))
        return made[-1]

    yield make
    for followers in made:
        followers.kill()


def wait_for_events(followers: Followers, count: int) -> None:
    """Wait until each follower has received this many more events."""
    had = [len(received.ids) for received in followers.received()]
    followers.wait(
        lambda: all(
            len(received.ids) >= before + count
            for received, before in zip(followers.received(), had, strict=True)
        ),
        f"{count} events more",
    )
