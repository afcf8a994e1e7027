"""Errors and warnings about the configuration."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from supvisors.domain.notice import Notice, as_hint
from supvisors.text.plain_text import printable

SECTION = "supvisors"
#: The section that loads the plugin. Its other options are read as if they were in `SECTION`.
PLUGIN_SECTION = "rpcinterface:supvisors"
#: An error can become a warning, which the role `watch` and all hooks receive.
_URL_CREDENTIALS = re.compile(r"(?s)://.*@")


@dataclass(frozen=True, slots=True)
class ConfigProblem:
    """An error or warning about one option. `str()` formats it as one line for the operator.

    Attributes:
        line: the 1-based line number, or None if it is unknown.
        option: the option's name, or '' for the whole section.
        value: the value as written or as expanded, or '' if there is none.
        problem: a description of the error.
        hint: how to fix it, as a sentence without its full stop.
        section: the section's name without brackets, or '' for the whole file.
        is_temporary: the cause can go away without a change of the configuration, for example an
            address that is not assigned yet. The agent and the HTTP server then retry.
        is_note: among warnings, this one only informs.
    """

    file: str
    line: int | None
    option: str
    value: str
    problem: str
    hint: str
    section: str = SECTION
    is_temporary: bool = field(default=False, kw_only=True)
    is_note: bool = field(default=False, kw_only=True)

    @classmethod
    def in_file(cls, file: str, line: int | None, problem: str, hint: str) -> ConfigProblem:
        """Return a problem that concerns no particular section or option."""
        return cls(file, line, "", "", problem, hint, section="")

    def __str__(self) -> str:
        return printable(" ".join(f"{self.title}. {self.hint}.".split()))

    @property
    def title(self) -> str:
        """The location and the description, without the hint."""
        location = self.file + (f":{self.line}" if self.line else "")
        section = f"[{self.section}]" if self.section else ""
        value = _URL_CREDENTIALS.sub("://…@", self.value)
        option = f"{self.option} = {value!r}" if value else self.option
        subject = " ".join(filter(None, (section, option)))
        text = ": ".join(filter(None, (location, subject, self.problem)))
        return printable(" ".join(text.split()))

    def notice(self, code: str, effect: str) -> Notice:
        """Return a warning that gives this problem as the cause of `effect`."""
        return Notice(code, f"{effect}: {self.title}", as_hint(self.hint), self.option)


class ConfigError(Exception):
    """The configuration is invalid. Carries all errors (`problems`) and any `warnings`."""

    def __init__(
        self, problems: tuple[ConfigProblem, ...], warnings: tuple[ConfigProblem, ...] = ()
    ) -> None:
        super().__init__("; ".join(map(str, problems)))
        self.problems = problems
        self.warnings = warnings

    def __reduce__(self) -> tuple[object, ...]:
        return ConfigError, (self.problems, self.warnings)

    @property
    def is_temporary(self) -> bool:
        """Whether a retry can succeed without a change of the configuration."""
        return all(problem.is_temporary for problem in self.problems)
