"""Replaces a file in `state_dir`, for the plugin and its guard."""

from __future__ import annotations

import contextlib
import os


def replace_file(path: str, data: bytes | None) -> None:
    """Atomically and durably replace a file, or remove it if `data` is None."""
    directory, name = os.path.split(path)
    temporary = os.path.join(directory, f".{name}.new")
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path if data is None else temporary)
    if data is not None:
        with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as stream:
            stream.write(data)
            stream.flush()
            os.fsync(stream.fileno())
        os.replace(temporary, path)

    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
