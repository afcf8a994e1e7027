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
#: The code of the warning about a host that has suspended programs for lack of a permit.
PROGRAMS_SUSPENDED: Final = "programs_suspended"
#: The code of the warning about an application that has lost its last standby.
NO_STANDBY: Final = "no_standby"
#: In the ID of a warning that a host shares with all others, this precedes the name of that host.
REPORTED_BY: Final = "@"

_BEFORE_HINT: Final = ". Hint: "
#: Units for durations: the minimum duration in seconds, the seconds per unit, and the name.
_UNITS: Final = ((172_800, 86_400, "days"), (7_200, 3_600, "h"), (120, 60, "min"), (0, 1, "s"))
_PHASES: Final = {
    "failing": (
        "process_down process_quit crash_loop keeps_failing check_failed copy_failed copy_missing"
    ),
    "job": "job_failed job_overdue",
    "unavailable": (
        "host_silent host_shut_down host_fenced host_joining agent_exited agent_down "
        "supervisord_died supervisord_not_responding programs_abandoned"
    ),
    "no_master": (
        "no_quorum awaiting_hosts election_split election_in_progress master_unreachable "
        "directors_unreachable directors_without_master no_nats_server lease_not_expired "
        "lease_not_held"
    ),
}
#: The codes that are phases of one problem of their subject, each with the name of that problem.
PROBLEM_OF_PHASE: Final = {code: name for name, codes in _PHASES.items() for code in codes.split()}

#: What `status`, `check` and `join` say about two directors with the default quorum.
WITNESS_NEEDED: Final = (
    "only two hosts can become master, so an automatic failover needs a witness. If one of them "
    "vanishes, the other takes nothing over until you run 'supvisors cluster recover'"
)
WITNESS_HINT: Final = "Add a third such host, which needs no programs"
WITNESS_NOTE: Final = f"{WITNESS_NEEDED}. {WITNESS_HINT}"

#: The warnings about a scheduled job, which matter less than a service or a host that is down now.
JOB_CODES: Final = frozenset({"job_failed", "job_overdue", "job_delayed"})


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
        return f"{self.title}{_BEFORE_HINT}{self.hint}" if self.hint else self.title

    def about(self, subject: str) -> Notice:
        """Return this warning with a subject, unless it already has one."""
        return Notice(self.code, self.title, self.hint, self.item, self.subject or subject)

    def reported_by(self, host: str) -> Notice:
        """Return a host's own warning with the subject and the item that it has on all hosts."""
        item = f"{self.item}{REPORTED_BY}{host}"
        return Notice(self.code, self.title, self.hint, item, self.subject or f"host:{host}")


def by_id(notices: Iterable[Notice]) -> dict[str, Notice]:
    """Give each warning an ID that outlasts changes of its text and phase. The order is kept."""
    seen: Counter[str] = Counter()
    found = {}
    for notice in notices:
        if problem := PROBLEM_OF_PHASE.get(notice.code):
            key = f"{problem}:{notice.subject}"
        else:
            key = f"{notice.code}:{notice.subject}:{notice.item}"
        seen[key] += 1
        found[f"{key}:{seen[key]}"] = notice
    return found


def without_hint(text: str) -> str:
    """Return the part of a formatted warning that precedes its hint."""
    return text.partition(_BEFORE_HINT)[0]


def format_duration(seconds: float, *, rounds_down: bool = False) -> str:
    """Format a duration in a suitable unit, such as "5 min"."""
    lasted_s = max(0.0, seconds)
    unit_s, unit = next((unit_s, unit) for least_s, unit_s, unit in _UNITS if lasted_s >= least_s)
    count = lasted_s // unit_s if rounds_down else lasted_s / unit_s
    return f"{count:.0f} {unit}"


def with_details(text: str, details: str) -> str:
    """Return a text for the terminal, followed by the names of a request or an option, if any."""
    return f"{text} [details: {details}]" if details else text


def as_hint(sentence: str) -> str:
    """Return a sentence in the form that follows "Hint:"."""
    return sentence[:1].lower() + sentence[1:]


def wait_exit_missing(namespec: str) -> Notice:
    """Return the warning about a program for which `ProcessRule.needs_wait_exit` is true."""
    return Notice(
        "wait_exit_missing",
        f"{namespec} is a one-shot program without wait_exit, so the programs that require it "
        "start while it still runs",
        "give it 'wait_exit = true' if they must wait for its end, as for a migration, or "
        "'wait_exit = false' if it is a server",
        subject=f"process:{namespec}",
    )


def unwritable(path: str, error: OSError, until: str = "the agent keeps retrying") -> Notice:
    """Return the warning about a file that cannot be written. `until` says what happens next."""
    hint = f"free some disk space, or make the file writable; {until}"
    return Notice("file_not_written", f"{path} cannot be written ({error.strerror})", hint, path)
