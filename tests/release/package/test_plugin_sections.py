"""The script that disables our sections before the package is removed."""

from __future__ import annotations

import os
import runpy
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.tree import ROOT

SCRIPT = runpy.run_path(str(ROOT / "packaging/debian/plugin_sections.py"))
MARK = SCRIPT["MARK"]
FACTORY = "supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface\n"
PLUGIN = f"[rpcinterface:supvisors]\n{FACTORY}"
MAIN = "[supervisord]\n[include]\nfiles = %(here)s/*.ini\n"


@pytest.fixture(autouse=True)
def private_files() -> Iterator[None]:
    """Create files that other users cannot write, because the script skips all others."""
    before = os.umask(0o022)
    yield
    os.umask(before)


def write(directory: Path, main: str, included: str) -> None:
    (directory / "main.conf").write_bytes(main.encode())
    (directory / "part.ini").write_bytes(included.encode())


def edit(directory: Path, *, enable: bool = False) -> list[str]:
    configuration = SCRIPT["read_files"](directory / "main.conf")
    return [file.name for file in SCRIPT["edit"]([configuration], enable=enable)]


def snapshot(directory: Path) -> dict[str, tuple[bytes, int]]:
    return {file.name: (file.read_bytes(), file.lstat().st_mode) for file in directory.iterdir()}


def active_lines(directory: Path) -> list[str]:
    text = (directory / "main.conf").read_text() + (directory / "part.ini").read_text()
    return [line for line in text.splitlines() if not line.startswith(MARK)]


@pytest.mark.parametrize(
    ("in_main", "included"),
    [
        ("", PLUGIN),
        (PLUGIN, ""),
        (PLUGIN.replace("\n", "\r\n"), ""),
        ("", PLUGIN.rstrip()),
        ("", PLUGIN.replace(":supvisors]", ":cluster] ; any name works").replace("= ", ":\n  ")),
        ("[rpcinterface:supvisors]\nxmlrpc_commands = all\n", PLUGIN),
        ("[ctlplugin:x]\nsupervisor.ctl_factory = supvisors.supervisorctl:make\n", PLUGIN),
        ("[program:supvisors]\ncommand = python -m supvisors.agent\n", PLUGIN),
    ],
)
def test_only_our_sections_are_disabled_and_then_restored_exactly(
    tmp_path: Path, in_main: str, included: str
) -> None:
    others = "[supvisors]\n; é\n[rpcinterface:other]\nsupervisor.rpcinterface_factory = other:f\n"
    write(tmp_path, MAIN + in_main + others, included)
    (tmp_path / "part.ini").chmod(0o640)
    before = snapshot(tmp_path)
    assert edit(tmp_path)
    assert active_lines(tmp_path) == (MAIN + others).splitlines()
    assert edit(tmp_path) == []
    assert edit(tmp_path, enable=True)
    assert snapshot(tmp_path) == before


def test_symlinked_configuration_file_stays_a_symlink_after_editing(tmp_path: Path) -> None:
    (tmp_path / "main.conf").write_text(MAIN)
    (tmp_path / "target").write_text(PLUGIN)
    (tmp_path / "part.ini").symlink_to("target")
    assert edit(tmp_path) == ["target"]
    assert (tmp_path / "part.ini").is_symlink()


@pytest.mark.parametrize(
    ("main", "included", "fact"),
    [
        (f"{MAIN}[group:all]\nprograms = web, supvisors\n", PLUGIN, r"\[group:all\]"),
        (MAIN + PLUGIN, "no section\n", "part.ini"),
        (MAIN.replace("%(here)s", "%(ENV_NOT_SET)s"), PLUGIN, "ENV_NOT_SET"),
        (f"{MAIN}[rpcinterface:supvisors]\n  {FACTORY}  [program:web]\n", "", "indentation"),
    ],
)
def test_no_file_changes_if_the_edited_configuration_might_be_invalid(
    tmp_path: Path, main: str, included: str, fact: str
) -> None:
    write(tmp_path, main, included)
    before = snapshot(tmp_path)
    with pytest.raises(SCRIPT["UnsafeError"], match=fact):
        edit(tmp_path)
    assert snapshot(tmp_path) == before


