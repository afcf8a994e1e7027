"""What an operator is told about their configuration."""

from __future__ import annotations

from dataclasses import dataclass, field

from supvisors.shared.plain_text import printable

SECTION = "supvisors"


@dataclass(frozen=True, slots=True)
class ConfigProblem:
    """What is wrong with one option; its `str()` is one line for the operator.

    Attributes:
        line: number from 1, None when it is not known.
        option: '' when the section as a whole is meant.
        value: as it is written or as it was expanded; '' when there is none.
        hint: what to do, as a sentence without its full stop.
        section: without brackets; '' when the file as a whole is meant.
        is_temporary: the cause can go away without a change of the configuration, for example an
            address that is not assigned yet. The agent and the HTTP server then retry.
    """

    file: str
    line: int | None
    option: str
    value: str
    problem: str
    hint: str
    section: str = SECTION
    is_temporary: bool = field(default=False, kw_only=True)

    def __str__(self) -> str:
        place = self.file + (f":{self.line}" if self.line else "")
        section = f"[{self.section}]" if self.section else ""
        option = f"{self.option} = {self.value!r}" if self.value else self.option
        subject = " ".join(filter(None, (section, option)))
        text = f"{': '.join(filter(None, (place, subject, self.problem)))}. {self.hint}."
        return printable(" ".join(text.split()))


class ConfigError(Exception):
    """The operator's mistakes, all of them, and the warnings beside them."""

    def __init__(
        self, mistakes: tuple[ConfigProblem, ...], warnings: tuple[ConfigProblem, ...] = ()
    ) -> None:
        super().__init__("; ".join(map(str, mistakes)))
        self.mistakes = mistakes
        self.warnings = warnings

    @property
    def is_temporary(self) -> bool:
        """Whether a retry can succeed without a change of the configuration."""
        return all(mistake.is_temporary for mistake in self.mistakes)
