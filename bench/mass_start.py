"""Prints the CPU time in s that a master needs to start 30 processes on each of N hosts by rules.

`scale.py` runs this file with the sources and the tests of either checkout on the path.
"""

from __future__ import annotations

import gc
import sys
import time
from collections import deque
from dataclasses import replace
from typing import Any

from supvisors.domain.model import ProcessState
from tests.core import large

#: Earlier checkouts call the class `LargeSite`.
_CLUSTER = vars(large).get("LargeCluster") or vars(large)["LargeSite"]


def _start(size: int, is_same: bool) -> int:
    cluster: large.LargeCluster = _CLUSTER(
        size, lambda _name, step: step(), is_same=is_same, is_running=False, director_count=3
    )
    return cluster.deploy()


def _start_without_deploy(size: int, is_same: bool) -> int:
    """Do the same in a checkout from before the reconciler, which has no `deploy`."""
    earlier: Any = large
    orders: deque[Any] = deque()
    call_ids = set()

    class StoppedCluster(earlier.LargeSite):  # type: ignore[misc]
        def _infos(self, host: str) -> Any:
            stopped = {"state": ProcessState.STOPPED, "pid": 0, "event_ns": 0}
            return tuple(replace(info, **stopped) for info in super()._infos(host))

        def _handle(self, input_: Any) -> Any:
            outputs = super()._handle(input_)
            orders.extend(earlier._orders(outputs))
            return outputs

        def _second(self) -> None:
            super()._second()
            while orders:
                call_ids.add(orders[0][1])
                self._obey(*orders.popleft())

    StoppedCluster(size, lambda _name, step: step(), is_same=is_same)
    return len(call_ids)


def main(size: int, is_same: bool) -> None:
    """Print the time from the master's first input until every process runs."""
    gc.freeze()
    gc.set_threshold(20_000)  # as in the agent
    start = _start if hasattr(_CLUSTER, "deploy") else _start_without_deploy
    began_s = time.process_time()
    started = start(size, is_same)
    assert started == size * large.PROCESSES, f"{started} processes were started"
    print(time.process_time() - began_s)


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2] == "same")
