"""Recognises one-shot commands and floating addresses by their Supervisor options."""

from __future__ import annotations

import ipaddress
import os
import re
from typing import Final

from supervisor.datatypes import RestartUnconditionally
from supervisor.options import ProcessConfig

from supvisors.domain.remote_clients import obstacle_to_suspension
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


def can_suspend(config: ProcessConfig) -> bool:
    """Return whether a signal from this supervisord would halt the work of a program."""
    return not obstacle_to_suspension(config.command or "", is_root=os.geteuid() == 0)


def floating_ip_arguments(config: ProcessConfig) -> list[str]:
    """Return the address and any interface that a program passes to `supvisors-ip`, or []."""
    command = config.command or ""
    found = _FLOATING_IP.search(command)
    return [each.strip("'\"") for each in command[found.end() :].split()[:2]] if found else []


def floating_ip_of(config: ProcessConfig) -> str:
    """Return the IP address that a program holds with `supvisors-ip`, or ''."""
    try:
        return str(ipaddress.ip_interface(floating_ip_arguments(config)[0]).ip)
    except (IndexError, ValueError):
        return ""
