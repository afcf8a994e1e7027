"""From elements to what is written in them, one by one.

Invariants: it goes on behind every mistake, so that one reading finds them all.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from supvisors.model import AddressMarker
from supvisors.rules.diagnostics import Diagnostics, join, name_hint
from supvisors.rules.document import Element
from supvisors.rules.table import (
    ADDRESS_LIST,
    NAME,
    NAME_CURE,
    NAME_PROBLEM,
    OF_APPLICATION,
    OF_PROGRAM,
    ElementRow,
)

#: Our own groups, which supervisord looks after.
OWN_GROUPS: Final = {
    "supvisors": "the Supvisors agent",
    "supvisors_http": "the HTTP server of Supvisors",
}
_ROOT_HOLDS: Final = ("application", "model", "alias")
_ROWS: Final = {
    "application": {row.name: row for row in OF_APPLICATION},
    "program": {row.name: row for row in OF_PROGRAM},
    "model": {row.name: row for row in OF_PROGRAM},
}


@dataclass(frozen=True, slots=True)
class Declaration:
    """What one application, program or model says.

    Attributes:
        name: its own; for a program also the pattern.
        is_pattern: the name is the pattern of a program.
        path: of the element, for what is said about it.
        values: by name of the element.
        lines: of these elements.
        programs: of an application.
    """

    name: str
    is_pattern: bool
    path: str
    line: int
    values: Mapping[str, Any]
    lines: Mapping[str, int]
    programs: tuple[Declaration, ...] = ()


@dataclass(frozen=True, slots=True)
class Declarations:
    """All that is written in a file."""

    applications: tuple[Declaration, ...]
    models: Mapping[str, Declaration]


def read(root: Element, addresses: Sequence[str] | None, said: Diagnostics) -> Declarations:
    """Return what a file says.

    Args:
        addresses: names of the address list, None when it is not known.
        said: takes every mistake.
    """
    if root.tag != "root":
        said.refuse(root.line, f"<{root.tag}>", "the top-level element must be <root>", "Rename it")
        return Declarations((), {})
    return _Reader(addresses or (), addresses is not None, said).read(root)


@dataclass
class _Reader:
    addresses: Sequence[str]
    knows_addresses: bool
    said: Diagnostics
    aliases: dict[str, tuple[str, ...]] = field(default_factory=dict)

    def read(self, root: Element) -> Declarations:
        self._check(root, "", (), _ROOT_HOLDS)
        found: dict[str, list[Element]] = {tag: [] for tag in _ROOT_HOLDS}
        for child in root.children:
            found.get(child.tag, []).append(child)
        self._read_aliases(found["alias"])
        models = [self._read_rows(element, "", "model") for element in found["model"]]
        applications = [self._read_application(element) for element in found["application"]]
        self._refuse_doubles(models)
        self._refuse_doubles(applications)
        for application in applications:
            if own := OWN_GROUPS.get(application.name):
                problem = f"this group is {own}, which rules cannot manage"
                self.said.refuse(application.line, application.path, problem, "Remove this rule")
        return Declarations(
            tuple(applications), {model.name: model for model in models if model.name}
        )

    # --- names and addresses ---------------------------------------------------------------

    def _read_aliases(self, elements: Sequence[Element]) -> None:
        for element in elements:
            name, path = self._name(element, "", ("name",))
            self._check(element, path, ("name",), ())
            words = self._value(ADDRESS_LIST, element, path) or ()
            self._check_addresses(element, path, words, self.addresses)
            if name in self.aliases:
                self._refuse_double(element.line, path)
            elif name in self.addresses:
                problem = "a host already has this name"
                hint = "Rename the alias"
                self.said.refuse(element.line, path, problem, hint)
            if name:
                self.aliases[name] = words

    def _check_addresses(
        self, element: Element, path: str, words: Sequence[str], known: Sequence[str]
    ) -> None:
        for word in words if self.knows_addresses else ():
            if word not in known:
                hint = name_hint(word, known, "known names")
                problem = f"{word} is not a host of this cluster"
                if len(known) > len(self.addresses):
                    problem += " or an alias"
                self.said.refuse(element.line, path, problem, hint, element.text)

    def _dissolve(self, words: tuple[str, ...]) -> tuple[str, ...]:
        """Return addresses with those of an alias in its place, each where it comes first."""
        each = [address for word in words for address in self.aliases.get(word, (word,))]
        return tuple(dict.fromkeys(each))

    def _name(self, element: Element, path: str, attributes: Sequence[str]) -> tuple[str, str]:
        """Return the name of an element, '' when it has no good one, and its path."""
        given = [name for name in attributes if name in element.attributes]
        text = element.attributes[given[0]] if given else ""
        kind = "pattern " if given and given[0] == "pattern" else ""
        shown = text if text.isprintable() else repr(text)
        own = join(path, f"{element.tag} {kind}{shown}".strip())
        if len(given) != 1:
            example = f'<{element.tag} {attributes[0]}="…">'
            problem = f"the {' or '.join(attributes)} attribute is missing"
            if given:
                problem = f"{' and '.join(attributes)} cannot be used together"
            hint = f"Use this form: {example}"
            self.said.refuse(element.line, own, problem, hint)
        elif not NAME.fullmatch(text):
            problem = NAME_PROBLEM
            self.said.refuse(
                element.line, join(path, element.tag, given[0]), problem, NAME_CURE, text
            )
            return "", own
        return text, own

    # --- elements --------------------------------------------------------------------------

    def _read_application(self, element: Element) -> Declaration:
        application = self._read_rows(element, "", "application", ("program",))
        programs = tuple(
            self._read_rows(child, application.path, "program")
            for child in element.children
            if child.tag == "program"
        )
        self._refuse_doubles(programs)
        return Declaration(
            application.name,
            False,
            application.path,
            application.line,
            application.values,
            application.lines,
            programs,
        )

    def _read_rows(
        self, element: Element, path: str, kind: str, besides: tuple[str, ...] = ()
    ) -> Declaration:
        """Return what the elements of an application, program or model say."""
        names = ("name", "pattern") if kind == "program" else ("name",)
        name, path = self._name(element, path, names)
        rows = _ROWS[kind]
        self._check(element, path, names, (*rows, *besides))
        values: dict[str, Any] = {}
        lines: dict[str, int] = {}
        for child in element.children:
            row = rows.get(child.tag)
            if row is None:
                continue
            own = join(path, child.tag)
            self._check(child, own, (), ())
            if row.field in lines:
                self._refuse_double(child.line, own, lines[row.field])
                continue
            lines[row.field] = child.line
            value = self._value(row, child, own)
            if row.field == "addresses" and value is not None:
                value = self._addresses(child, own, value)
            if value is not None:
                values[row.field] = value
        return Declaration(name, "pattern" in element.attributes, path, element.line, values, lines)

    def _addresses(
        self, element: Element, path: str, value: tuple[str, ...] | AddressMarker
    ) -> tuple[str, ...] | AddressMarker:
        if isinstance(value, AddressMarker):
            return value
        self._check_addresses(element, path, value, (*self.addresses, *self.aliases))
        return self._dissolve(value)

    def _value(self, row: ElementRow, element: Element, path: str) -> Any:
        try:
            return row.kind.read(element.text)
        except ValueError as error:
            problem = str(error) if element.text else "the value is empty"
            self.said.refuse(element.line, path, problem, row.hint, element.text)
            return None

    def _check(
        self, element: Element, path: str, attributes: Sequence[str], children: Sequence[str]
    ) -> None:
        """Refuse attributes, elements and text that have no place in an element."""
        for name, value in element.attributes.items():
            if name not in attributes:
                hint = _cure_of_place(name, attributes, "attributes")
                own = join(path or element.tag, name)
                self.said.refuse(
                    element.line, own, "this attribute is not allowed here", hint, value
                )
        for child in element.children:
            if child.tag not in children:
                hint = _cure_of_place(child.tag, children, "elements")
                problem = "this element is not allowed here"
                self.said.refuse(child.line, join(path, child.tag), problem, hint, child.text)
        if children and element.text:
            problem = "text is not allowed between elements"
            self.said.refuse(element.line, path or element.tag, problem, "Remove it", element.text)

    # --- what is written twice -------------------------------------------------------------

    def _refuse_doubles(self, written: Sequence[Declaration]) -> None:
        first: dict[tuple[str, bool], int] = {}
        for each in written:
            key = each.name, each.is_pattern
            if each.name and key in first:
                self._refuse_double(each.line, each.path, first[key])
            first.setdefault(key, each.line)

    def _refuse_double(self, line: int, path: str, first: int | None = None) -> None:
        where = f" (first on line {first})" if first else ""
        self.said.refuse(line, path, f"this is defined twice{where}", "Remove one of them")


def _cure_of_place(name: str, known: Sequence[str], what: str) -> str:
    return name_hint(name, known, f"allowed {what}") if known else "Remove it"
