"""Parses XML into plain `Element` objects. This is the only module that uses the XML library.

The parser fetches no external resources, expands no entities, and rejects document type
declarations. Invalid input never raises anything other than `ConfigError`.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Mapping
from dataclasses import dataclass
from importlib import resources
from typing import Any, Final

from lxml import etree

from supvisors.config import ConfigError, ConfigProblem
from supvisors.rules.table import BYTES_MAX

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


@dataclass(frozen=True, slots=True)
class Document:
    """A well-formed XML document.

    Attributes:
        schema_errors: the line and message of each violation of `rules.xsd`.
    """

    root: Element
    schema_errors: tuple[tuple[int, str], ...]


def parse(data: bytes, file: str) -> Document:
    """Parse a rules file, and validate it against the schema.

    Args:
        file: the file name for error messages.

    Raises:
        ConfigError: the data is too large, is not well-formed UTF-8 XML, or has a document type.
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
        remove_comments=True,
        remove_pis=True,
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
    schema = _schema()
    schema.validate(root)
    schema_errors = [(entry.line, str(entry.message)) for entry in schema.error_log]
    return Document(_element(root), tuple(schema_errors))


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
    return ConfigError((ConfigProblem(file, line, "", "", problem, hint, ""),))


@functools.cache
def _schema() -> Any:
    text = resources.files("supvisors.rules").joinpath(SCHEMA).read_bytes()
    return etree.XMLSchema(etree.fromstring(text))


def _element(node: Any) -> Element:
    children = [child for child in node if isinstance(child.tag, str)]
    texts = [node.text, *(child.tail for child in node)]
    return Element(
        str(node.tag),
        int(node.sourceline or 1),
        {
            str(name): str(value)
            for name, value in node.attrib.items()
            if not _SCHEMA_HINTS.fullmatch(str(name))
        },
        "".join(text or "" for text in texts).strip(" \t\r\n"),
        tuple(_element(child) for child in children),
    )
