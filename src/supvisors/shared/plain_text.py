"""Texts from anywhere, such that they neither steer a terminal nor forge a line.

Invariants: nothing is cut or added, so that columns stay where they are.

A name, a cause or what a program wrote may hold an ESC, which colours, moves or renames the
terminal of whoever reads it; or a line end, after which anything looks like another line of a log.
"""

from __future__ import annotations

import json
import re

#: First of the signs that Unicode has for control characters, in their order: U+241B is for ESC.
CONTROL_PICTURES = 0x2400
FIRST_PRINTABLE = 0x20
DELETE = 0x7F
#: Characters that XML does not have; a caller could not read an answer that holds one. With them
#: the control characters that it has, but that steer a terminal: supervisorctl shows all of it.
#: The pattern is compiled on first use, because that takes 1 ms and few commands need it.
UNFIT = r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\ud800-\udfff\ufffe\uffff]"


def printable(text: str) -> str:
    """Return a text with signs in the place of all that cannot be seen, line ends too."""
    return text if text.isprintable() else "".join(map(_sign, text))


def printable_lines(text: str) -> str:
    """Return the same of a text that keeps its line ends and tabs."""
    if text.isprintable():
        return text
    return "".join(char if char in "\n\t" else _sign(char) for char in text)


def in_xml(text: str) -> str:
    """Return a text with signs in the place of what XML does not have.

    Those are control characters, such as the ESC that colours the output of a program, and
    halves of characters. Line ends stay.
    """
    return text if text.isprintable() else re.sub(UNFIT, lambda match: printable(match[0]), text)


def json_text(value: object, indent: int | None = None) -> str:
    """Return a value as JSON that people can read, escaped where they could not."""
    text = json.dumps(value, indent=indent, ensure_ascii=False)
    is_plain = printable_lines(text) == text
    return text if is_plain else json.dumps(value, indent=indent)


def _sign(char: str) -> str:
    code = ord(char)
    if char.isprintable():
        return char
    if code < FIRST_PRINTABLE:
        return chr(CONTROL_PICTURES + code)
    return "\N{SYMBOL FOR DELETE}" if code == DELETE else "\N{REPLACEMENT CHARACTER}"
