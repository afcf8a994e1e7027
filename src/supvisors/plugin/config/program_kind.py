"""Recognises one-shot commands and floating addresses by their Supervisor options."""

from __future__ import annotations

import re
from typing import Final

from supervisor.datatypes import RestartUnconditionally
from supervisor.options import ProcessConfig

from supvisors.domain.runs import ProgramKind

_FLOATING_IP: Final = re.compile(r"""(^|[\s/'"])supvisors(-|\.floating_)ip['"]?\s""")


def kind_of(config: ProcessConfig) -> ProgramKind:
    """Return the kind of the program that a `ProcessConfig` of Supervisor describes."""
    if _FLOATING_IP.search(config.command or ""):
        return ProgramKind.FLOATING_ADDRESS
    may_exit_at_once = config.startsecs == 0 and config.autorestart is not RestartUnconditionally
    if may_exit_at_once or not config.autorestart:
        return ProgramKind.ONE_SHOT
    return ProgramKind.SERVER
