"""Adding and removing the marked block that `cluster join` writes to a configuration file."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.cli.commands.joining import _with_backup
from supvisors.cli.setup.file_change import FileChange
from supvisors.cli.setup.marked_block import JOIN
from supvisors.client.errors import CommandError

BLOCK = JOIN.around(["[supvisors]"])


@pytest.mark.parametrize("before", [b"", b"[a]\nb = c", b"[a]\r\nb = \xe9\r\n\r\n", b"[a]\n"])
def test_adding_and_removing_the_block_restores_the_file_exactly(
    tmp_path: Path, before: bytes
) -> None:
    real = tmp_path / "real.conf"
    link = tmp_path / "link.conf"
    real.write_bytes(before)
    real.chmod(0o640)
    link.symlink_to(real)
    FileChange(str(link), before, before + BLOCK).apply()
    joined = real.read_bytes()
    assert JOIN.is_in(joined)
    FileChange(str(link), joined, JOIN.removed_from(joined, str(link))).apply()
    assert (real.read_bytes(), real.stat().st_mode & 0o777) == (before, 0o640)
    assert sorted(tmp_path.iterdir()) == [link, real]
    assert link.is_symlink()


def test_text_after_the_block_is_kept_on_removal() -> None:
    assert JOIN.removed_from(b"[a]" + BLOCK + b"[b]\n", "x.conf") == b"[a]\n[b]\n"


def test_removal_fails_when_the_end_marker_is_missing() -> None:
    damaged = b"[a]\n" + BLOCK.replace(JOIN.end, b"[b]\n")
    with pytest.raises(CommandError, match=r"x\.conf lacks the comment.*; <<< end of"):
        JOIN.removed_from(damaged, "x.conf")


def test_a_file_that_was_edited_in_the_meantime_is_not_overwritten(tmp_path: Path) -> None:
    file = tmp_path / "supervisord.conf"
    file.write_bytes(b"[edited]\n")
    with pytest.raises(CommandError, match="was edited"):
        FileChange(str(file), b"[a]\n", b"[a]\n" + BLOCK).apply()
    assert file.read_bytes() == b"[edited]\n"


@pytest.mark.parametrize("before", [b"", b"[program:web]\ncommand = web\n"])
def test_an_option_after_the_block_is_not_left_without_its_section(before: bytes) -> None:
    content = before + JOIN.around(["[supvisors]"]) + b"; mine\n\nuser = nobody\n"
    with pytest.raises(CommandError, match=r"a\.conf has the line 'user = nobody'"):
        JOIN.removed_from(content, "a.conf")


def test_join_keeps_a_private_rules_file_private_and_an_older_backup_intact(tmp_path: Path) -> None:
    rules = tmp_path / "rules.xml"
    rules.write_bytes(b"mine")
    rules.chmod(0o600)
    (tmp_path / "rules.xml.old").write_bytes(b"older")
    change = FileChange(str(rules), b"mine", b"the cluster's")
    for step in _with_backup([change], change):
        step.apply()
    files = {path.read_bytes(): path.stat().st_mode & 0o777 for path in tmp_path.iterdir()}
    assert b"older" in files
    assert files[b"mine"] == 0o600
