"""How a command fails."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

from supvisors.shared.plain_text import printable

SUCCESS: Final = 0
FAILURE: Final = 1
USAGE: Final = 2


class CommandError(Exception):
    """A command cannot do what it was asked for; it ends with `FAILURE`.

    Its text is one line, `problem. Hint: cure`, and is shown to the user as it is.

    Attributes:
        fault: the name of the XML-RPC fault that caused it, such as `BAD_NAME`, or ''.
    """

    def __init__(self, problem: str, hint: str = "", *, fault: str = "") -> None:
        text = problem or hint
        if problem and hint:
            # A problem that quotes another error may already end with a hint.
            separator = "; " if ". Hint: " in problem else ". Hint: "
            text = f"{problem.removesuffix('.')}{separator}{hint}"
        super().__init__(text)
        self.fault = fault


@contextmanager
def until_reader_leaves() -> Iterator[None]:
    """End quietly once standard output is closed, as `head` closes it."""
    try:
        yield
        sys.stdout.flush()
    except BrokenPipeError:
        # What is still buffered would fail again when the interpreter ends.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def complain(text: str) -> None:
    """Say in one line on standard error what went wrong, after what was said before it."""
    with suppress(CommandError), until_reader_leaves():
        pass  # what was said before goes out before
    print(printable(f"supvisors: {' '.join(text.split())}"), file=sys.stderr)
