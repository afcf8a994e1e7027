"""Checks of source files and documentation. Each returns one message per violation."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable
from pathlib import Path

from tests.support.tree import MADE

#: Built-ins that would give the core I/O, raw bytes, or values that differ from run to run.
UNKNOWN_TO_CORE = frozenset(
    "__import__ breakpoint bytearray bytes compile eval exec globals hash id input locals "
    "memoryview open print".split()
)

#: A TODO is allowed if it refers to an issue, as in `TODO(#123)`. This is not left to ruff because
#: it applies to every language in the repository.
LEFTOVER = re.compile(
    r"\b(TODO\b(?!\(#\d+\))|FIXME|XXX|HACK|breakpoint\(|set_trace\()|^(<{7}|>{7})", re.M
)
MACHINE_PATH = re.compile(r"(?<![\w.~}/-])/(?:home|root|Users|work|tmp)/\w")
REGISTRY = re.compile(
    r"https?://[\w.-]*(?:pypi|pythonhosted|maven|sonatype|npmjs|deb\.debian)[\w.-]*"
    r"|index-url|PIP_INDEX|find-links",
    re.I,
)

_TARGET = re.compile(r"^([a-z-]+(?:\d\.\d)?):", re.M)
_MAKE = re.compile(r"\bmake ([a-z][a-z-]*(?:\d\.\d)?)")
#: Links within the tree.
_LINK = re.compile(r"\]\((?!https?:)([^)\s]+)\)")
_BLOCK = re.compile(r"^```.*?^```$", re.M | re.S)
_MAP_PATH = re.compile(r"`((?:[\w.-]+/)+[\w.-]*|[\w-]+\.(?:py|toml|md))`")


def _lines_with(pattern: re.Pattern[str], path: str, text: str) -> list[str]:
    return [
        f"{path}:{text.count(chr(10), 0, match.start()) + 1}: {match.group()}"
        for match in pattern.finditer(text)
    ]


def leftovers(path: str, text: str) -> list[str]:
    """Find marks of unfinished work."""
    return _lines_with(LEFTOVER, path, text)


def machine_paths(path: str, text: str) -> list[str]:
    """Find paths that are specific to one developer's machine."""
    return _lines_with(MACHINE_PATH, path, text)


def registries(path: str, text: str) -> list[str]:
    """Find package registry URLs and settings, which belong in the machine's own configuration."""
    return _lines_with(REGISTRY, path, text)


def impurities(module: str, source: str) -> list[str]:
    """Find uses of the built-ins that are forbidden in the core.

    A `__hash__` method may call `hash`, as the generated method of a frozen dataclass does.
    """
    tree = ast.parse(source)
    allowed = {
        node
        for method in ast.walk(tree)
        if isinstance(method, ast.FunctionDef) and method.name == "__hash__"
        for node in ast.walk(method)
        if isinstance(node, ast.Name) and node.id == "hash"
    }
    return [
        f"{module}:{node.lineno}: {node.id}"
        for node in ast.walk(tree)
        if isinstance(node, ast.Name) and node.id in UNKNOWN_TO_CORE and node not in allowed
    ]


def unnamed(text: str, names: Iterable[str]) -> list[str]:
    """Return the names that do not appear in backticks in a text."""
    return [name for name in names if f"`{name}`" not in text]


def dead_paths(page: str, text: str, bases: Iterable[Path]) -> list[str]:
    """Find paths that a page mentions but that do not exist. Generated paths are ignored."""
    bases = list(bases)
    return [
        f"{page}: {path}"
        for path in _MAP_PATH.findall(text)
        if not MADE.intersection(path.split("/"))
        and not any((base / path).exists() for base in bases)
    ]


def dead_links(page: Path) -> list[str]:
    """Find links to files or headings that do not exist."""
    faults = []
    for link in _LINK.findall(_BLOCK.sub("", page.read_text())):
        path, _, heading = link.partition("#")
        target = page.parent / path if path else page
        if not target.exists() or (heading and heading not in _headings(target.read_text())):
            faults.append(f"{page.name}: {link}")
    return faults


def _headings(text: str) -> set[str]:
    """Return the link anchors of a page's headings."""
    titles = re.findall(r"^#+ (.*)$", _BLOCK.sub("", text), re.M)
    return {re.sub(r"[^\w -]", "", title).lower().replace(" ", "-") for title in titles}


def unknown_words(page: str, text: str, makefile: str) -> list[str]:
    """Find `make` targets that a page shows as code but the Makefile does not define."""
    code = re.findall(r"`[^`\n]+`|^```.*?^```", text, re.M | re.S)
    targets = set(_TARGET.findall(makefile))
    return [
        f"{page}: make {word}" for word in _MAKE.findall("\n".join(code)) if word not in targets
    ]


def dead_citations(module: str, source: str, page: str) -> list[str]:
    """Find citations of sections that the semantics page does not have."""
    sections = set(re.findall(r"^## (\d+)\.", page, re.M))
    return [
        f"{module}: semantics, section {number}"
        for number in re.findall(r"semantics, section (\d+)", source)
        if number not in sections
    ]
