"""Makes untrusted text safe for terminals, logs and XML.

A name, a cause or a program's output may contain an escape sequence that controls the reader's
terminal, or a newline that forges a log entry. Each such character is replaced with exactly one
visible symbol, so columns stay aligned.
"""

from __future__ import annotations

import json
import re

#: The start of Unicode's Control Pictures block. For example, U+241B represents ESC (0x1B).
CONTROL_PICTURES = 0x2400
FIRST_PRINTABLE = 0x20
DELETE = 0x7F
#: Characters that are invalid in XML and would make a response unparsable, and the control
#: characters that XML allows but supervisorctl would print unescaped. The pattern is compiled on
#: first use, because that takes 1 ms and few commands need it.
UNFIT = r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\ud800-\udfff\ufffe\uffff]"


def printable(text: str) -> str:
    """Replace non-printable characters, including newlines, with visible symbols."""
    return text if text.isprintable() else "".join(map(_symbol, text))


def printable_lines(text: str) -> str:
    """Replace non-printable characters, except newlines and tabs, with visible symbols."""
    if text.isprintable():
        return text
    return "".join(char if char in "\n\t" else _symbol(char) for char in text)


def in_xml(text: str) -> str:
    """Replace control characters and lone surrogates with visible symbols, for use in XML.

    Newlines, carriage returns and tabs are kept.
    """
    return text if text.isprintable() else re.sub(UNFIT, lambda match: printable(match[0]), text)


def json_text(value: object, indent: int | None = None) -> str:
    """Return a value as JSON, escaping non-ASCII text only if some of it is not printable."""
    text = json.dumps(value, indent=indent, ensure_ascii=False)
    is_plain = printable_lines(text) == text
    return text if is_plain else json.dumps(value, indent=indent)


def _symbol(char: str) -> str:
    code = ord(char)
    if char.isprintable():
        return char
    if code < FIRST_PRINTABLE:
        return chr(CONTROL_PICTURES + code)
    return "\N{SYMBOL FOR DELETE}" if code == DELETE else "\N{REPLACEMENT CHARACTER}"
