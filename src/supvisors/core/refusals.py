"""The texts of refusals that both the command table and the master give.

Must not touch: whether a request is refused.
Tests: tests/core/test_arguments.py, tests/commands/test_control.py.
"""

from __future__ import annotations

from typing import Final

from supvisors.model import ConciliationStrategy, ExtraArgs

NO_CONFLICT: Final = "no process runs more often than its rule wants: there is nothing to do"
USER_STRATEGY: Final = "USER leaves conflicts to you: say one of " + ", ".join(
    each.name for each in ConciliationStrategy if each is not ConciliationStrategy.USER
)


def disabled(named: str) -> str:
    """Return why a disabled process or group is not started, and the cure."""
    return f"{named} is disabled: 'supvisors enable {named}' first"


def extra_arguments(namespec: str, allowed: ExtraArgs, *, is_here: bool = False) -> str:
    """Return why nobody may add arguments to a program, and what to do; '' when one may.

    Args:
        is_here: it is started on the very host where the operator is.
    """
    if allowed is ExtraArgs.NONE:
        return (
            f"{namespec} takes no extra arguments: its rule says extra_args none. Start it without "
            "any, or change the rule and run 'supvisors rules reload'"
        )
    if allowed is ExtraArgs.ALL or is_here:
        return ""
    return (
        f"{namespec} takes extra arguments only on the host where it starts: run 'supvisors start "
        f"{namespec} --here --args …' there. Other hosts may add them when its rule says "
        "extra_args all, or when the option directors is set"
    )
