"""Decides from the directors' acknowledgements whether this host may run its programs.

A host has a permit while the voters that have not acknowledged it recently are too few to form a
majority. Only a majority can replace its programs, so no election affects the permit.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final

from supvisors.domain.permits import PermitConfig
from supvisors.supervision.permits.messages import Answer, Request

#: A host asks each director this often within one permit, so a few lost datagrams do no harm.
REQUESTS_PER_PERMIT: Final = 7


class PermitHolder:
    """The asking side of a permit guard. Times are on the clock of `fence_guard.now_s`.

    Attributes:
        is_armed: the host has had a permit, which shows that the exchange works. Until then nothing
            is suspended, because a firewall would otherwise stop every program.
        exempt: the directors that count as acknowledging, because only their guards are silent.
    """

    def __init__(self) -> None:
        self.is_armed = False
        self.exempt: set[str] = set()
        self._config = PermitConfig()
        self._needed = 0
        #: From when the permit counts, with and without the exempt directors.
        self._renewed_s = -math.inf
        self._acknowledged_s = -math.inf
        self._next_request_s = 0.0
        self._next_relay_s = 0.0
        #: By director: its last acknowledgement, when it last responded at all or was added, and
        #: the same without the relayed responses.
        self._acknowledgements: dict[str, Answer] = {}
        self._answered_s: dict[str, float] = {}
        self._direct_s: dict[str, float] = {}
        #: The directors that have left a standing permit, and since when the host has needed one.
        self._standing: set[str] = set()
        self._standing_since_s: float | None = None
        self._shutdown_end_s = math.inf
        self._is_finished = False

    @property
    def needs_permit(self) -> bool:
        """Whether the cluster may use permits. A member assumes that until a director answers."""
        is_unknown = self._config.needed is None and not self._acknowledgements
        return is_unknown or self._needed > 0

    @property
    def has_standing_permit(self) -> bool:
        return bool(self._standing)

    def configure(self, config: PermitConfig, now_s: float) -> None:
        if config.directors != self._config.directors:
            self._next_request_s = now_s
        self._config = config
        names = set(config.directors)
        self._answered_s = {name: self._answered_s.get(name, now_s) for name in config.directors}
        self._direct_s = {name: self._direct_s.get(name, now_s) for name in config.directors}
        self._acknowledgements = {n: a for n, a in self._acknowledgements.items() if n in names}
        self._standing &= names
        self.exempt = (self.exempt & names) | set(config.blocked).intersection(self.silent(now_s))
        self._evaluate(now_s)

    def shut_down(self, stop_s: float, now_s: float) -> None:
        """Limit a standing permit to the time that this host's shutdown can take."""
        if self._shutdown_end_s == math.inf:
            self._shutdown_end_s = now_s + stop_s
            self._next_request_s = now_s

    def finish(self) -> None:
        """Give up a standing permit, because supervisord has stopped all its programs."""
        self._is_finished = True
        self.ask_soon()

    def silent(self, now_s: float) -> list[str]:
        """Return the directors whose guards have missed several requests."""
        return _before(self._answered_s, now_s - self._config.permit_s / 2)

    def relayed(self, now_s: float) -> list[str]:
        """Return the directors that respond only through another one."""
        oldest_s = now_s - 2 * self._config.permit_s
        indirect = _before(self._direct_s, oldest_s)
        return [name for name in indirect if self._answered_s[name] >= oldest_s]

    # --- the exchange ----------------------------------------------------------------------

    @property
    def next_request_s(self) -> float:
        return self._next_request_s if self._config.directors else math.inf

    def ask_soon(self) -> None:
        self._next_request_s = 0.0

    def requests(self, now_s: float) -> list[Request]:
        """Return the requests that are due."""
        if now_s < self._next_request_s:
            return []
        self._next_request_s = now_s + self._config.permit_s / REQUESTS_PER_PERMIT
        self._evaluate(now_s)

        is_last = self._is_finished
        is_wanted = self._standing_since_s is not None and not is_last
        standing_s = max(0.0, self._shutdown_end_s - now_s) if is_wanted else 0.0
        config = self._config
        common = now_s, config.permit_s, standing_s
        direct = [
            Request(config.name, name, *common, has_seen_leaving=is_last or self._is_leaving(name))
            for name in config.directors
        ]
        return direct + self._detours(direct, now_s)

    def _detours(self, direct: list[Request], now_s: float) -> list[Request]:
        """Return the requests to send around broken links.

        The bus takes that route too, so no master would replace the programs that this host
        suspends.
        """
        silent = _before(self._direct_s, now_s - self._config.permit_s / 2)
        relays = [name for name in self._config.directors if name not in silent]

        # With enough direct responses, a rare one suffices to show that a director is not blocked.
        if len(self.exempt.union(relays)) >= self._needed and now_s < self._next_relay_s:
            return []
        self._next_relay_s = now_s + self._config.permit_s

        # If only the responses get lost, the director would take a second copy for a replay.
        sent_s = math.nextafter(now_s, math.inf)
        unanswered = (each for each in direct if each.director in silent)
        return [each._replace(sent_s=sent_s, relay=name) for each in unanswered for name in relays]

    def receive(self, answer: Answer, now_s: float) -> None:
        name = answer.director
        if (
            answer.host != self._config.name
            or name not in self._answered_s
            or answer.sent_s > now_s
        ):
            return
        self._answered_s[name] = max(self._answered_s[name], answer.sent_s)
        self.exempt.discard(name)
        if not answer.is_relayed:
            self._direct_s[name] = max(self._direct_s[name], answer.sent_s)

        last = self._acknowledgements.get(name)
        if answer.is_acknowledged and (last is None or last.sent_s < answer.sent_s):
            # It exits as soon as it knows whether this host needs a standing permit.
            if answer.is_leaving and not self._is_leaving(name):
                self.ask_soon()
            self._acknowledgements[name] = answer

            # An earlier one may have been withdrawn by a request that was sent since.
            since_s = self._standing_since_s
            if answer.is_standing and since_s is not None and answer.sent_s >= since_s:
                self._standing.add(name)
        self._evaluate(now_s)

    def _is_leaving(self, name: str) -> bool:
        return name in self._acknowledgements and self._acknowledgements[name].is_leaving

    # --- the permit ------------------------------------------------------------------------

    def expires_s(self) -> float:
        """Return when the programs must be suspended, which is infinite if they never must."""
        return self._renewed_s + self._config.permit_s if self.is_armed else math.inf

    def renewal_s(self, now_s: float, *, has_agent: bool) -> float:
        """Return from when the time of a program with `self_fence = auto` or a number counts.

        Behind a firewall, the master's renewals protect it instead, as long as there is an agent.
        """
        if not (self._needed and self._config.renews_stops):
            return -math.inf
        if has_agent:
            return min(now_s, self._acknowledged_s)
        return min(now_s, self._renewed_s) if self.is_armed else now_s

    def _evaluate(self, now_s: float) -> None:
        oldest_s = now_s - self._config.permit_s
        recent = [each for each in self._acknowledgements.values() if each.sent_s > oldest_s]

        # The other directors may know of a change of the voters that this host's agent has missed.
        counts = [each.needed for each in recent]
        if self._config.needed is not None:
            counts.append(self._config.needed_by(self._config.name))
        self._needed = max(counts, default=self._needed)
        if not self._needed:
            self.is_armed = False
            return

        self._follow_shutdowns(recent, now_s)
        times_s = {name: each.sent_s for name, each in self._acknowledgements.items()}
        for name in self._standing:
            times_s[name] = max(times_s[name], self._shutdown_end_s)

        self._acknowledged_s = self._oldest_needed_s(times_s)
        self._renewed_s = self._oldest_needed_s(times_s | dict.fromkeys(self.exempt, math.inf))
        self.is_armed |= self._renewed_s > oldest_s

    def _oldest_needed_s(self, times_s: Mapping[str, float]) -> float:
        latest_s = sorted(times_s.values(), reverse=True)
        return latest_s[self._needed - 1] if len(latest_s) >= self._needed else -math.inf

    def _follow_shutdowns(self, recent: list[Answer], now_s: float) -> None:
        """Ask for a standing permit if an orderly shutdown would leave too few directors."""
        # The director that shuts down may be the relay of another.
        staying = {each.director for each in recent if not (each.is_leaving or each.is_relayed)}
        is_enough = len(staying | self.exempt) >= self._needed
        is_offered = any(each.is_leaving for each in recent)

        if is_enough or not (is_offered or self._standing):
            # Until the directors have heard of that, a power cut here would need an operator.
            if self._standing:
                self.ask_soon()
            self._standing.clear()
            self._standing_since_s = None
        elif self._standing_since_s is None:
            self._standing_since_s = now_s
            self.ask_soon()


def _before(times_s: Mapping[str, float], oldest_s: float) -> list[str]:
    return [name for name, at_s in times_s.items() if at_s < oldest_s]
