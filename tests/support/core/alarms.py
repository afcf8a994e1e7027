"""Records the alarms that the hosts of a cluster raise."""

from __future__ import annotations

from supvisors.core.explain.health import AlarmWatch
from supvisors.domain.model import AlarmStatus
from supvisors.domain.rules import ProcessRule
from tests.support.core.executing import ExecutingCluster
from tests.support.core.health import ELSEWHERE, REQUIRED
from tests.support.core.readiness import started


class Watched:
    """Assesses each live host once a second, as its agent does, and records the changes."""

    def __init__(self, cluster: ExecutingCluster) -> None:
        self.cluster = cluster
        self.watches = {name: AlarmWatch() for name in cluster.nodes}
        self._raised: dict[str, tuple[AlarmStatus, ...]] = dict.fromkeys(cluster.nodes, ())
        self._states: dict[str, list[str]] = {name: [] for name in cluster.nodes}
        self.seconds(2)

    def assess(self) -> None:
        for name, node in self.cluster.nodes.items():
            if not (node.is_up and node.core.is_confirmed):
                continue
            view = node.core.brief_view()
            raised = self.watches[name].assess(self.cluster.now, view, self._raised[name])
            if raised is not None and raised != self._raised[name]:
                self._raised[name] = raised
                self._states[name].append(raised[0].state.name if raised else "HEALTHY")

    def restart_agent(self, host: str) -> None:
        self.cluster.start(host)
        self.watches[host] = AlarmWatch()

    def seconds(self, count: int) -> None:
        for _ in range(count):
            self.cluster.seconds(1)
            self.assess()

    def states(self) -> list[str]:
        """Return the alarm states so far, after checking that all live hosts had the same."""
        first, *others = (self._states[n] for n, node in self.cluster.nodes.items() if node.is_up)
        assert others == [first] * len(others)
        return first


def watched(web: ProcessRule = REQUIRED, db: ProcessRule = ELSEWHERE) -> Watched:
    return Watched(started(db=db, web=web))
