"""The errors of `-s URL`. test_member_commands.py uses it with a real server."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cli.harness import run


@pytest.mark.parametrize(
    ("line", "status", "text"),
    [
        ("status -s supervisord.conf", 2, "neither http://HOST:PORT nor unix:///PATH"),
        ("-c supervisord.conf status -s http://alpha:9001", 2, "-s cannot be combined with -c"),
        ("-s http://alpha:9001 rules apply -c supervisord.conf", 2, "cannot be combined"),
        ("status -s http://alpha:port", 1, "not a valid URL"),
        ("status -s http://ann:secret@alpha:9001", 1, "SUPVISORS_PASSWORD"),
        ("rules -s unix:///nowhere/supervisor.sock apply", 1, "check the URL"),
        ("-s http://alpha:9001 check", 1, "-c CONF instead of -s URL"),
        ("-s http://alpha:9001 init", 1, "-c CONF instead of -s URL"),
    ],
)
def test_an_unusable_url_is_rejected_with_a_fix(
    line: str, status: int, text: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    done = run(*line.split())
    assert (done.returncode, done.stdout) == (status, "")
    assert text in done.stderr
    assert "secret" not in done.stderr
    assert list(tmp_path.iterdir()) == []
