"""Parses XML into a tree of `Node` objects, which can be edited, and then into plain `Element`s.

The parser fetches no external resources, expands no entities, and rejects document type
declarations. Invalid input never raises anything other than `ConfigError`.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, TypeAlias

from lxml import etree

from supvisors.config import ConfigError, ConfigProblem
from supvisors.rules.diagnostics import Line
from supvisors.rules.table import BYTES_MAX

#: An element or a comment of the XML library, which has no type information.
Node: TypeAlias = Any

SCHEMA: Final = "rules.xsd"
_FIX_SYNTAX: Final = "Check this line and the lines before it"

_BYTE_ORDER_MARK: Final = b"\xef\xbb\xbf"
#: Matches a document type declaration before the first element. The pattern never backtracks, so it
#: runs in linear time.
_DOCTYPE: Final = re.compile(rb"(?>\s+|<\?.*?\?>|<!--.*?-->)*+<!DOCTYPE", re.DOTALL)
_SCHEMA_HINTS: Final = re.compile(
    r"\{http://www\.w3\.org/2001/XMLSchema-instance\}(noNamespaceS|s)chemaLocation"
)


@dataclass(frozen=True, slots=True)
class Element:
    """One XML element.

    Attributes:
        line: the 1-based line number of its start tag.
        text: its own text, without that of its children and without surrounding whitespace.
    """

    tag: str
    line: int
    attributes: Mapping[str, str]
    text: str
    children: tuple[Element, ...]


def parse_root(data: bytes, file: str) -> Node:
    """Parse a rules file, and return its `<root>` element with all comments.

    Args:
        file: the file name for error messages.

    Raises:
        ConfigError: the data is too large, is not well-formed UTF-8 XML, or has a document type or
            another top-level element.
    """
    rejection = _precheck(data)
    if rejection is not None:
        raise _error(file, *rejection)
    parser = etree.XMLParser(
        encoding="utf-8",
        resolve_entities=False,
        load_dtd=False,
        no_network=True,
        huge_tree=False,
    )
    try:
        root = etree.fromstring(data.removeprefix(_BYTE_ORDER_MARK), parser)
    except etree.XMLSyntaxError as error:
        line = error.lineno or 1
        problem = re.sub(
            r", line \d+, column \d+.*", "", error.msg or "the file is empty", flags=re.S
        )
        raise _error(file, line, f"invalid XML: {problem}", _FIX_SYNTAX) from error
    docinfo = root.getroottree().docinfo
    assert docinfo.internalDTD is None, "a document type came through"
    if root.tag != "root":
        problem = f"<{root.tag}>: the top-level element must be <root>"
        raise _error(file, line_of(root, file), problem, "Rename it")
    return root


def schema_errors(root: Node) -> tuple[tuple[int, str], ...]:
    """Return the line and message of each violation of `rules.xsd`."""
    schema = _schema()
    schema.validate(root)
    return tuple((entry.line, str(entry.message)) for entry in schema.error_log)


def serialize(root: Node) -> bytes:
    """Return a tree as the content of a file, with the comments before and after its root."""
    nodes = (*reversed(list(root.itersiblings(preceding=True))), root, *root.itersiblings())
    lines = (etree.tostring(node, encoding="utf-8", xml_declaration=False) for node in nodes)
    return b"\n".join((b'<?xml version="1.0" encoding="UTF-8"?>', *lines, b""))


def _precheck(data: bytes) -> tuple[int | None, str, str] | None:
    """Return (line, error, hint) if the data must not be passed to the parser, otherwise None."""
    if len(data) > BYTES_MAX:
        return (
            None,
            f"the file is larger than {BYTES_MAX} bytes",
            "Check that this is the rules file",
        )
    try:
        data.decode("utf-8")
    except UnicodeDecodeError as error:
        return (
            data.count(b"\n", 0, error.start) + 1,
            "the text is not UTF-8",
            "Save the file as UTF-8",
        )
    if b"\0" in data:
        return (
            data[: data.index(b"\0")].count(b"\n") + 1,
            "the text is not UTF-8",
            "Save the file as UTF-8",
        )
    found = _DOCTYPE.match(data.removeprefix(_BYTE_ORDER_MARK))
    if found:
        return (
            data.count(b"\n", 0, found.end()) + 1,
            "a document type declaration is not allowed",
            "Remove <!DOCTYPE …>",
        )
    return None


def _error(file: str, line: int | None, problem: str, hint: str) -> ConfigError:
    return ConfigError((ConfigProblem.in_file(file, line, problem, hint),))


@functools.cache
def _schema() -> Any:
    text = Path(__file__).with_name(SCHEMA).read_bytes()
    return etree.XMLSchema(etree.fromstring(text))


def element_of(node: Node, file: str) -> Element:
    """Return an immutable copy of an element and its descendants, without comments."""
    return Element(
        str(node.tag),
        line_of(node, file),
        {
            str(name): str(value)
            for name, value in node.attrib.items()
            if not _SCHEMA_HINTS.fullmatch(str(name))
        },
        text_of(node),
        tuple(element_of(child, file) for child in node if isinstance(child.tag, str)),
    )


def line_of(node: Node, file: str) -> Line:
    """Return the line of an element's start tag."""
    return Line.in_file(file, node.sourceline or 1)


def text_of(node: Node) -> str:
    """Return an element's own text, without comments and surrounding white space."""
    texts = [node.text, *(child.tail for child in node)]
    return "".join(text or "" for text in texts).strip(" \t\r\n")


def entries_of(node: Node) -> list[str]:
    """Return the non-empty entries of an element whose text is a comma-separated list."""
    return list(filter(None, (entry.strip(" \t\r\n") for entry in text_of(node).split(","))))


def set_text(node: Node, text: str) -> None:
    """Replace an element's own text, and keep the comments in it."""
    node.text = text
    for child in node:
        child.tail = None
