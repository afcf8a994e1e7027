"""A follower's statuses stay true if the master's table and the hosts' reports arrive apart."""

from __future__ import annotations

import pytest

from supvisors.core.protocol.inputs import Input, StreamRecordReceived
from supvisors.core.protocol.outputs import Output, Publish
from supvisors.domain.model import ApplicationStatus, ProcessState
from supvisors.domain.rules import ProcessRule
from tests.support.core.executing import ExecutingCluster

HOSTS = ("alpha", "beta", "gamma")
RULES = {
    f"shop:{name}": ProcessRule(start_sequence=number, addresses=("gamma",))
    for number, name in enumerate(("db", "web"), 1)
}


class SlowStream(ExecutingCluster):
    """While `delayed` is a list, it collects the records that gamma sends to beta."""

    delayed: list[Input] | None = None

    def _perform(self, name: str, output: Output) -> None:
        super()._perform(name, output)
        if self.delayed is not None and name == "gamma" and self._queue:
            for entry in list(self._queue):
                host, input_ = entry
                is_record = isinstance(input_, StreamRecordReceived) and input_.address == name
                if host == "beta" and is_record:
                    self._queue.remove(entry)
                    self.delayed.append(input_)

    def release(self) -> None:
        records, self.delayed = self.delayed or [], None
        for record in records:
            self.handle_input("beta", record)
        self.seconds(1)

    def take_statuses(self) -> list[str]:
        """Return the application statuses that beta has published since the last call."""
        outputs = self.nodes["beta"].outputs
        bodies = [each.body for each in outputs if isinstance(each, Publish)]
        outputs.clear()
        return [
            each.state.name + " with a failure" * each.minor_failure
            for each in bodies
            if isinstance(each, ApplicationStatus)
        ]


def running() -> SlowStream:
    cluster = SlowStream(*HOSTS, rules=RULES)
    cluster.seconds(3)
    assert cluster.take_statuses()[-1] == "RUNNING"
    return cluster


def test_application_does_not_flap_if_the_table_overtakes_the_events_of_its_stop() -> None:
    cluster = running()
    cluster.delayed = []
    cluster.request("alpha", "stop_application", "shop")
    cluster.seconds(2)
    assert cluster.where("shop:db") == []
    cluster.release()
    assert cluster.take_statuses() == ["STOPPING", "STOPPED"]


@pytest.mark.slow
def test_application_does_not_flap_if_the_table_overtakes_the_events_of_its_start() -> None:
    cluster = running()
    cluster.request("alpha", "stop_application", "shop")
    cluster.seconds(2)
    cluster.take_statuses()
    cluster.delayed = []
    cluster.request("alpha", "start_application", "shop")
    cluster.seconds(2)
    assert cluster.where("shop:web") == ["gamma"]
    cluster.release()
    assert cluster.take_statuses() == ["STARTING", "RUNNING"]


def test_application_is_stopped_if_its_host_dies_before_the_delayed_events_arrive() -> None:
    cluster = running()
    cluster.delayed = []
    cluster.request("alpha", "stop_application", "shop")
    cluster.seconds(2)
    cluster.nodes["gamma"].is_up = False
    cluster.seconds(15)
    assert cluster.take_statuses()[-1] == "STOPPED"


def test_agent_that_gave_up_on_its_peers_shows_the_table_before_a_snapshot_arrives() -> None:
    cluster = running()
    for name in ("alpha", "gamma"):
        cluster.nodes[name].is_up = False
    cluster.start("beta")
    cluster.seconds(25)
    assert cluster.nodes["beta"].core.is_confirmed
    cluster.withheld_snapshots = {("beta", "gamma")}
    for name in ("gamma", "alpha"):
        cluster.nodes[name].is_up = True
        cluster.seconds(2)
    assert cluster.states("beta")["gamma"] == "CHECKING"
    assert {each.state for each in cluster.view("beta").processes} == {ProcessState.RUNNING}
