"""The options of one of the plugin's own sections, such as `[supvisors]`, as they were parsed."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from supvisors.text.expansion import ExpansionError, expand


@dataclass(frozen=True)
class ExpandedOptions:
    """The options of one section of supervisord's configuration, with `%(name)s` expanded.

    Attributes:
        file: the configuration file in which the section begins.
        options: option -> expanded value.
        problems: option -> why its expansion failed. Such an option keeps its original value.
        state_dir: the default state directory, or None if `state_dir` is set or has no default.
        state_dir_option: the `state_dir` option before expansion, or '' if it is not set.
        has_fixed_addresses: the addresses of supervisord's HTTP servers depend only on the file.
        classic: the fields of `ClassicContext` in `config/classic.py`.
    """

    file: str = ""
    options: dict[str, str] = field(default_factory=dict)
    problems: dict[str, str] = field(default_factory=dict)
    state_dir: str | None = field(default=None, compare=False)
    state_dir_option: str = field(default="", compare=False)
    has_fixed_addresses: bool = field(default=False, compare=False)
    classic: dict[str, Any] = field(default_factory=dict, compare=False)

    @property
    def effective(self) -> dict[str, str]:
        """The options including the default `state_dir`, which the agent cannot work out itself."""
        return {**self.options, "state_dir": self.state_dir} if self.state_dir else self.options


def expand_options(
    written: Mapping[str, str], expansions: Mapping[str, object]
) -> tuple[dict[str, str], dict[str, str]]:
    """Return the fields `options` and `problems` of `ExpandedOptions`."""
    options: dict[str, str] = {}
    problems: dict[str, str] = {}
    for option, text in written.items():
        try:
            options[option] = expand(text, expansions, option)
        except ExpansionError as error:
            options[option] = text
            problems[option] = f"{error.problem}. {error.fix}"
    return options, problems
