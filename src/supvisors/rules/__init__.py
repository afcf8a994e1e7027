"""Parses the XML rules file into an immutable `ClusterRules`.

Invalid input raises a single `ConfigError` that lists all errors, each with its file, line,
element, value and a hint (docs/internals/semantics.md, section 9).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from supvisors.config import ConfigError, ConfigProblem, Where
from supvisors.rules.cluster_rules import ClusterRules
from supvisors.rules.diagnostics import Diagnostics
from supvisors.rules.lint import lint_rules
from supvisors.rules.table import BYTES_MAX

__all__ = ["OPTION", "ClusterRules", "lint_rules", "load_rules", "parse_rules"]

OPTION: Final = "rules_file"
_SCHEMA_HINT: Final = "Correct the element so that it matches the schema rules.xsd"


def load_rules(
    path: str, addresses: Sequence[str] | None, where: Where
) -> tuple[ClusterRules, tuple[ConfigProblem, ...]]:
    """Read a rules file, and return its rules and any warnings.

    Args:
        addresses: the valid host names, or None to accept any name.
        where: locates the option `rules_file`, for the error about an unreadable file.

    Raises:
        ConfigError: the file is unreadable or invalid.
    """
    try:
        with open(path, "rb") as stream:
            data = stream.read(BYTES_MAX + 1)
    except (OSError, ValueError) as error:
        file, line = where(OPTION)
        reason = error.strerror if isinstance(error, OSError) else str(error)
        problem = f"cannot read the rules file ({reason})"
        hint = "Check the path, and that the agent's user can read the file"
        unreadable = ConfigProblem(file, line, OPTION, path, problem, hint, is_temporary=True)
        raise ConfigError((unreadable,)) from error
    return parse_rules(data, path, addresses)


def parse_rules(
    data: bytes, file: str, addresses: Sequence[str] | None
) -> tuple[ClusterRules, tuple[ConfigProblem, ...]]:
    """Parse the contents of a rules file, and return its rules and any warnings.

    Args:
        file: the file name for error messages.
        addresses: the valid host names, or None to accept any name.

    Raises:
        ConfigError: with all errors, sorted by line.
    """
    # Imported here, so that an agent without rules does not load the XML parser.
    from supvisors.rules import document, reader
    from supvisors.rules.resolve import resolve

    parsed = document.parse(data, file)
    diagnostics = Diagnostics(file)
    rules = resolve(reader.read(parsed.root, addresses, diagnostics), file, diagnostics)
    if not diagnostics.problems:
        # The reader should find every schema violation, and has better messages. The schema is
        # authoritative, though, so report anything that the reader has missed.
        for line, reason in parsed.schema_errors:
            diagnostics.add_error(line, "", reason, _SCHEMA_HINT)
    if diagnostics.problems:
        problems = sorted(diagnostics.problems, key=lambda problem: problem.line or 0)
        raise ConfigError(tuple(problems), tuple(diagnostics.warnings))
    return rules, tuple(diagnostics.warnings)
