"""Validates the XML elements of a rules file and converts them to declarations.

Reading continues after an error, so that one pass finds all errors.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches
from typing import Any, Final

from supvisors.domain import patterns
from supvisors.domain.rules import SELECTORS, Addresses, CheckKind
from supvisors.rules.addresses import cycles, expand, is_name, normalize
from supvisors.rules.checks import CHECK_ELEMENTS, read_check
from supvisors.rules.diagnostics import Diagnostics, file_of, join, name_hint
from supvisors.rules.document import Element
from supvisors.rules.table import (
    ADDRESS_LIST,
    APPLICATION_ELEMENTS,
    BOTH_SELECTORS_PROBLEM,
    NAME,
    NAME_HINT,
    NAME_PROBLEM,
    PROGRAM_ELEMENTS,
    ElementRow,
)

_ROOT_CHILDREN: Final = ("application", "model", "alias")
_ROWS: Final = {
    "application": {row.name: row for row in APPLICATION_ELEMENTS},
    "program": {row.name: row for row in PROGRAM_ELEMENTS},
    "model": {row.name: row for row in PROGRAM_ELEMENTS},
}
_CHECKS: Final = {"application": {}, "program": CHECK_ELEMENTS, "model": CHECK_ELEMENTS}


@dataclass(frozen=True, slots=True)
class Declaration:
    """The values written in one `<application>`, `<program>` or `<model>` element.

    Attributes:
        name: the `name` attribute, or the `pattern` attribute if `is_pattern` is true. An invalid
            pattern counts as a name, so that the remaining checks can still look up rules.
        path, line: the location of the element, for messages.
        values: the parsed value of each child element, by field name.
        lines: the line of each child element, by field name.
        programs: the programs of an application.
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
    """All declarations of one set of rules."""

    applications: tuple[Declaration, ...]
    models: Mapping[str, Declaration]


def read(root: Element, addresses: Sequence[str] | None, diagnostics: Diagnostics) -> Declarations:
    """Return the declarations in a `<root>` element.

    Args:
        addresses: the valid host names, or None to accept any name.
        diagnostics: receives the errors.
    """
    return _Reader(addresses or (), addresses is not None, diagnostics).read(root)


def read_program(
    children: Sequence[Element], path: str, diagnostics: Diagnostics
) -> Mapping[str, Any]:
    """Return the values of some children of a `<program>` element, by field name."""
    values, _ = _Reader((), False, diagnostics).read_children(children, path, "program")
    return values


