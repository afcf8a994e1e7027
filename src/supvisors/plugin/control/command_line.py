"""Keep the command lines of programs out of the messages that leave supervisord.

A command line may contain a password, and Supervisor quotes it in some errors. These errors spread
to events, the journal, plans, warnings and hooks, all of which any caller may read. The command
line is therefore removed here, before the agent receives the text. Supervisor's own log and
`supervisorctl status` keep the full text.
"""

from __future__ import annotations

import re
import shlex
from contextlib import suppress
from typing import Final

HIDDEN: Final = "(not shown; run 'supervisorctl start' on the process's host to see it)"
#: A first word with other characters may be `PASSWORD=x`, or a whole command line in quotes.
_PROGRAM_NAME: Final = re.compile(r"[\w./+-]+")


def without_command_line(text: str, command: str) -> str:
    """Return an error message of Supervisor without the quoted `command` of the program.

    A plain program name or path remains, because it explains most errors.
    """
    quoted = [command]
    with suppress(ValueError):
        quoted += shlex.split(command)[:1]
    for words in quoted:
        if not _PROGRAM_NAME.fullmatch(words):
            text = text.replace(repr(words), HIDDEN)
    return text


def shown_executable(command: str) -> str:
    """Return the executable of a valid command if that is a plain name or path, otherwise ''."""
    word = shlex.split(command)[0]
    return word if _PROGRAM_NAME.fullmatch(word) else ""
