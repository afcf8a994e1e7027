"""Runs several NATS engines on one event loop against real servers, and records their output."""

from __future__ import annotations

import itertools
import secrets
from collections.abc import Sequence
from typing import Any

from supvisors.bus import Interest
from supvisors.bus.nats.connection import NatsOptions
from supvisors.bus.nats.engine import NatsEngine
from supvisors.bus.nats.subjects import Subjects
from supvisors.core.protocol.inputs import LeaseResult, NatsLink
from supvisors.core.protocol.messages import LeaseValue
from supvisors.core.protocol.outputs import ReadLease, WriteLease
from tests.support.bus.drivers import Agent, LoopDriver, NatsPuppet
from tests.support.journal.harness import RecordingLog

DIRECTORS = ("alpha", "beta")
_numbers = itertools.count(1)


class NatsHost(Agent):
    """An agent without a core."""

    engine: NatsEngine
    log: RecordingLog

    @property
    def links(self) -> list[NatsLink]:
        return [fact for fact in self.nats_facts if isinstance(fact, NatsLink)]

    def shown(self, words: str) -> list[str]:
        """Return the lines of `status` that have these words."""
        lines = [
            *map(str, self.engine.warnings()),
            *map(str, self.engine.shared_warnings()),
            *self.engine.notes(),
        ]
        return [each for each in lines if words in each]

    def logged(self, words: str) -> list[str]:
        return [each for each in self.log.lines if words in each]

    def begin(self, revision: int | None = None, token: int = 1) -> int:
        """Begin to read the lease, or to write it at a revision; on the loop."""
        number = next(_numbers)
        value = LeaseValue(self.name, "b1", token)
        write = None if revision is None else WriteLease(number, revision, value)
        self.engine.lease(write or ReadLease(number))
        return number

    def result(self, number: int) -> LeaseResult | None:
        results = (fact for fact in reversed(self.nats_facts) if isinstance(fact, LeaseResult))
        return next((result for result in results if result.number == number), None)


class NatsHosts(LoopDriver):
    """The hosts of one cluster."""

    def __init__(self) -> None:
        super().__init__()
        self.subjects = Subjects(secrets.token_hex(4))
        self.directors: Sequence[str] = DIRECTORS

    def start(self, name: str, urls: Sequence[str], boot: str = "b1", **options: Any) -> NatsHost:
        """Return a host that begins to connect."""
        host = NatsHost(name, self.run)
        host.log = RecordingLog()
        interest = Interest.DIRECTOR if name in self.directors else Interest.MEMBER
        peers = [director for director in self.directors if director != name]
        chosen = NatsOptions(urls, self.subjects.cluster_name, **{"inactivity_s": 60, **options})

        def make() -> None:
            local = host.local(boot, interest)
            host.engine = NatsEngine(chosen, name, peers, self.directors, local, host.log)
            host.bus = host.engine.bus

        self.run(make)
        self._agents.append(host)
        return host

    def up(self, name: str, urls: Sequence[str], **options: Any) -> NatsHost:
        """Return a host that is connected."""
        host = self.start(name, urls, **options)
        self.until(lambda: host.engine.server)
        return host

    def puppet(self, name: str, url: str) -> NatsPuppet:
        self._puppets.append(puppet := NatsPuppet(name, url, self.subjects))
        return puppet

    def wait_for_warning(self, host: NatsHost, cause: str, hint: str = "") -> None:
        """Wait for a warning with the given cause and hint, and check that it was logged once."""
        try:
            self.until(lambda: host.shown(cause))
        except AssertionError:
            raise AssertionError(host.log.lines) from None
        (shown,) = host.shown(cause)
        assert hint in shown
        assert shown.isprintable()
        assert len(host.logged(cause)) == 1, host.log.lines

    def lease(self, host: NatsHost, revision: int | None = None) -> LeaseResult:
        """Return the outcome of one operation."""
        numbers: list[int] = []
        self.run(lambda: numbers.append(host.begin(revision)))
        self.until(lambda: host.result(numbers[0]))
        result = host.result(numbers[0])
        assert result is not None
        return result

    def read(self, host: NatsHost) -> LeaseResult:
        """Return the lease, as soon as it can be read."""
        results = [self.lease(host)]
        self.until(lambda: results[-1].outcome == "done", lambda: results.append(self.lease(host)))
        return results[-1]

    def close(self) -> None:
        for host in self._agents:
            assert isinstance(host, NatsHost)
            self.run(host.engine.close)
            assert not [line for line in host.log.lines if line.startswith("critical ")]
        super().close()
