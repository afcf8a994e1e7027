"""`cluster restore`: stores the state of a backup."""

from __future__ import annotations

from typing import Literal

import msgspec

from supvisors.core.operators.command import AdministrativeCommand, Written
from supvisors.core.operators.components import Components
from supvisors.core.plausibility import is_plausible_backup
from supvisors.core.protocol.messages import Backup
from supvisors.core.rejections import RequestRejectedError


class Restore(AdministrativeCommand, frozen=True, tag="restore"):
    """Restores a backup; see `core/operators/backups.py`.

    Attributes:
        scope: with `hosts`, only its list of hosts is restored.
    """

    backup: Backup
    scope: Literal["", "hosts"] = msgspec.field(default="", name="argument")

    is_large = True
    accepts_incomplete_table = True

    @property
    def documents(self) -> tuple[Backup]:
        return (self.backup,)

    def execute(self, core: Components) -> Written:
        core.check_writable()
        if not is_plausible_backup(self.backup, core.clock.wall_ns):
            text = "the backup is dated too far in the future. Hint: check the master's clock"
            raise RequestRejectedError("FAILED", text)
        return core.backups.restore(self.backup, is_hosts_only=self.scope == "hosts")
