"""Following a log that Supervisor's own handler writes."""

from __future__ import annotations

from pathlib import Path

from supervisor import loggers

from supvisors.shared.log_reading import read_piece


def test_every_character_comes_once_over_rotations(tmp_path: Path) -> None:
    path, logger = str(tmp_path / "log"), loggers.getLogger()
    loggers.handle_file(logger, path, "%(message)s", rotating=True, maxbytes=20, backups=10)
    pieces, lines = [read_piece(path, 4, 0, 0)], [f"{n} °C \N{ROCKET}\n" for n in range(15)]
    for line in lines:
        logger.info(line)
    logger.close()
    while len(pieces) == 1 or pieces[-1].more:
        pieces.append(read_piece(path, 4, pieces[-1].offset, pieces[-1].inode))
    assert "".join(each.text for each in pieces) == "".join(lines)
    assert not any(each.gap for each in pieces)


def test_a_lost_place_is_a_gap(tmp_path: Path) -> None:
    path = tmp_path / "log"
    path.write_text("hello")
    end = read_piece(str(path), 100, -2, 0)
    assert (end.text, end.offset, end.gap) == ("lo", 5, False)
    for offset, inode in ((6, end.inode), (2, end.inode + 1)):
        assert read_piece(str(path), 100, offset, inode) == ("hello", 5, end.inode, False, True)
