"""The marked lines of `site join` come and go without a trace."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.cli.conf.joined_block import END, add_block, has_block, remove_block
from supvisors.cli.errors import CommandError


@pytest.mark.parametrize("before", [b"", b"[a]\nb = c", b"[a]\r\nb = \xe9\r\n\r\n", b"[a]\n"])
def test_the_file_is_as_before_byte_for_byte(tmp_path: Path, before: bytes) -> None:
    real, link = tmp_path / "real.conf", tmp_path / "link.conf"
    real.write_bytes(before)
    real.chmod(0o640)
    link.symlink_to(real)
    add_block(str(link), ["[supvisors]"])
    assert has_block(str(real))
    remove_block(str(link))
    assert (real.read_bytes(), real.stat().st_mode & 0o777) == (before, 0o640)
    assert sorted(tmp_path.iterdir()) == [link, real]


def test_what_was_written_behind_the_lines_stays(tmp_path: Path) -> None:
    file = tmp_path / "supervisord.conf"
    file.write_bytes(b"[a]")
    add_block(str(file), ["[supvisors]"])
    file.write_bytes(file.read_bytes() + b"[b]\n")
    remove_block(str(file))
    assert file.read_bytes() == b"[a]\n[b]\n"


def test_nothing_is_removed_without_the_last_mark(tmp_path: Path) -> None:
    file = tmp_path / "supervisord.conf"
    file.write_bytes(b"[a]\n")
    add_block(str(file), ["[supvisors]"])
    file.write_bytes(damaged := file.read_bytes().replace(END, b"[b]\n"))
    with pytest.raises(CommandError, match="has lost the line"):
        remove_block(str(file))
    assert file.read_bytes() == damaged
