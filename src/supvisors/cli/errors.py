"""The exit statuses of commands, and helpers that print errors and notices."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

from supvisors.client.errors import CommandError
from supvisors.shared.plain_text import printable

SUCCESS: Final = 0
FAILURE: Final = 1


@contextmanager
def suppress_broken_pipe() -> Iterator[None]:
    """Leave the block silently if standard output is closed, for example by `head`."""
    try:
        yield
        sys.stdout.flush()
    except BrokenPipeError:
        # Otherwise the buffered output would fail again when the interpreter exits.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def print_error(text: str) -> None:
    """Print a message as one line on standard error, after flushing standard output."""
    with suppress(CommandError), suppress_broken_pipe():
        pass  # leaving the block flushes standard output
    print(printable(f"supvisors: {' '.join(text.split())}"), file=sys.stderr)


def print_notice(text: str) -> None:
    """Print a message on standard error, with non-printable characters made visible."""
    print(printable(f"supvisors: {text}"), file=sys.stderr, flush=True)
