"""The exit statuses of commands, and helpers that print errors and notices."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Final

from supvisors.client.errors import CommandError
from supvisors.text.plain_text import printable

SUCCESS: Final = 0
FAILURE: Final = 1
#: A shorter value is no secret, and would match unrelated parts of a message.
_SECRET_LENGTH_MIN: Final = 4
#: The names of the variables that `concealed` hides, by value.
_secrets: dict[str, str] = {}


def conceal_in_messages(variables: Mapping[str, str]) -> None:
    """Hide the values of another process's variables, except for booleans and directories."""
    for name, value in variables.items():
        is_public = value.lower() in ("true", "false") or os.path.isdir(value)
        if len(value.strip()) >= _SECRET_LENGTH_MIN and not is_public:
            # A message may quote a value, collapse its spaces, or show one of its elements.
            # An element that could be a word or a path of our own text is hidden only in quotes.
            parts = re.findall(r"[^\s,:]{4,}", value)
            forms = [repr(part) if re.fullmatch("[a-z/-]+", part) else part for part in parts]
            forms += [value, repr(value)[1:-1], " ".join(value.split())]
            _secrets.update({form: name for form in forms if len(form) >= _SECRET_LENGTH_MIN})


def concealed(text: str) -> str:
    """Return a message with `%(ENV_NAME)s` in place of each hidden value."""
    values = sorted(_secrets, key=len, reverse=True)
    # A value of only letters may also be a part of an ordinary word.
    forms = (rf"\b({value})\b" if value.isalpha() else f"({re.escape(value)})" for value in values)
    pattern = re.compile("|".join(forms), re.IGNORECASE)
    names = ["", *(f"%(ENV_{_secrets[value]})s" for value in values)]
    return pattern.sub(lambda match: names[match.lastindex or 0], text)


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
    print(printable(f"supvisors: {' '.join(concealed(text).split())}"), file=sys.stderr)


def print_notice(text: str) -> None:
    """Print a message on standard error, with non-printable characters made visible."""
    print(printable(f"supvisors: {concealed(text)}"), file=sys.stderr, flush=True)
