"""The errors with which the master rejects a command, and the messages that the handlers share."""

from __future__ import annotations

from typing import Final

from supvisors.domain.patterns import HINT, PatternError
from supvisors.domain.rules import ConciliationStrategy, ExtraArgs

NO_CONFLICT: Final = (
    "there is no conflict to resolve: no process runs on more hosts than its rule allows"
)
DIFFERENT_RULES_FILES: Final = (
    "the rules were not changed, because the hosts use different rules files, of which the cluster "
    "can store only one. Hint: run 'supvisors rules apply FILE' first"
)
USER_STRATEGY: Final = (
    "a strategy is needed, and the USER strategy does not resolve conflicts. Hint: choose one of "
) + ", ".join(each.name for each in ConciliationStrategy if each is not ConciliationStrategy.USER)


class RequestRejectedError(Exception):
    """An operator's request was rejected, and nothing was changed.

    Attributes:
        fault: the name of one of Supervisor's `Faults`.
    """

    def __init__(self, fault: str, text: str) -> None:
        super().__init__(text)
        self.fault = fault


class MasterNotReadyError(RequestRejectedError):
    """A request was rejected because the master is still taking over, so it can be repeated."""

    def __init__(self, why: str = "the master is taking over") -> None:
        super().__init__("FAILED", f"{why}. Hint: try again")


def reject_if(why_not: str) -> None:
    """Raise `RequestRejectedError` with a message, unless that is empty."""
    if why_not:
        raise RequestRejectedError("FAILED", why_not)


def surplus(named: str, program: str, count: int) -> str:
    """Return the message for an attempt to start a process above the count of its program."""
    return (
        f"{named} cannot start, because {program} is scaled to {count}. Hint: raise "
        f"the count with 'supvisors scale {program} N'"
    )


def bad_count(program: str, count: int, maximum: int) -> str:
    """Return the message for a count that is negative or above `numprocs`."""
    more = ", or raise numprocs and run 'supvisors cluster update'" if count > 0 else ""
    why = f"its numprocs is {maximum}" if count > 0 else "the count is negative"
    return f"cannot scale {program} to {count}: {why}. Hint: choose 0 to {maximum}{more}"


def disabled(named: str) -> str:
    """Return the message for an attempt to start a disabled process or group."""
    return f"{named} is disabled. Hint: run 'supvisors enable {named}' first"


def unmet_requirement(namespec: str, entry: str, state: str) -> str:
    """Return the error for a start whose `requires` is not about to be met.

    Args:
        state: a phrase for the state of the entry, such as "is STOPPED".
    """
    return (
        f"{namespec} cannot start, because it requires {entry}, which {state}. Nothing was started "
        f"or stopped. Hint: {meet_requirement(entry)}"
    )


def meet_requirement(entry: str) -> str:
    """Return the hint for an entry of `requires` that is not about to be met."""
    return (
        f"run 'supvisors why {entry}' to see why it is not ready. If it is stopped, run 'supvisors "
        f"start {entry}'; if it is unknown, correct 'requires' in the rules"
    )


def bad_pattern(pattern: str, error: PatternError) -> str:
    """Return the error for a pattern in a command that is invalid or could be too slow."""
    return f"the pattern '{pattern[:100]}' cannot be used: {error}. Hint: {HINT}"


def not_in_conflict(named: str) -> str:
    """Return the error for a request to keep one copy of a process that has no duplicates."""
    return (
        f"{named} is not in conflict, so there is no copy to choose. Hint: "
        "'supvisors status --conflicts' lists the conflicts, and 'supvisors move' moves a program"
    )


def extra_arguments(namespec: str, allowed: ExtraArgs, *, is_here: bool = False) -> str:
    """Return why a program does not accept extra arguments, or '' if it accepts them.

    Args:
        is_here: the program is started on the host that received the operator's command.
    """
    if allowed is ExtraArgs.NONE:
        return (
            f"{namespec} accepts no extra arguments because its rule sets extra_args to none. "
            "Start it without arguments, or change the rule and run 'supvisors rules apply'"
        )
    if allowed is ExtraArgs.ALL or is_here:
        return ""
    return (
        f"{namespec} accepts extra arguments only on the host where it starts. Hint: give the "
        "command on that host, with the strategy LOCAL. To allow extra arguments from "
        "other hosts, set extra_args to all in its rule in each host's own rules file and restart "
        "the agents, or set the 'directors' option"
    )
