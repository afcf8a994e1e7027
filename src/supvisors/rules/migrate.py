"""Converts a rules file of classic Supvisors to the current spelling."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from supvisors.config import ConfigError, ConfigProblem, Settings
from supvisors.rules import classic, document
from supvisors.rules.diagnostics import Diagnostics
from supvisors.rules.table import DISTRIBUTED, SEQUENCE, ElementRow


@dataclass(frozen=True, slots=True)
class Migration:
    """A converted rules file.

    Attributes:
        is_reversed: its stop sequences were reversed.
        has_unchecked_hosts: it had `<identifiers>`, and no host names to compare them with.
    """

    text: bytes
    is_reversed: bool
    has_unchecked_hosts: bool
    warnings: tuple[ConfigProblem, ...]


def migrate_rules(
    data: bytes,
    file: str,
    settings: Settings | None,
    *,
    is_lowest_first: bool,
    others: Mapping[str, bytes] = {},
) -> Migration:
    """Convert a file, keeping its comments and its layout.

    It can refer to the models and aliases of other files, so only the converted values are checked.

    Args:
        settings: supplies the host names; None to leave the names in the file as they are.
        is_lowest_first: reverse the stop sequences, even if the file has no `<pattern>` element.
        others: the other files of the same set, by name. Their aliases are not labels.

    Raises:
        ConfigError: a file is not XML, or a value that must be converted is invalid.
    """
    root = document.parse_root(data, file)
    diagnostics = Diagnostics(file)
    is_classic = classic.is_classic(root)
    is_old = is_lowest_first or classic.stops_lowest_first(root)
    for row in (ElementRow("distributed", DISTRIBUTED), ElementRow("stop_sequence", SEQUENCE)):
        for node in root.iter(row.name):
            text = document.text_of(node)
            try:
                row.kind.read(text)
            except ValueError as error:
                line = document.line_of(node, file)
                diagnostics.add_error(line, classic.path_of(node), str(error), row.hint, text)
    classic.rewrite_programs(root, file, diagnostics)
    if diagnostics.problems:
        raise ConfigError(tuple(diagnostics.problems))
    addresses = settings.rule_names if settings is not None else None
    has_unchecked_hosts = settings is None and root.find(".//identifiers") is not None
    roots = {name: document.parse_root(other, name) for name, other in others.items()}
    roots[file] = root
    for each in roots.values():
        classic.replace_spaces_in_names(each, roots)
    if is_classic and settings is not None:  # otherwise the model may be in a file not given here
        classic.remove_unknown_references(file, roots, diagnostics)
    classic.rewrite_hosts(roots, addresses, settings, diagnostics)
    classic.rename_elements(root)
    is_reversed = is_old and root.find(".//stop_sequence") is not None
    if is_reversed:
        classic.reverse_stop_sequences(root)
    text_bytes = document.serialize(root)
    warnings = tuple(each for each in diagnostics.warnings if each.file == file)
    return Migration(text_bytes, is_reversed, has_unchecked_hosts, warnings)
