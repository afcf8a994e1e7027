"""Prints, as JSON, the CPU times in s of a master with N hosts: starts, dry runs and losses.

`scale.py` runs each checkout's own copy of this file, with the sources and the test helpers of that
checkout on the path. The time of the simulated hosts is not counted.
"""

from __future__ import annotations

import gc
import json
import math
import os
import signal
import sys
import time
from dataclasses import replace
from typing import TYPE_CHECKING

from supvisors.agent import handlers
from supvisors.agent.serving.forked import TIMEOUT_S
from tests.support.agent.contexts import STRATEGIES
from tests.support.core import large

if TYPE_CHECKING:
    from supvisors.core.protocol.inputs import Input
    from supvisors.core.protocol.outputs import Output
    from supvisors.domain.rules import ApplicationRule

#: With `spread`, this many hosts have the same programs, each of which runs once.
POOL = 100


class _Rules(large.AllManaged):
    """The rules of the base class, or with `is_spread` those of `<failover>spread</failover>`."""

    def __init__(self, single: bool, *, is_spread: bool) -> None:
        super().__init__(single)
        strategy = type(STRATEGIES.starting).LESS_LOADED if is_spread else None
        self._of_all = replace(super().application(""), starting_strategy=strategy)

    def application(self, name: str) -> ApplicationRule:
        return self._of_all


class _TimedCluster(large.CoreWithManyPeers):
    """A cluster whose programs are the `same` on all hosts, each host's `own`, or `spread`."""

    def __init__(self, size: int, programs: str) -> None:
        self.spent_s = 0.0
        self.pools = max(1, size // POOL) if programs == "spread" else 0
        self.rules = _Rules(programs != "same", is_spread=programs == "spread")
        vars(large)["AllManaged"] = lambda **_: self.rules
        super().__init__(
            size,
            lambda _name, step: step(),
            is_same=programs == "same",
            is_running=False,
            director_count=3,
        )

    def _process(self, host: str, number: int) -> tuple[str, str]:
        if not self.pools:
            return super()._process(host, number)
        return f"app{int(host.removeprefix('host')) % self.pools}", f"p{number}"

    def _handle(self, input_: Input) -> list[Output]:
        began_s = time.process_time()
        outputs = super()._handle(input_)
        self.spent_s += time.process_time() - began_s
        return outputs

    def loss_s(self, count: int) -> float:
        """Return the time for the six ticks in which some members are lost, and the failover."""
        self.spent_s = 0.0
        del self._live_peers[2 : 2 + count]
        lost = len(self.names) - 1 - len(self._live_peers)
        for _ in range(3):
            self._second()
        assert self._heartbeat.peers is not None
        peers = replace(self._heartbeat.peers, unreachable=f"x{(1 << lost) - 1 << 3:x}")
        self._heartbeat = replace(self._heartbeat, peers=peers)
        for _ in range(3):
            self._second()
        self._execute_all()
        assert sum(each.state.name == "SILENT" for each in self.core.addresses()) == lost
        return self.spent_s

    def command_s(self, method: str, *params: object) -> float:
        """Return the time of a command in a child process, or infinity at the agent's timeout."""
        core = self.core
        queries = core.view, core.addresses(), core.infos, core.why, core.snapshot
        context = handlers.CommandContext(*queries, self.rules, lambda _: (), STRATEGIES)
        if (pid := os.fork()) == 0:
            gc.disable()
            signal.setitimer(signal.ITIMER_PROF, TIMEOUT_S)
            result = handlers.perform(context, method, params)
            json.dumps(result.work() if isinstance(result, handlers.Computation) else result)
            os._exit(0)
        _, status, usage = os.wait4(pid, 0)
        assert status in (0, signal.SIGPROF), f"{method} has failed"
        return math.inf if status else usage.ru_utime + usage.ru_stime


def measure(size: int, programs: str) -> dict[str, float]:
    """Return the times by name. The start lasts from the first input until every process runs."""
    gc.freeze()
    gc.set_threshold(20_000)  # as in the agent
    cluster = _TimedCluster(size, programs)
    started = cluster.deploy()
    assert started == (cluster.pools or size) * large.PROCESSES, f"{started} were started"
    times_s = {f"start {started:,} processes": cluster.spent_s}
    cluster.ticks(6)  # a new master declares no loss
    times_s["what-if lose"] = cluster.command_s("plan_loss", cluster.names[3])
    if programs == "same":
        times_s["what-if restart --rolling"] = cluster.command_s(
            "plan_restart", "app0:p0", "", "", "", 1
        )
    elif programs == "own":
        times_s["what-if stop --all"] = cluster.command_s("plan_stop_all")
    for count in (1, size // 10):
        times_s[f"lose {count} of the hosts"] = cluster.loss_s(count)
    return times_s


if __name__ == "__main__":
    print(json.dumps(measure(int(sys.argv[1]), sys.argv[2])))
