"""Tests that unsafe NATS settings are rejected with a hint."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from supvisors.storage.credentials import nats_problems
from tests.support.settings import parse

SEED = "SU" + "A" * 56


def faults(server: str = "nats://n1", **options: str) -> list[str]:
    settings, _ = parse({"cluster": server, "directors": "d1", **options})
    return [str(fault) for fault in nats_problems(settings, lambda _option: ("my.conf", 7))]


def test_remote_nats_server_requires_credentials() -> None:
    assert faults("nats://127.0.0.1") == []
    (fault,) = faults()
    assert fault.startswith("my.conf:7: [supvisors] cluster = 'nats://n1:4222': without a")


@pytest.mark.parametrize(
    ("text", "mode", "words"),
    [
        (SEED, 0o600, ""),
        (f"-----BEGIN USER NKEY SEED-----\n{SEED}\n------END", 0o400, ""),
        (SEED, 0o640, "other users can read it (mode 0640). Run 'chmod 600 "),
        ("U" + "A" * 55, 0o600, "it contains no NATS user nkey seed"),
        (None, 0, "No such file or directory). Run 'supvisors keys nats --init'"),
    ],
)
def test_credentials_file_must_hold_a_seed_and_be_private(
    tmp_path: Path, text: str | None, mode: int, words: str
) -> None:
    path = tmp_path / "nats.nk"
    if text is not None:
        path.write_text(f"{text}\n")
        path.chmod(mode)
    found = faults(cluster_credentials=str(path))
    assert [words in fault for fault in found] == [True] * bool(words)
    assert SEED not in str(found)


def test_a_missing_credential_is_temporary_and_an_invalid_one_is_not(tmp_path: Path) -> None:
    path = tmp_path / "nats.nk"
    settings, _ = parse(
        {"cluster": "nats://n1", "directors": "d1", "cluster_credentials": str(path)}
    )
    assert [fault.is_temporary for fault in nats_problems(settings, lambda _: ("", 1))] == [True]
    path.write_text("no seed")
    assert [fault.is_temporary for fault in nats_problems(settings, lambda _: ("", 1))] == [False]


@pytest.mark.slow
def test_missing_nats_package_gives_an_installation_hint() -> None:
    program = (
        "import sys; sys.modules['nats'] = None\n"
        f"import runpy; print(runpy.run_path({__file__!r})['faults']('nats://127.0.0.1'))"
    )
    output = subprocess.check_output([sys.executable, "-c", program], text=True, timeout=120)
    assert "not installed: nats. " in output
    assert f"{sys.executable} -m pip install \\'nats-py" in output
