"""Finds out which programs of a configuration a host could suspend."""

from __future__ import annotations

import os

from supvisors.cli.setup.places import value_of
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.domain.remote_clients import obstacle_to_suspension


def unsuspendable_programs(reading: ParsedConf) -> set[str]:
    """Return the namespecs of the programs that a signal from supervisord cannot suspend."""
    user = value_of(reading, "supervisord", "user")
    is_root = user in ("root", "0") if user else os.geteuid() == 0
    return {
        namespec
        for namespec, config in reading.configs.items()
        if obstacle_to_suspension(config.command or "", is_root=is_root)
    }
