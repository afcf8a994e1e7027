"""`cluster update` and `cluster accept`. `core/deployment/` carries an update out."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import msgspec

from supvisors.core.operators.command import AdministrativeCommand, Written
from supvisors.core.operators.commands.rules_apply import store_rules
from supvisors.core.operators.components import Components
from supvisors.core.plausibility import is_plausible_table_record
from supvisors.core.protocol.limits import Count, Name
from supvisors.core.protocol.records import Deployment, HostStep, ReleaseMark, RulesRecord
from supvisors.core.rejections import RequestRejectedError


class _UpdateCommand(AdministrativeCommand, frozen=True):
    """A command whose result is the number of a deployment, or '' if it has changed nothing."""

    def result(self, records: Written) -> str:
        return records[0].key[1] if records else ""


class BeginUpdate(_UpdateCommand, frozen=True, tag="begin_deployment"):
    """Begins a deployment, or finds the running one that has the same files.

    Attributes:
        deployment, steps: its options, and what each host has read. The master completes them.
        rules, replaces: as in `ApplyRules`, unless the rules stay the same.
    """

    deployment: Deployment
    steps: tuple[HostStep, ...] = ()
    rules: RulesRecord | None = None
    replaces: Count | None = None

    is_large = True

    @property
    def documents(self) -> tuple[RulesRecord, ...]:
        return (self.rules,) if self.rules is not None else ()

    def execute(self, core: Components) -> Written:
        core.check_writable()
        issued_at = self.console or self.by.rpartition("#")[0]
        submitted = replace(self.deployment, operator=self.operator, issued_at=issued_at)
        store = partial(store_rules, core, self.rules, self.replaces)
        return core.deployments.begin(submitted, self.steps, store, by=self.by)


class CancelUpdate(_UpdateCommand, frozen=True, tag="cancel_deployment"):
    """Reverts the deployment that is running."""

    def execute(self, core: Components) -> Written:
        core.check_writable()
        return core.deployments.cancel(self.operator)


class AdoptUpdate(_UpdateCommand, frozen=True, tag="adopt_deployment"):
    """Continues the deployment of another master; see `core/orchestration/handover.py`.

    Attributes:
        marks: that master's records of outdated hosts.
    """

    deployment: Deployment
    steps: tuple[HostStep, ...] = ()
    marks: tuple[ReleaseMark, ...] = ()

    is_large = True

    def execute(self, core: Components) -> Written:
        core.check_writable()
        records: list[Deployment | ReleaseMark] = [self.deployment, *self.marks]
        if not all(is_plausible_table_record(each, core.clock.wall_ns) for each in records):
            text = "the update is dated too far in the future. Hint: check the hosts' clocks"
            raise RequestRejectedError("FAILED", text)
        return core.deployments.adopt(self.deployment, self.steps, self.marks)


class AcceptOutdated(AdministrativeCommand, frozen=True, tag="accept"):
    """Accepts a host's outdated definition of one group, or of all groups."""

    names: tuple[Name]
    group: str = msgspec.field(default="", name="argument")

    def execute(self, core: Components) -> Written:
        core.check_writable()
        (host,) = self.names
        if not core.standbys.accept(host, self.group):
            scope = f" for {self.group}" if self.group else ""
            text = f"{host} is not outdated{scope}: there is nothing to accept"
            raise RequestRejectedError("FAILED", text)
        return []
