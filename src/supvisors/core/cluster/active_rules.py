"""Decides which rules are active on this host: the stored rules, or else the local rules file.

The stored rules are one record of the table, so one commit changes them for the whole cluster, and
a new master has them before it acts. Members fetch the record from the master.

If the quorum is no majority, a master can have missed a commit. The later rules then win, as the
later command does in the desired state.
"""

from __future__ import annotations

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.protocol.outputs import PersistRules
from supvisors.core.protocol.records import NO_STORED_RULES, RulesRecord
from supvisors.core.rulebook import RuleBook, RulesParser
from supvisors.core.shared import Shared


class ActiveRules:
    """Selects the placement rules to use: those stored for the cluster, or the local file's.

    Args:
        file_digest: the digest of the local rules file, whose rules are active at first.

    Attributes:
        stored: the stored rules, or `NO_STORED_RULES` while the local file applies.
        digest: the digest of the active rules.
    """

    def __init__(
        self, shared: Shared, coordinator: Coordinator, file_digest: str, parse: RulesParser
    ) -> None:
        self._addresses = shared.addresses
        self._publisher = shared.publisher
        self._outbox = shared.outbox
        self._coordinator = coordinator
        self._table = coordinator.table
        self._file_rules = shared.processes.rules
        self._file_digest = file_digest
        self._parse = parse
        self._is_changed = False
        self.stored = NO_STORED_RULES
        self.digest = file_digest

    def load(self, saved: RulesRecord) -> None:
        """Activate the cluster's placement rules that were saved before this agent's restart."""
        if saved.timestamp:
            self._activate(saved)

    def follow_table(self) -> None:
        """Activate the placement rules that the master has stored for the whole cluster.

        They are read from the assignment table (the master's replicated records), unless the local
        copy may be outdated. If the table has lost its rules or missed later ones, the master
        writes its own saved rules back instead.
        """
        table = self._table
        record = table.stored.get(NO_STORED_RULES.key, NO_STORED_RULES)
        assert isinstance(record, RulesRecord), "the key determines the type"
        is_lost = self.stored.timestamp and not record.timestamp
        if table.is_writable and (is_lost or self.is_ahead):
            if table.is_committed(record.key):
                table.write(self.stored)
        elif (table.is_current and not self.is_ahead) or record.timestamp > self.stored.timestamp:
            self.replace(record)

    @property
    def is_ahead(self) -> bool:
        """Whether this director has rules that were committed without the table's master."""
        record = self._table.stored.get(NO_STORED_RULES.key, NO_STORED_RULES)
        assert isinstance(record, RulesRecord), "the key determines the type"
        return self._coordinator.has_missed_commit(
            own_timestamp=self.stored.timestamp, table_timestamp=record.timestamp
        )

    def replace(self, record: RulesRecord) -> None:
        """Activate and save the placement rules that the master has stored for the cluster.

        `NO_STORED_RULES` switches back to the local rules file.
        """
        if record.timestamp == self.stored.timestamp:
            return
        self._outbox.emit(PersistRules(record))
        if self._activate(record):
            self._outbox.note(
                "new rules applied", ("digest", self.digest or None), code="rules_applied"
            )
        else:
            self._outbox.note("cannot read the stored rules", ("file", record.file), level="warn")

    def take_change(self) -> bool:
        """Return whether other rules were activated since the last call."""
        is_changed = self._is_changed
        self._is_changed = False
        return is_changed

    def rules_of(self, record: RulesRecord) -> RuleBook | None:
        """Parse and return stored placement rules, or None if this version cannot read them.

        For `NO_STORED_RULES`, return the rules of the local file.
        """
        return self._parse(record) if record.timestamp else self._file_rules

    def _activate(self, record: RulesRecord) -> bool:
        self.stored = record
        self._is_changed = True
        rules = self.rules_of(record)
        if rules is None:
            return False  # the previous digest remains, so every host warns about the difference
        self.digest = record.digest if record.timestamp else self._file_digest
        self._publisher.set_rules(rules)
        for address in self._addresses:
            self._publisher.loading(address)
        return True
