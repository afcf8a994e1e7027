"""The client session produces the notifications and cursors that the transcripts specify."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from supvisors.client import sync_session as module
from supvisors.client.sync_session import SyncSession
from supvisors.wire.sync.watermarks import Cursor, CursorError
from tests.support.wire.transcripts import FILES, as_json, frame

TOPICS = ("subscribe", "unsubscribe")


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_session_notifications_and_cursors_match_the_transcript(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    content = json.loads(path.read_text())
    now = 0.0
    clock = SimpleNamespace(monotonic=lambda: now)
    monkeypatch.setattr(module, "time", clock)
    monkeypatch.setattr("secrets.token_hex", lambda _: content["client"])
    begin = content["cursor"] and json.dumps(content["cursor"])
    follower = SyncSession(
        lambda _option, _topic: None,
        lambda _error: None,
        content["headers"],
        begin,
        content["since_ms"],
    )
    for index, step in enumerate(content["steps"]):
        now = step["at"]
        if index == 0:
            follower.start()
        elif not step["in"]:
            follower.wake()
        for message in step["in"]:
            follower.handle([frame(items) for items in message])
        assert pop_notifications(follower) == [
            out for out in step["out"] if not set(out) & set(TOPICS)
        ]
        if "cursor" in step:
            assert follower.cursor == (step["cursor"] and text_of(step["cursor"])), step["comment"]
        if {"foreign_cursor": True} in step["out"]:
            with pytest.raises(CursorError, match="another cluster"):
                follower.pop_notification()
            return


def pop_notifications(follower: SyncSession) -> list[dict[str, Any]]:
    """Return all pending notifications, and check that the cursor never moves backwards."""
    items = []
    before = follower.cursor
    try:
        while (notification := follower.pop_notification()) is not None:
            items.append(as_json(notification))
            assert not is_back(before, follower.cursor)
            before = follower.cursor
    except CursorError:
        items.append({"foreign_cursor": True})
    return items


def is_back(before: str | None, after: str | None) -> bool:
    if before is None or after is None:
        return False
    old = Cursor.decode(before)
    new = Cursor.decode(after)
    return (
        old.journal == new.journal
        and new.seq >= old.seq
        and (new.told or new.seq) < (old.told or old.seq)
    )


def text_of(cursor: dict[str, Any]) -> str:
    return Cursor.decode(json.dumps(cursor)).encode()
