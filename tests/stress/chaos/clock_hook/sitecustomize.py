"""Shifts the wall clock of each Python process that has this directory on its PYTHONPATH.

The offset is read from shared memory at each call, so a step reaches all processes of a host at
once. Supervisord and the agent read the wall clock only through the two functions replaced here.

libfaketime 0.9.10 cannot do this job: if it leaves the monotonic clock alone, `time.sleep` fails
with EINVAL, and each killed process leaves a semaphore behind.
"""

import mmap
import os
import time

with open(os.environ["CHAOS_CLOCK_FILE"], "rb") as _file:
    _offset_ns = memoryview(mmap.mmap(_file.fileno(), 0, access=mmap.ACCESS_READ)).cast("q")
_true_time_ns = time.time_ns

time.time_ns = lambda: _true_time_ns() + _offset_ns[0]
time.time = lambda: time.time_ns() / 1e9
