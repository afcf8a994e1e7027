"""Reading the log of a program piece by piece, over its rotations.

Must not touch: anything but the standard library, since it runs inside supervisord.
Invariants: a piece ends on a whole character; a reader that lost its place is told so.
Tests: tests/shared/test_log_reading.py.
"""

from __future__ import annotations

import codecs
import os
from typing import NamedTuple

from supvisors.shared.files import opened

#: Rotated files among which the place of a reader is looked for.
BACKUPS_MAX = 100


class LogPiece(NamedTuple):
    """A piece of a log, and the place after it.

    Attributes:
        more: the next piece is there already.
        gap: the place that was asked for exists no longer.
    """

    text: str
    offset: int
    inode: int
    more: bool
    gap: bool


def read_piece(path: str, length: int, offset: int, inode: int) -> LogPiece:
    """Return at most `length` bytes of a log, as text.

    Args:
        offset: in bytes; a negative one counts from the end.
        inode: of the file that the offset belongs to, 0 for the present one.

    Raises:
        OSError: the log cannot be read, or is no regular file.
    """
    age = _age_of(path, inode) if inode else 0
    with opened(_rotated(path, age or 0)) as stream:
        info = os.fstat(stream.fileno())
        gap = age is None or offset > info.st_size
        first = 0 if gap else max(0, offset + info.st_size if offset < 0 else offset)
        stream.seek(first)
        data = stream.read(length)
    more = first + len(data) < info.st_size
    if age and not more:
        newer = os.stat(_rotated(path, age - 1)).st_ino
        return LogPiece(data.decode(errors="replace"), 0, newer, more=True, gap=gap)
    decoder = codecs.getincrementaldecoder("utf-8")("replace")
    text = decoder.decode(data)
    unfinished, _ = decoder.getstate()
    return LogPiece(text, first + len(data) - len(unfinished), info.st_ino, more, gap)


def end_of(path: str) -> tuple[int, int]:
    """Return offset and inode of the end of a log; the beginning of one that is not there yet."""
    try:
        info = os.stat(path)
    except OSError:
        return 0, 0
    return info.st_size, info.st_ino


def _age_of(path: str, inode: int) -> int | None:
    """Return how often a file was rotated, None when it is gone."""
    for age in range(BACKUPS_MAX + 1):
        try:
            if os.stat(_rotated(path, age)).st_ino == inode:
                return age
        except FileNotFoundError:
            break
    return None


def _rotated(path: str, age: int) -> str:
    return f"{path}.{age}" if age else path
