"""Requests a short scheduler time slice, so that a woken thread gets a CPU immediately.

Linux's EEVDF scheduler lets a running task finish its slice of a few ms, unless the woken task has
a shorter slice. Since Linux 6.12, any task can request one with sched_setattr(2). Older kernels
ignore the request, and it is not an error if the system does not support it.
"""

from __future__ import annotations

import os
import struct
from typing import Final

#: Shorter than the default slice (at least 0.7 ms), but long enough to publish one change.
SLICE_NS: Final = 400_000
#: The number of `sched_setattr`, for which neither Python nor glibc before 2.41 has a function.
_SYSCALLS: Final = {"x86_64": 314, "aarch64": 274, "riscv64": 274, "ppc64le": 355, "s390x": 345}
#: `struct sched_attr`: size, policy, flags, nice, priority, runtime, deadline, period.
_ATTRIBUTES: Final = struct.Struct("=IIQiIQQQ")


def shorten_time_slice() -> bool:
    """Request a short slice for this thread and those it starts; return whether that succeeded."""
    try:
        return _set_scheduler_attributes()
    except (ImportError, AttributeError, OSError):
        # Python may be built without ctypes or the scheduler functions, a static build cannot
        # load the C library, and musl's sched_getscheduler() always fails.
        return False


def _set_scheduler_attributes() -> bool:
    import ctypes

    number = _SYSCALLS.get(os.uname().machine)
    is_64_bits = ctypes.sizeof(ctypes.c_void_p) == 8  # 32-bit programs use other syscall numbers
    if number is None or not is_64_bits or os.sched_getscheduler(0) != os.SCHED_OTHER:
        return False
    nice = os.getpriority(os.PRIO_PROCESS, 0)
    attributes = _ATTRIBUTES.pack(_ATTRIBUTES.size, os.SCHED_OTHER, 0, nice, 0, SLICE_NS, 0, 0)
    return bool(ctypes.CDLL(None).syscall(number, 0, attributes, 0) == 0)
