"""Finds the text of a `log` check in a program's output, which arrives in pieces."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

#: Colours and other control sequences, links, and the character set codes that `tput sgr0` writes.
_TERMINAL_CODE: Final = re.compile(
    r"\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\a\x1b]*(?:\a|\x1b\\)|\x1b\([0-~]|\x0f"
)
#: The room for an unfinished terminal code at the end of a piece.
_CODE_LENGTH_MAX: Final = 256


class TextSearch:
    """Searches one channel of a process. Terminal codes within the text do not count.

    Args:
        clean: removes whatever else the program has not written itself.
    """

    def __init__(self, text: str, clean: Callable[[str], str] = str) -> None:
        self._text = text
        self._clean = clean
        self._before = ""

    def finds(self, piece: str, *, has_gap: bool = False) -> bool:
        """Return whether the text ends in the next piece, which may follow lost output."""
        searched = self._clean(_TERMINAL_CODE.sub("", piece if has_gap else self._before + piece))
        self._before = searched[-len(self._text) - _CODE_LENGTH_MAX :]
        return self._text in searched
