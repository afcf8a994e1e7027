"""Finds the script with which a program stops or restarts itself.

A restart button or a deploy hook runs `supervisorctl restart` as a child of the program. If that
command ended with the other children, nothing would start the program again.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from supvisors.plugin.rpc.callers import caller_among
from supvisors.supervision.pid_table import boot_ns
from supvisors.supervision.process_tree import ProcessStat

_SHELLS: Final = frozenset({"ash", "bash", "busybox", "dash", "ksh", "sh", "zsh"})


def calling_script(descendants: Iterable[ProcessStat], settled_ns: int) -> list[ProcessStat]:
    """Return the processes of the script that has sent the current request, or [].

    Args:
        descendants: those of a program, without its main process.
        settled_ns: when the program had started, on the clock of `boot_ns`.
    """
    by_pid = {each.pid: each for each in descendants}
    top = by_pid.get(caller_among(by_pid)) if by_pid else None
    if top is None:
        return []

    # A process that began with the program is its server, such as the child of `sh -c`.
    while (parent := by_pid.get(top.parent)) is not None:
        if boot_ns(parent.started) < settled_ns and not _is_shell(parent.pid):
            break
        top = parent

    # The command would fail without the `tee` that reads its output.
    script = [top]
    for member in script:
        script += [each for each in by_pid.values() if each.parent == member.pid]
    return script


def _is_shell(pid: int) -> bool:
    with suppress(OSError):
        return os.path.basename(os.readlink(f"/proc/{pid}/exe")) in _SHELLS
    return False
