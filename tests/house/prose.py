"""The rules of our English that a program can check; CONTRIBUTING.md has all of them."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

WORDS_MAX = 25

#: Code in a page, and a table of examples in a help text.
_BLOCK = re.compile(r"^ *```.*?^ *```$|\x08\n.*?(?=\n\n|\Z)", re.M | re.S)
#: Code, quotations and link targets count as one word, whatever they hold.
_QUOTED = re.compile(r"`[^`]*`|\"[^\"\n]*\"|(?<=\])\([^)\s]*\)")
_HEADING = re.compile(r"^#+ .*$", re.M)
#: An empty line, a cell of a table, an item of a list, a label of a card or of an argument.
_BREAK = re.compile(
    r"\n\s*\n|\||^ *(?:[-*]|\d+\.) |^ +[\w*.]+(?:, [\w.]+)*: "
    r"|^(?:Holds|Must not touch|Invariants|Tests|Source|Args|Attributes|Returns|Yields|Raises):",
    re.M,
)
_END = re.compile(r"(?<=[.;?!])\**\s+")
_BARE_SUBJECT = re.compile(r"\W*(?:who|whoever|whose|whom)\b", re.I)
_PERSON = re.compile(r"\b(?:he|him|his|himself)\b", re.I)


def docstrings(source: str) -> str:
    """Return all docstrings of a module as one text."""
    kinds = (ast.Module, ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)
    nodes = (node for node in ast.walk(ast.parse(source)) if isinstance(node, kinds))
    return "\n\n".join(ast.get_docstring(node) or "" for node in nodes)


def sentences(text: str) -> Iterator[str]:
    """Yield the sentences of a page or a docstring; a semicolon ends one too."""
    plain = _QUOTED.sub("…", _HEADING.sub("", _BLOCK.sub("", text)))
    for paragraph in _BREAK.split(plain):
        yield from filter(None, _END.split(" ".join(paragraph.split())))


def prose_faults(path: str, text: str) -> list[str]:
    """Find sentences that are too long, have two colons, or lack a noun for their subject."""
    return [f"{path}: {why}: {each}" for each in sentences(text) if (why := _fault(each))]


def _fault(sentence: str) -> str:
    if len(sentence.split()) > WORDS_MAX:
        return f"more than {WORDS_MAX} words"
    if sentence.count(": ") > 1:
        return "two colons"
    if _BARE_SUBJECT.match(sentence) and not sentence.endswith("?"):
        return "no noun for a subject"
    return "'it' or 'they' is meant" if _PERSON.search(sentence) else ""
