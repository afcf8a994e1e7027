"""Explains why a program keeps its host, from the `Stay` that `reconcile()` has returned."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from supvisors.core.findings import Action, action
from supvisors.core.reconciler.model import RETRIES, Cluster, Slot, SlotOutcome, Stay, StayReason
from supvisors.core.reconciler.move_after import (
    PROVEN_AFTER_S,
    failing_s,
    has_proved_itself,
    proof_time_s,
    works,
)
from supvisors.domain.model import FAILED_HEALTH, HealthState, application_of
from supvisors.domain.notice import format_duration

#: What follows "stays on its host, because". The other reasons have a next host, last only for a
#: moment, or are already part of the text for the program's status.
_BECAUSE: Final[Mapping[StayReason, str]] = {
    StayReason.UPDATE_UNFINISHED: "its update is unfinished",
    StayReason.REQUIRED_STOPPED: "an operator has stopped a required program",
    StayReason.NEVER: "move_after is never",
    StayReason.NOT_NEEDED: "{name} is not required",
    StayReason.BYSTANDER: "a move would also stop {bystander}",
    StayReason.AGENT_DOWN: "the agent there is down",
    StayReason.NO_OTHER_HOST: "no other host is left to try",
    StayReason.BETWEEN_PASSES: "it has recently tried the other hosts",
    StayReason.MIGHT_NOT_START: "it might not start on another host",
    StayReason.DISABLED: "a disabled program could not start on another host",
    StayReason.UNMET_REQUIREMENT: "a requirement in another application is not met",
    StayReason.STARTED_BY_HAND: "it was started there by hand after the drain",
    StayReason.DRAIN_FAILED: "the drain could not get it to work on another host",
    StayReason.NOT_RESTARTED: "its rule does not start it on another host",
}
#: The reasons that are shown although the program works.
_ABOUT_HOST: Final = (StayReason.STARTED_BY_HAND, StayReason.DRAIN_FAILED, StayReason.NOT_RESTARTED)


def outlook(cluster: Cluster, outcome: SlotOutcome) -> str:
    """Return sentences on whether and when a program leaves its host, without the last full stop.

    An example is "It has been failing on alpha for 48 s. In about 4 min, shop tries beta". The
    result is '' if there is nothing to add to the program's status.
    """
    slot = outcome.slot
    stay = _shown_stay(cluster, outcome)
    if stay is None or slot.run is None:
        return ""

    host = slot.run.address
    mover = "it" if slot.home is None else application_of(slot.namespec)
    if not stay.next_host:
        if stay.reason not in _BECAUSE:
            return ""
        because = _BECAUSE[stay.reason].format(name=slot.namespec, bystander=stay.bystander)
        return f"For now, {mover} stays on {host}, because {because}"

    failed_s = failing_s(cluster, slot)
    left_s = (slot.rule.move_after or 0) - failed_s if stay.reason is StayReason.WAITING else 0
    when = f"In about {format_duration(left_s)}" if left_s >= 1 else "If that continues"
    return (
        f"It has been failing on {host} for {format_duration(failed_s)}. "
        f"{when}, {mover} tries {stay.next_host}"
    )


def with_outlook(text: str, cluster: Cluster, outcome: SlotOutcome | None) -> str:
    """Return a text about a program, followed by its `outlook` if it has one."""
    sentences = outlook(cluster, outcome) if outcome is not None else ""
    return f"{text}. {sentences}" if sentences else text


def with_choices(hint: str, cluster: Cluster, outcome: SlotOutcome | None) -> str:
    """Return a hint, followed by the commands that end or prolong a program's wait."""
    stay = _shown_stay(cluster, outcome) if outcome is not None else None
    if outcome is None or stay is None:
        return hint

    slot = outcome.slot
    if stay.reason in (StayReason.NEVER, StayReason.BYSTANDER):
        host = stay.offered_host or "HOST"
        choices = f"if its host is to blame, run 'supvisors move {_moved_name(slot)} {host}'"
    elif stay.next_host:
        choices = (
            f"to move it now, run 'supvisors move {_moved_name(slot)} {stay.next_host}'. To keep "
            f"it where it is, run 'supvisors pause {application_of(slot.namespec)}', which also "
            "suspends the cluster's retries"
        )
    else:
        return hint
    return f"{hint}. {choices[0].upper()}{choices[1:]}" if hint else choices


def actions(cluster: Cluster, outcome: SlotOutcome | None) -> list[Action]:
    """Return the commands of `with_choices` for the web UI."""
    stay = _shown_stay(cluster, outcome) if outcome is not None else None
    if outcome is None or stay is None or not (host := stay.next_host or stay.offered_host):
        return []

    slot = outcome.slot
    application = application_of(slot.namespec)
    namespec = slot.namespec if slot.home is None else f"{application}:*"
    label = f"Move {_moved_name(slot)} to {host}"
    move = action(label, "move_process", namespec=namespec, address=host)
    pause = action(f"Pause {application}", "pause", applications=application)
    return [move, pause] if stay.next_host else [move]


def _moved_name(slot: Slot) -> str:
    return slot.namespec if slot.home is None else application_of(slot.namespec)


def _shown_stay(cluster: Cluster, outcome: SlotOutcome) -> Stay | None:
    """Return the `stay` of a program, unless it has recovered or will not be tried again."""
    slot = outcome.slot
    run = slot.active_run
    if outcome.stay is None or (run is None and outcome.status.reason not in RETRIES):
        return None

    if run is None or outcome.stay.reason in _ABOUT_HOST:
        return outcome.stay
    if has_proved_itself(cluster, slot):
        return None

    # Its liveness check has had the time to fail, and passes. A process that is only late stays.
    reported = slot.reported(run)
    is_late = reported is not None and reported.health is HealthState.LATE
    if is_late and cluster.now_s >= slot.changed_s + proof_time_s(slot):
        return None

    # One crash, after which it starts again as usual, is no reason to announce a move.
    has_failed_check = reported is not None and reported.health in FAILED_HEALTH
    is_lasting = not works(slot) and failing_s(cluster, slot) >= PROVEN_AFTER_S
    is_repeated = run.is_retry or run.failures > 1
    return outcome.stay if is_repeated or has_failed_check or is_lasting else None
