"""The rules file: XML in, a frozen `ClusterRules` or all mistakes at once out.

Invariants: any bytes give rules or one `ConfigError` that carries every mistake with file,
line, element, value and cure (semantics, section 9).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from supvisors.config import ConfigError, ConfigProblem, Where
from supvisors.rules.book import ClusterRules
from supvisors.rules.lint import against
from supvisors.rules.table import BYTES_MAX

__all__ = ["OPTION", "ClusterRules", "against", "load_rules", "parse_rules"]

OPTION: Final = "rules_file"


def load_rules(
    path: str, addresses: Sequence[str] | None, where: Where
) -> tuple[ClusterRules, tuple[ConfigProblem, ...]]:
    """Return the rules of a file, and what the operator should be warned of.

    Args:
        addresses: names of the address list, None when it is not known.
        where: option -> file and line.

    Raises:
        ConfigError: with every mistake.
    """
    try:
        with open(path, "rb") as stream:
            data = stream.read(BYTES_MAX + 1)
    except (OSError, ValueError) as error:
        file, line = where(OPTION)
        words = error.strerror if isinstance(error, OSError) else str(error)
        problem = f"cannot read the rules file ({words})"
        hint = "Check the path, and that the agent's user can read the file"
        mistake = ConfigProblem(file, line, OPTION, path, problem, hint, is_temporary=True)
        raise ConfigError((mistake,)) from error
    return parse_rules(data, path, addresses)


def parse_rules(
    data: bytes, file: str, addresses: Sequence[str] | None
) -> tuple[ClusterRules, tuple[ConfigProblem, ...]]:
    """Return the rules that a text declares, and what the operator should be warned of.

    Args:
        file: its name, for what is said about it.
        addresses: names of the address list, None when it is not known.

    Raises:
        ConfigError: with every mistake, in the order of the file.
    """
    # Only here: an agent without rules shall not load a parser of XML.
    from supvisors.rules.parse import parse_text

    return parse_text(data, file, addresses)
