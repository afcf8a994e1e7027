"""Combines rules files into one document that does not depend on this host's configuration.

Stored rules, invitations and backups carry that document, so they never deal with several files.
"""

from __future__ import annotations

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from supvisors.config import ConfigError, ConfigProblem, Settings
from supvisors.rules import classic, document
from supvisors.rules.diagnostics import Diagnostics
from supvisors.rules.document import Element, Node, entries_of, line_of, set_text, text_of
from supvisors.rules.table import BYTES_MAX


@dataclass(frozen=True, slots=True)
class RuleSet:
    """The combined content of one or more files.

    Attributes:
        root: its elements have the files and lines in which they were written.
        text: an equivalent rules file. A single file is kept as it is, if possible.
        schema_errors: the line and message of each violation of `rules.xsd`.
    """

    root: Element
    text: bytes
    schema_errors: tuple[tuple[int, str], ...]


def combine(
    files: Mapping[str, bytes],
    addresses: Sequence[str] | None,
    settings: Settings | None,
    diagnostics: Diagnostics,
) -> RuleSet:
    """Combine the contents of at least one file, given by file name.

    Raises:
        ConfigError: some files are not XML with a `<root>` element.
    """
    roots = _parse_roots(files)
    has_changed = False
    for file, root in roots.items():
        if classic.is_classic(root):
            classic.reject_old_stop_sequence(root, file, diagnostics)
            classic.rewrite_programs(root, file, diagnostics)
            has_changed |= classic.replace_spaces_in_names(root, roots)
            has_changed |= classic.remove_unknown_references(file, roots, diagnostics)
    for tag in ("model", "alias"):
        _separate_names(roots, tag, diagnostics)
    has_changed |= classic.rewrite_hosts(roots, addresses, settings, diagnostics)
    elements = [document.element_of(root, file) for file, root in roots.items()]
    first, *others = roots.values()
    for other in others:
        first.extend(other)
    text = document.serialize(first) if others or has_changed else next(iter(files.values()))
    if len(text) > BYTES_MAX:
        problem = f"together, the rules are larger than {BYTES_MAX} bytes"
        diagnostics.add_error(elements[-1].line, "", problem, "Remove comments or unused rules")
    combined = replace(
        elements[0],
        attributes={name: value for each in elements for name, value in each.attributes.items()},
        text="".join(each.text for each in elements),
        children=tuple(child for each in elements for child in each.children),
    )
    return RuleSet(combined, text, document.schema_errors(first))


def _parse_roots(files: Mapping[str, bytes]) -> dict[str, Node]:
    """Return the `<root>` element of each file, or raise `ConfigError` with all errors."""
    roots = {}
    problems: list[ConfigProblem] = []
    for file, data in files.items():
        try:
            roots[file] = document.parse_root(data, file)
        except ConfigError as error:
            problems += error.problems
    if problems:
        raise ConfigError(tuple(problems))
    return roots


def _separate_names(roots: Mapping[str, Node], tag: str, diagnostics: Diagnostics) -> None:
    """Rename each model or alias that a later file defines again, and its uses in its own file.

    Every file then uses its own definition, or else the last one.
    """
    nodes = {file: root.findall(f"{tag}[@name]") for file, root in roots.items()}
    last_file = {node.get("name"): file for file in nodes for node in nodes[file]}
    for index, (file, root) in enumerate(roots.items(), 1):
        renamed: dict[str, str] = {}
        for node in nodes[file]:
            name = node.get("name")
            if last_file[name] == file:
                continue
            candidates = (f"{name}~{index}" + "~" * extra for extra in itertools.count())
            renamed[name] = next(each for each in candidates if each not in last_file)
            problem = (
                f"{last_file[name]} also defines this {tag}. Each of the two files uses its own "
                "definition, and other files use that of the last file. Further messages call "
                f"this one {renamed[name]}"
            )
            diagnostics.add_warning(
                line_of(node, file), classic.path_of(node), problem, "Rename or remove one of them"
            )
            node.set("name", renamed[name])
        if not renamed:
            continue
        if tag == "model":
            for node in root.iter("reference"):
                set_text(node, renamed.get(text_of(node), text_of(node)))
        else:
            for node in root.iter("alias", "addresses", "identifiers"):
                set_text(node, ", ".join(renamed.get(each, each) for each in entries_of(node)))
