"""Numbers the formats of stored state, and reports a file that only a later version can read.

Each file names its format. The number rises when an earlier version would misread the file. A new
field with a default needs no new number, but a new sample; see docs/internals/storage.md.
"""

from __future__ import annotations

import json
import os
from typing import Final

from supvisors import __version__
from supvisors.domain.notice import Notice
from supvisors.files.reading import read_whole

#: The newest format of any file. A file that has not changed since an earlier one keeps its number.
FORMAT: Final = 2
#: The file in `state_dir` that names the version which has written the newest format there.
WRITER_FILE: Final = "format.json"
_WRITER_BYTES_MAX: Final = 4096


class NewerFormatError(Exception):
    """A later version of Supvisors has written the data, which must therefore not be changed."""

    def __init__(self, found: int) -> None:
        super().__init__(f"it has format {found}, which Supvisors {__version__} cannot read")

    def notice(self, state_dir: str, name: str, consequence: str) -> Notice:
        """Return the warning about the file `name` in `state_dir`."""
        path = os.path.join(state_dir, name)
        needed = later_writer(state_dir)
        return Notice(
            "newer_format",
            f"{path} is left unchanged, because {self}. Meanwhile, {consequence}",
            f"install {f'Supvisors {needed} or later' if needed else 'a later version'}. To give "
            f"up its content instead, rename it to {name}.damaged and restart supervisord",
            path,
        )


def check_format(found: int, newest: int = FORMAT) -> None:
    """Raise `NewerFormatError` if a file's format is above the `newest` one of its kind."""
    if found > newest:
        raise NewerFormatError(found)


def own_writer_record() -> bytes:
    """Return this version's content for `WRITER_FILE`."""
    return json.dumps({"format": FORMAT, "version": __version__}).encode()


def later_writer(state_dir: str) -> str:
    """Return the version that has written a newer format in `state_dir`, or '' if none is known."""
    try:
        record = json.loads(read_whole(os.path.join(state_dir, WRITER_FILE), _WRITER_BYTES_MAX))
        return str(record["version"]) if record["format"] > FORMAT else ""
    except (OSError, ValueError, LookupError, TypeError):
        return ""
