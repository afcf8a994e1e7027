"""The lines that `supvisors cluster join` adds to a configuration, and their removal.

Must not touch: what the lines say.
Invariants: the removal gives the bytes of before. A file keeps its owner and its mode, and is whole
at every moment.
Tests: tests/cli/test_joined_block.py.

Supervisor takes two sections of one name as one, and the later option wins. So the lines only
need to stand at the end of the file.
"""

from __future__ import annotations

import os
import stat
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from supvisors.cli.errors import CommandError

BEGIN: Final = (
    b"\n; >>> written by 'supvisors cluster join', removed by 'supvisors cluster leave'\n"
)
END: Final = b"; <<< end of what 'supvisors cluster join' wrote\n"


def has_block(file: str) -> bool:
    """Tell whether a file has the lines."""
    return BEGIN in _read(file)


def check_writable(file: str) -> None:
    """Refuse a file that this user cannot replace.

    Raises:
        CommandError: it is one.
    """
    path = os.path.realpath(file)
    if not (os.access(path, os.W_OK) and os.access(os.path.dirname(path), os.W_OK)):
        raise CommandError(f"{file} cannot be written", "run this as its owner, or as root")


def add_block(file: str, lines: Sequence[str]) -> None:
    """Append lines between the marks."""
    text = "".join(f"{line}\n" for line in lines)
    _replace(file, _read(file) + BEGIN + text.encode() + END)


def without_block(file: str) -> bytes:
    """Return the content of a file without the marks, and without what is between them.

    Raises:
        CommandError: the last mark is missing.
    """
    before, _, rest = _read(file).partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        cure = f"write it again below them: {END.decode().strip()}"
        raise CommandError(f"{file} has lost the line that ends the lines of the site", cure)
    return before + b"\n" * bool(after and before and not before.endswith(b"\n")) + after


def remove_block(file: str) -> None:
    """Let a file be what `without_block` returns."""
    _replace(file, without_block(file))


def _read(file: str) -> bytes:
    try:
        return Path(file).read_bytes()
    except OSError as error:
        cure = "run this as its owner, or as root"
        raise CommandError(f"{file} cannot be read ({error.strerror})", cure) from error


def _replace(file: str, data: bytes) -> None:
    path, begun = os.path.realpath(file), ""
    try:
        info = os.stat(path)
        descriptor, begun = tempfile.mkstemp(prefix=".", dir=os.path.dirname(path))
        with open(descriptor, "wb") as stream:
            os.fchown(descriptor, info.st_uid, info.st_gid)
            os.fchmod(descriptor, stat.S_IMODE(info.st_mode))
            stream.write(data)
            stream.flush()
            os.fsync(descriptor)
        os.replace(begun, path)
    except OSError as error:
        with suppress(OSError):
            os.unlink(begun)
        cure = "run this again as its owner or as root, with room on the disk"
        raise CommandError(f"{file} cannot be written ({error.strerror})", cure) from error
