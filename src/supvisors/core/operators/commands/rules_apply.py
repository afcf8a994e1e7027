"""`rules apply`: stores new rules for the whole cluster."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from supvisors.core.operators.command import Command, Written
from supvisors.core.operators.components import Components
from supvisors.core.operators.waiting import Wait
from supvisors.core.plausibility import is_plausible_table_record
from supvisors.core.protocol.limits import Count
from supvisors.core.protocol.messages import CallResult
from supvisors.core.protocol.records import NO_STORED_RULES, RulesRecord
from supvisors.core.rejections import (
    DIFFERENT_RULES_FILES,
    MasterNotReadyError,
    RequestRejectedError,
)
from supvisors.core.state.address import Address
from supvisors.domain.model import AddressState

#: How long the command waits for the running hosts to report the rules that it has stored.
CONFIRM_RULES_S: Final = 5.0


class ApplyRules(Command, frozen=True, tag="apply_rules"):
    """Stores rules. The directors also give this command by themselves, for their files.

    Attributes:
        rules: they have a timestamp only if an earlier master has stored them.
        replaces: the timestamp of the stored rules on which they are based, or None for any.
    """

    rules: RulesRecord
    replaces: Count | None = None

    is_large = True
    accepts_incomplete_table = True  # a restore builds on the rules

    @property
    def documents(self) -> tuple[RulesRecord]:
        return (self.rules,)

    def execute(self, core: Components) -> Written:
        core.check_writable()
        # Only the master knows that no rules are stored. Another director may receive a follower's
        # digest of the first stored rules before the rules themselves.
        if self.replaces == 0 and self.rules.sections and not core.table.get(NO_STORED_RULES.key):
            running = (each for each in core.addresses if each.state is AddressState.RUNNING)
            digests = {each.heartbeat.digests.rules for each in running if each.heartbeat}
            if digests - {core.rules.digest}:
                raise RequestRejectedError("INCORRECT_PARAMETERS", DIFFERENT_RULES_FILES)
        return store_rules(core, self.rules, self.replaces)

    def wait(self, core: Components) -> Wait:
        return _RulesWait(core, self.rules.digest)


def store_rules(
    core: Components, rules: RulesRecord | None, replaces: int | None
) -> list[RulesRecord]:
    """Write rules to the table, unless the stored ones are no longer those of `replaces`."""
    # A repair that needs no new rules must not follow a reversal that has just changed them.
    latest = core.table.get(NO_STORED_RULES.key)
    previous = latest.timestamp if isinstance(latest, RulesRecord) else 0
    if replaces not in (None, previous):
        raise MasterNotReadyError("the rules have just been changed by another command")
    if rules is None:
        return []

    timestamp = rules.timestamp or max(previous + 1, core.desired.new_timestamp())
    record = replace(rules, timestamp=timestamp)
    if timestamp > previous and is_plausible_table_record(record, core.clock.wall_ns):
        core.table.write(record)
    return [record]


class _RulesWait(Wait):
    """Waits until the hosts have activated the rules. The handler reports those that have not."""

    def __init__(self, core: Components, digest: str) -> None:
        self._core = core
        self._digest = digest
        self._hosts = list(core.addresses)

    def result(self) -> CallResult | None:
        while self._hosts and self._has_confirmed(self._hosts[-1]):
            self._hosts.pop()
        is_overdue = self._core.clock.now >= self.accepted_s + CONFIRM_RULES_S
        return self.reply.outcome if is_overdue or not self._hosts else None

    def _has_confirmed(self, host: Address) -> bool:
        if host is self._core.addresses.local:
            return self._core.rules.stored.timestamp >= self.timestamp
        if host.state is not AddressState.RUNNING or host.heartbeat is None:
            return True
        return host.heartbeat.digests.rules == self._digest
