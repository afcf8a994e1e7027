"""Sets up a core that must fetch the process snapshots of many peers."""

from __future__ import annotations

from supvisors.core import Core, CoreOptions
from supvisors.core.protocol.inputs import NatsLink, Started
from supvisors.core.protocol.outputs import FetchStream
from supvisors.domain.model import Topology
from tests.support.core.stage import LOCAL, Stage, of, stage
from tests.support.core.taps import tap

NAMES = [f"h{n:02}" for n in range(40)]


def meeting_in_nats_mode(names: list[str] = NAMES) -> Stage:
    """Return the same in NATS mode, with alpha and the last peer as directors."""
    options = CoreOptions(directors=(LOCAL, names[-1]), topology=Topology.NATS)
    cluster = Stage(Core((LOCAL, *names), LOCAL, options), stage(*names, met=False).peers)
    for input_ in (Started(), NatsLink(True), tap(LOCAL).loaded()):
        cluster.handle_input(input_)
    cluster.seconds(1)
    return cluster


def asked(cluster: Stage) -> list[str]:
    return list(dict.fromkeys(fetch.address for fetch in of(FetchStream, cluster.outputs)))
