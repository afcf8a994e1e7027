"""The permit guards of simulated hosts, with the real `PermitHolder` and `PermitIssuer`."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping
from itertools import pairwise, starmap
from typing import TYPE_CHECKING

from supvisors.domain.permits import PermitConfig
from supvisors.domain.runs import Origin, Run
from supvisors.supervision.permits.holder import PermitHolder
from supvisors.supervision.permits.issuer import PermitIssuer, StandingPermit
from supvisors.supervision.permits.messages import Answer, Request
from tests.support.sim.supervisord import Supervisord

if TYPE_CHECKING:
    from tests.support.sim.host import Host


class Guards:
    """The network between the guards. A datagram arrives at once, unless its link is cut.

    Attributes:
        blocked: the hosts whose firewall drops the datagrams, but not the bus.
        suspensions: the host and the time of each suspension of at least one program.
    """

    def __init__(self, hosts: Mapping[str, Host], is_cut: Callable[[str, str], bool]) -> None:
        self.hosts = hosts
        self.blocked: set[str] = set()
        self.suspensions: list[tuple[str, float]] = []
        self._is_cut = is_cut

    def reach(self, sender: str, receiver: str) -> Guard | None:
        host = self.hosts.get(receiver)
        if host is None or _is_frozen(host) or self._is_cut(sender, receiver):
            return None
        if not self.blocked.isdisjoint((sender, receiver)):
            return None
        return host.guard if host.guard is not None and host.guard.is_alive else None

    def check_one_copy(self) -> None:
        """Fail if a program works on two hosts that both have a permit for it."""
        working: dict[str, str] = {}
        for host in self.hosts.values():
            for namespec, _ in host.guard.protected_runs() if host.guard is not None else ():
                other = working.setdefault(namespec, host.address)
                assert other == host.address, f"{namespec} works on {other} and on {host.address}"


class Guard:
    """The guard of one supervisord. It works while that hangs, but not on a frozen host."""

    def __init__(self, host: Host, supervisord: Supervisord, network: Guards) -> None:
        self._host = host
        self._supervisord = supervisord
        self._network = network
        self._secret = host.secret
        self._config = PermitConfig()
        self._holder = PermitHolder()
        self._issuer = PermitIssuer(host.monotonic_s, host.standing_permits, self._store)
        self._wake_s = math.inf
        self._sent_s = 0.0
        self._unread: list[bool] = []
        self.is_suspended = False

    @property
    def is_alive(self) -> bool:
        return self._host.supervisord is self._supervisord

    @property
    def silent(self) -> tuple[str, ...]:
        return tuple(self._holder.silent(self._host.monotonic_s))

    def _store(self, permits: Mapping[str, StandingPermit]) -> bool:
        self._host.standing_permits = dict(permits)
        return True

    def configure(self, config: PermitConfig) -> None:
        self._config = config
        self._issuer.configure(config)
        self._holder.configure(config, self._host.monotonic_s)
        self._step()

    def promise(self, name: str) -> str:
        """Return the result of the action `promise`."""
        end_s = self._issuer.promise(name)
        return "" if end_s is None else repr(end_s - self._host.monotonic_s)

    def shut_down(self, stop_s: float) -> None:
        now_s = self._host.monotonic_s
        self._holder.shut_down(stop_s, now_s)
        for farewell in self._issuer.shut_down(now_s):
            if guard := self._network.reach(self._host.address, farewell.host):
                guard.ask_now()
        self._step()

    def ask_now(self) -> None:
        self._holder.ask_soon()
        self._step()

    def protected_runs(self) -> Iterator[tuple[str, Run]]:
        """Yield the runs that a master has started here, and that work under a full permit."""
        has_permit = self._holder.is_armed and self._host.monotonic_s < self._holder.expires_s()
        if not self.is_alive or not has_permit or self._holder.exempt:
            return
        runs = self._supervisord.runs
        for program in runs.programs:
            run = program.active_run
            if run and run.origin is Origin.MASTER and runs.instruction(program.namespec).suspends:
                yield program.namespec, run

    def _step(self) -> None:
        if not self.is_alive:
            return
        if not _is_frozen(self._host):
            self._exchange()
        now_s = self._host.monotonic_s

        has_expired = now_s >= self._holder.expires_s()
        if has_expired != self.is_suspended:
            self.is_suspended = has_expired
            if has_expired and not self._supervisord.idle:
                self._network.suspensions.append((self._host.address, self._host.scheduler.now_s))
            self._unread.append(has_expired)
            self._host.when_awake(self._report)
        self._network.check_one_copy()
        self._renew(now_s)

        due_s = max(self._holder.next_request_s, now_s + self._config.permit_s / 10)
        due_s = min(due_s, math.inf if has_expired else self._holder.expires_s() + 1e-6)
        if due_s < self._wake_s:
            self._wake_s = due_s
            self._host.scheduler.schedule(due_s - now_s, lambda: self._wake(due_s))

    def _report(self, supervisord: Supervisord) -> None:
        # The socket keeps a report behind those that were sent while supervisord was frozen.
        while self._unread and supervisord is self._supervisord:
            supervisord.follow_permit(self._unread.pop(0))

    def _renew(self, now_s: float) -> None:
        if self._supervisord.guarded_runs() and not _is_frozen(self._host):
            since_s = self._holder.renewal_s(now_s, has_agent=self._host.agent is not None)
            self._supervisord.unread_renewals.append((since_s, now_s))

    def _wake(self, due_s: float) -> None:
        if due_s == self._wake_s:
            self._wake_s = math.inf
            self._step()

    def _exchange(self) -> None:
        # A director ignores a second request with the same time, and simulated time stands still.
        while requests := self._holder.requests(
            now_s := max(self._host.monotonic_s, self._sent_s + 1e-9)
        ):
            self._sent_s = now_s
            for request in requests:
                if answer := self._ask(request):
                    self._holder.receive(answer, request.sent_s)

    def _ask(self, request: Request) -> Answer | None:
        route = [request.host, *filter(None, [request.relay]), request.director]
        for sender, receiver in pairwise(route):
            guard = self._network.reach(sender, receiver)
            if guard is None or guard._config.secrets.get(request.host) != self._secret:
                return None

        assert guard is not None, "a route has two hosts or more"
        answer = guard._issuer.answer(request, guard._host.monotonic_s)
        if answer is None or not all(starmap(self._network.reach, pairwise(reversed(route)))):
            return None
        return answer._replace(is_relayed=bool(request.relay))


def _is_frozen(host: Host) -> bool:
    """Return whether the whole machine is frozen, and not only its supervisord."""
    return host.is_frozen and (host.agent is None or host.agent.pause.frozen)
