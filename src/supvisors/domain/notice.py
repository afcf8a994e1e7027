"""A warning as data. The plugin imports this module, so it needs only the standard library."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

#: The code of the only warning about a host itself that affects the health status.
HTTP_NOT_ANSWERING: Final = "http_not_answering"
#: The code of the warning about an application that is not started. Its `item` is the name.
RULE_OPTIONS_INVALID: Final = "rule_options_invalid"
#: The code of the warning by which hooks and displays recognise a paused application.
APPLICATION_PAUSED: Final = "application_paused"


@dataclass(frozen=True, slots=True)
class Notice:
    """A warning of `supvisors status`. `str()` formats it; no decision may depend on that text.

    Attributes:
        code: the kind of warning, such as `clock_skew`.
        title: what is wrong and why, without a full stop.
        hint: how to fix it, or '' if it ends by itself.
        item: distinguishes warnings with the same code and subject, such as the path of a file.
        subject: "host:NAME", "process:NAMESPEC", "application:NAME", or '' for the cluster. The
            agent adds its own host to the warnings of its adapters.
    """

    code: str
    title: str
    hint: str = ""
    item: str = ""
    subject: str = ""

    def __str__(self) -> str:
        return f"{self.title}. Hint: {self.hint}" if self.hint else self.title

    def about(self, subject: str) -> Notice:
        """Return this warning with a subject, unless it already has one."""
        return Notice(self.code, self.title, self.hint, self.item, self.subject or subject)


def by_id(notices: Iterable[Notice]) -> dict[str, Notice]:
    """Give each warning an ID that stays the same while its text changes. The order is kept."""
    seen: Counter[str] = Counter()
    found = {}
    for notice in notices:
        key = f"{notice.code}:{notice.subject}:{notice.item}"
        seen[key] += 1
        found[f"{key}:{seen[key]}"] = notice
    return found


def with_details(text: str, details: str) -> str:
    """Return a text for the terminal, followed by the names of a request or an option, if any."""
    return f"{text} [details: {details}]" if details else text


def as_hint(sentence: str) -> str:
    """Return a sentence in the form that follows "Hint:"."""
    return sentence[:1].lower() + sentence[1:]


def unwritable(path: str, error: OSError, until: str = "the agent keeps retrying") -> Notice:
    """Return the warning about a file that cannot be written. `until` says what happens next."""
    hint = f"free some disk space, or make the file writable; {until}"
    return Notice("file_not_written", f"{path} cannot be written ({error.strerror})", hint, path)
