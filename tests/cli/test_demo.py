"""The demo names a command that its reader can type."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

import pytest

from supvisors.cli.demo import demo
from supvisors.cli.demo.hosts import SupervisordHost
from supvisors.cli.errors import CommandError


@pytest.mark.parametrize(
    ("called_as", "found", "named"),
    [
        (".venv/bin/supvisors", None, ".venv/bin/supvisors"),
        (".venv/bin/supvisors", "/usr/bin/supvisors", "supvisors"),
        ("supvisors/cli/__main__.py", None, "supvisors"),
    ],
)
def test_it_names_itself_as_a_shell_finds_it(
    called_as: str, found: str | None, named: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys, "argv", [called_as, "demo"])
    monkeypatch.setattr(shutil, "which", lambda _: found)
    assert demo._command() == named


@pytest.mark.parametrize("has_ended", [True, False])
def test_it_tells_a_supervisord_that_has_ended_from_a_slow_start(
    has_ended: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = SupervisordHost("alpha", tmp_path, 10_000)
    monkeypatch.setattr(SupervisordHost, "has_ended", lambda _: has_ended)
    with pytest.raises(CommandError) as error:
        demo._check([host], is_heard=False)
    words = "exited unexpectedly" if has_ended else "this machine is overloaded"
    assert words in str(error.value)
    assert str(error.value).endswith("was: (the log is empty)")


def test_a_cluster_is_refused_without_its_server_or_its_extra(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(sys, "executable", str(tmp_path / "python"))
    with pytest.raises(CommandError, match=r"needs the program nats-server. Hint: install 2\.11"):
        demo.demo(cluster=True)
    monkeypatch.setitem(sys.modules, "nkeys", None)
    with pytest.raises(CommandError, match=r"-m pip install 'nats-py.*' 'nkeys"):
        demo.demo(cluster=True)
