"""The marker in `state_dir` that shows whether the last events of a supervisord may be lost.

Events are lost if supervisord ends before its agent has stored them, as after a kill or a power
cut. Their number is unknown, so the next supervisord skips the event number 1. All agents and
clients then report that event as missed.

The marker is an empty file that changes its name, which also works on a full disk:

- `events.open`: a supervisord may have events that are not in the journal.
- `events.complete`: the journal has all events up to the end of a shutdown.

Neither exists before the first start. All functions wait for the disk, and can raise `OSError`.
"""

from __future__ import annotations

import os
from typing import Final

from supvisors.files.writing import sync_directory

OPEN_NAME: Final = "events.open"
COMPLETE_NAME: Final = "events.complete"


def mark_open(directory: str) -> None:
    """Durably record that events can be lost from now on.

    Raises:
        FileExistsError: the marker is still open.
        FileNotFoundError: the directory does not exist.
    """
    path = os.path.join(directory, OPEN_NAME)
    try:
        os.rename(os.path.join(directory, COMPLETE_NAME), path)
    except FileNotFoundError:
        os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600))
    sync_directory(directory)


def mark_complete(directory: str) -> None:
    """Record that the journal has committed the last events of a supervisord."""
    os.rename(os.path.join(directory, OPEN_NAME), os.path.join(directory, COMPLETE_NAME))
    sync_directory(directory)