def test_no_file_changes_if_one_is_read_only(tmp_path: Path) -> None:
    write(tmp_path, MAIN + PLUGIN, PLUGIN)
    (tmp_path / "part.ini").chmod(0o444)
    before = snapshot(tmp_path)
    with pytest.raises(SCRIPT["UnsafeError"], match=r"part.ini.*read-only"):
        edit(tmp_path)
    assert snapshot(tmp_path) == before


def test_the_first_file_is_restored_if_the_second_cannot_be_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def replace(source: str, target: Path) -> None:
        os.rename(source, tmp_path if target.name == "part.ini" else target)

    write(tmp_path, MAIN + PLUGIN, PLUGIN)
    before = snapshot(tmp_path)
    monkeypatch.setattr(os, "replace", replace)
    with pytest.raises(SCRIPT["UnsafeError"], match=r"part\.ini"):
        edit(tmp_path)
    assert snapshot(tmp_path) == before


def test_disabled_lines_are_not_restored_if_their_section_header_was_deleted(
    tmp_path: Path,
) -> None:
    write(tmp_path, MAIN, f"[program:web]\ncommand = web\n{MARK}command = agent\n")
    with pytest.raises(SCRIPT["UnsafeError"], match="edited"):
        edit(tmp_path, enable=True)


@pytest.mark.parametrize(
    "command",
    [
        "chmod g+w real/deep/part",
        "chmod o+w real/deep",
        "chmod o+wt real/deep",
        "chmod o+w real",
        "chmod o+w links",
        pytest.param("chown 1 real/deep/part", marks=pytest.mark.needs("root")),
        pytest.param("chown 1 real", marks=pytest.mark.needs("root")),
        pytest.param("chown 1 links", marks=pytest.mark.needs("root")),
    ],
)
def test_an_included_file_is_skipped_if_another_user_can_change_or_replace_it(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], command: str
) -> None:
    (tmp_path / "main.conf").write_text(MAIN + PLUGIN)
    (tmp_path / "real/deep").mkdir(parents=True)
    (tmp_path / "real/deep/part").write_text(PLUGIN)
    (tmp_path / "links").mkdir()
    (tmp_path / "links/part").symlink_to("../real/deep/part")
    (tmp_path / "part.ini").symlink_to("links/part")
    subprocess.run(command.split(), cwd=tmp_path, check=True)
    assert edit(tmp_path) == ["main.conf"]
    assert "part.ini was skipped" in capsys.readouterr().out


def test_the_password_is_not_sent_to_a_socket_that_another_user_can_replace(tmp_path: Path) -> None:
    main = tmp_path / "main.conf"
    main.write_text("[unix_http_server]\nfile = %(here)s/run/s\n[supervisorctl]\npassword = p\n")
    (tmp_path / "run").mkdir()
    (tmp_path / "run").chmod(0o777)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "run/s"))
        listener.listen()
        listener.setblocking(False)
        SCRIPT["stop_our_programs"](main, SCRIPT["read_files"](main))
        with pytest.raises(BlockingIOError):
            listener.accept()


def test_removal_names_the_programs_that_stop_and_those_that_would_start_twice() -> None:
    shop = ROOT / "examples/shop.conf"
    plain = "[program:tool]\ncommand = true\n[program:db]\nfailover = together\nautostart = no\n"
    plain += "self_fence = auto\n"
    sections = SCRIPT["_parse"]({shop: shop.read_text() + plain})

    stopped, started = SCRIPT["consequences"](sections)

    assert "a number, as in [program:db], can stop" in stopped
    assert "starts [program:redis], [program:web], [program:worker], even if" in started


def test_removal_names_each_scheduled_job_with_autostart_once() -> None:
    text = (
        "[program:backup]\nschedule = 0 4 * * *\n"
        "[group:shop]\nprograms = report\nfailover = together\n"
        "[program:report]\nschedule = 30 2 * * *\n"
    )
    _, started = SCRIPT["consequences"](SCRIPT["_parse"]({Path("jobs.conf"): text}))

    assert "starts [program:backup], [program:report], even if" in started