@dataclass
class _Reader:
    addresses: Sequence[str]
    knows_addresses: bool
    diagnostics: Diagnostics
    aliases: dict[str, tuple[str, ...]] = field(default_factory=dict)

    def read(self, root: Element) -> Declarations:
        self._check(root, "", (), _ROOT_CHILDREN)
        found: dict[str, list[Element]] = {tag: [] for tag in _ROOT_CHILDREN}
        for child in root.children:
            found.get(child.tag, []).append(child)
        self._read_aliases(found["alias"])
        models = [self._read_rows(element, "", "model") for element in found["model"]]
        applications = [self._read_application(element) for element in found["application"]]
        self._reject_duplicates(models)
        self._reject_duplicates(applications)
        for application in applications:
            if not application.is_pattern and (own := patterns.OWN_GROUPS.get(application.name)):
                problem = f"this group is {own}, which rules cannot manage"
                self.diagnostics.add_error(
                    application.line, application.path, problem, "Remove this rule"
                )
        return Declarations(
            tuple(applications), {model.name: model for model in models if model.name}
        )

    # --- names and addresses ---------------------------------------------------------------

    def _read_aliases(self, elements: Sequence[Element]) -> None:
        lists = []
        places = {}
        for element in elements:
            name, path = self._name(element, "", ("name",))
            self._check(element, path, ("name",), ())
            words = self._value(ADDRESS_LIST, element, path) or ()
            lists.append((element, path, words))
            if name in self.aliases:
                self._reject_duplicate(element.line, path)
            elif name in self.addresses:
                problem = "a host already has this name"
                self.diagnostics.add_error(element.line, path, problem, "Rename the alias")
            elif not is_name(name):
                problem = "*, #, @ and names that begin with @ have a meaning of their own"
                self.diagnostics.add_error(element.line, path, problem, "Rename the alias")
            elif name:
                self.aliases[name] = words
                places[name] = element, path
        for element, path, words in lists:
            self._check_addresses(element, path, words)
        for cycle in cycles(self.aliases):
            element, path = places[cycle[0]]
            problem = f"these aliases form a cycle: {' -> '.join(cycle)}"
            hint = f"Remove {cycle[1]} from this alias"
            self.diagnostics.add_error(element.line, path, problem, hint, element.text)

    def _check_addresses(self, element: Element, path: str, words: Sequence[str]) -> None:
        if not self.knows_addresses:
            return
        for word in filter(is_name, words):
            if word not in self.aliases and word not in self.addresses:
                hint = name_hint(word, (*self.addresses, *self.aliases), "known names")
                problem = f"{word} is not a host of this cluster"
                if self.aliases:
                    problem += " or an alias"
                self.diagnostics.add_error(element.line, path, problem, hint, element.text)

    def _name(self, element: Element, path: str, attributes: Sequence[str]) -> tuple[str, str]:
        """Return an element's name ('' if it is missing or invalid) and its path."""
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
            self.diagnostics.add_error(element.line, own, problem, hint)
        elif given == ["pattern"]:
            try:
                patterns.compile_pattern(text)
            except patterns.PatternError as error:
                where = join(path, element.tag, "pattern")
                self.diagnostics.add_error(element.line, where, str(error), patterns.HINT, text)
        elif not NAME.fullmatch(text):
            problem = NAME_PROBLEM
            self.diagnostics.add_error(
                element.line, join(path, element.tag, given[0]), problem, NAME_HINT, text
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
        self._reject_duplicates(programs)
        return Declaration(
            application.name,
            application.is_pattern,
            application.path,
            application.line,
            application.values,
            application.lines,
            programs,
        )

    def _read_rows(
        self, element: Element, path: str, kind: str, other_children: tuple[str, ...] = ()
    ) -> Declaration:
        """Parse the child elements of an application, program or model."""
        names = ("name",) if kind == "model" else ("name", "pattern")
        name, path = self._name(element, path, names)
        self._check(element, path, names, (*_ROWS[kind], *_CHECKS[kind], *other_children))
        values, lines = self.read_children(element.children, path, kind)
        is_pattern = "pattern" in element.attributes and _is_valid_pattern(name)
        return Declaration(name, is_pattern, path, element.line, values, lines)

    def read_children(
        self, children: Sequence[Element], path: str, kind: str
    ) -> tuple[dict[str, Any], dict[str, int]]:
        """Return the `values` and `lines` of a `Declaration`."""
        rows = _ROWS[kind]
        checks = _CHECKS[kind]
        values: dict[str, Any] = {}
        lines: dict[str, int] = {}
        for child in children:
            row = rows.get(child.tag)
            if row is None and child.tag not in checks:
                continue
            own = join(path, child.tag)
            key = row.field if row else child.tag
            if row:
                self._check(child, own, (), ())
            else:  # `read_check` validates the children, which may hold secrets
                self._check_attributes(child, own, (*CheckKind, *checks[key].numbers))
            if key in lines:
                self._reject_duplicate(child.line, own, lines[key])
                continue
            lines[key] = child.line
            value: Any = (
                self._value(row, child, own) if row else read_check(child, own, self.diagnostics)
            )
            if key == "addresses" and value is not None:
                value = self._addresses(child, own, value)
            if value is not None:
                values[key] = value
        return values, lines

    def _addresses(self, element: Element, path: str, words: Sequence[str]) -> Addresses:
        self._check_addresses(element, path, words)
        entries = expand(words, self.aliases)
        if all(selector in entries for selector in SELECTORS):
            hint = "Remove one of them, from this list or from the aliases that it uses"
            self.diagnostics.add_error(
                element.line, path, BOTH_SELECTORS_PROBLEM, hint, element.text
            )
        return normalize(entries)

    def _value(self, row: ElementRow, element: Element, path: str) -> Any:
        try:
            return row.kind.read(element.text)
        except ValueError as error:
            problem = str(error) if element.text else "the value is empty"
            self.diagnostics.add_error(element.line, path, problem, row.hint, element.text)
            return None

    def _check_attributes(
        self, element: Element, path: str, attributes: Sequence[str], children: Sequence[str] = ()
    ) -> None:
        for name, value in element.attributes.items():
            if name not in attributes:
                hint = _misplaced_hint(name, attributes, "attributes")
                if name in children:
                    hint = f"Write it as an element: <{name}>...</{name}>"
                own = join(path or element.tag, name)
                problem = "this attribute is not allowed here"
                shown = "" if element.tag in CHECK_ELEMENTS else _shown(name, value)
                self.diagnostics.add_error(element.line, own, problem, hint, shown)

    def _check(
        self, element: Element, path: str, attributes: Sequence[str], children: Sequence[str]
    ) -> None:
        """Report attributes, children and text that are not allowed in an element."""
        self._check_attributes(element, path, attributes, children)
        for child in element.children:
            if child.tag not in children:
                hint = _misplaced_hint(child.tag, children, "elements")
                if child.tag == "after":
                    hint = "Use <requires> to wait for it, or <start_sequence> for ordering only"
                elif child.tag == "floating_address":
                    hint = "Put it beside the option failover in Supervisor's configuration"
                elif child.tag == "failover":
                    hint = "Put it directly inside <application>"
                problem = "this element is not allowed here"
                self.diagnostics.add_error(
                    child.line, join(path, child.tag), problem, hint, _shown(child.tag, child.text)
                )
        if children and element.text:
            problem = "text is not allowed between elements"
            self.diagnostics.add_error(
                element.line, path or element.tag, problem, "Remove it", element.text
            )

    # --- duplicates ------------------------------------------------------------------------

    def _reject_duplicates(self, declarations: Sequence[Declaration]) -> None:
        first: dict[tuple[str, bool], int] = {}
        for each in declarations:
            key = each.name, each.is_pattern
            if (each.name or each.is_pattern) and key in first:
                self._reject_duplicate(each.line, each.path, first[key])
            first.setdefault(key, each.line)

    def _reject_duplicate(self, line: int, path: str, first: int | None = None) -> None:
        where = f" (first on line {first})" if first else ""
        if first and file_of(first, "") != file_of(line, ""):
            where = f" (first in {file_of(first, '')}, line {first})"
        self.diagnostics.add_error(
            line, path, f"this is defined twice{where}", "Remove one of them"
        )


def _is_valid_pattern(text: str) -> bool:
    try:
        patterns.compile_pattern(text)
    except patterns.PatternError:
        return False
    return True


def _shown(name: str, value: str) -> str:
    """Return the value to quote in the error for an unknown name, or '' if it may be a secret."""
    harmless = (*_ROWS["application"], *_ROWS["program"], "name", "pattern")
    closest = get_close_matches(name, (*harmless, *CHECK_ELEMENTS, "header"), n=1)
    return value if closest and closest[0] in harmless else ""


def _misplaced_hint(name: str, known: Sequence[str], what: str) -> str:
    if name.startswith("header"):
        return 'Put <header name="NAME">VALUE</header> inside <readiness> or <liveness>'
    return name_hint(name, known, f"allowed {what}") if known else "Remove it"
