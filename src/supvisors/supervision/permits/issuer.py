"""Acknowledges the other hosts on behalf of a director, and keeps its promises to the master."""

from __future__ import annotations

import hashlib
import math
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from supvisors.domain.permits import PERMIT_MARGIN, PermitConfig
from supvisors.supervision.permits.messages import Answer, Farewell, Request

#: For how long a director that shuts down waits for the hosts that may need a standing permit.
FAREWELL_S: Final = 1.0
#: The same for a host that shuts down too, as under a UPS. It usually gives its permit up within
#: this time, so that the directors need not wait for the end of that permit after their next boot.
LAST_FAREWELL_S: Final = 5.0


class StandingPermit(NamedTuple):
    """An acknowledgement that outlasts the shutdown of this director.

    Attributes:
        holder: identifies the supervisord that has it, because the next one on its host has none.
        duration_s: infinite, unless that host was shutting down too.
    """

    holder: str
    duration_s: float


class PermitIssuer:
    """The answering side of a permit guard. Times are on the clock of `fence_guard.now_s`.

    Args:
        started_s: an earlier guard may have acknowledged any host until this time.
        standing: the stored standing permits, by host.
        store: writes them to disk, and returns whether that has succeeded.
    """

    def __init__(
        self,
        started_s: float,
        standing: Mapping[str, StandingPermit],
        store: Callable[[Mapping[str, StandingPermit]], bool],
    ) -> None:
        self._config = PermitConfig()
        self._refused: frozenset[str] = frozenset()
        self._started_s = started_s
        self._standing = dict(standing)
        self._store = store
        #: By host, when it was last acknowledged, and for how long.
        self._acknowledged: dict[str, tuple[float, float]] = {}
        #: By host, the secret and the sending time of its latest request.
        self._latest: dict[str, tuple[str, float]] = {}
        self._leaving_s: float | None = None
        #: The hosts that have yet to say whether they need a standing permit.
        self._undecided: set[str] = set()

    def configure(self, config: PermitConfig) -> None:
        self._config = config
        self._refused = frozenset(config.refused)

    def answer(self, request: Request, now_s: float) -> Answer | None:
        """Return the answer to an authentic request, or None if it is a replay or was overtaken."""
        config = self._config
        host = request.host
        secret = config.secrets[host]
        last_secret, last_s = self._latest.get(host, ("", 0.0))
        if request.director != config.name or (secret == last_secret and request.sent_s <= last_s):
            return None
        self._latest[host] = secret, request.sent_s

        is_acknowledged = config.is_voter and host not in self._refused

        # A host that gives up its standing permit has relied on it until now.
        if is_acknowledged or (host in self._standing and not request.standing_s):
            self._acknowledged[host] = now_s, request.permit_s
        if request.has_seen_leaving or not is_acknowledged:
            self._undecided.discard(host)

        is_leaving = self._leaving_s is not None
        is_standing = False
        if not request.standing_s:
            self._set_standing(host, None)
        elif is_acknowledged and is_leaving:
            is_standing = self._grant_standing(host, request.standing_s)

        needed = config.needed_by(host)
        return Answer(
            host, config.name, request.sent_s, is_acknowledged, needed, is_leaving, is_standing
        )

    def promise(self, host: str) -> float | None:
        """Return when the last acknowledgement of a host is over, or None if it is not refused.

        The time is infinite while the host may have an unlimited standing permit.
        """
        if host not in self._refused:
            return None
        last_s, permit_s = self._acknowledged.get(host, (self._started_s, self._config.permit_s))
        end_s = last_s + PERMIT_MARGIN * permit_s

        standing = self._standing.get(host)
        secret = self._config.secrets.get(host)
        if standing is None or (secret and standing.holder != _holder_of(secret)):
            return end_s
        return end_s + standing.duration_s  # the time that this host was off is not known

    # --- an orderly shutdown ---------------------------------------------------------------

    def shut_down(self, now_s: float) -> list[Farewell]:
        """Record that supervisord has begun to shut down, and return the notices for the hosts."""
        if self._leaving_s is not None:
            return []
        self._leaving_s = now_s
        oldest_s = now_s - self._config.permit_s / 2
        self._undecided = {
            host for host, (at_s, _) in self._acknowledged.items() if at_s > oldest_s
        }
        return [Farewell(host, self._config.name) for host in sorted(self._undecided)]

    @property
    def may_exit_s(self) -> float:
        """From when the guard may exit without leaving a host in need of a standing permit."""
        if self._leaving_s is None:
            return -math.inf

        is_limited = (self._standing[host].duration_s < math.inf for host in self._granted)
        if any(is_limited):
            return self._leaving_s + LAST_FAREWELL_S
        return self._leaving_s + FAREWELL_S if self._undecided else -math.inf

    @property
    def _granted(self) -> set[str]:
        """The hosts that have a standing permit, and have been in contact with this guard."""
        return self._standing.keys() & self._acknowledged.keys()

    def _grant_standing(self, host: str, duration_s: float) -> bool:
        holder = _holder_of(self._config.secrets[host])
        stored = self._standing.get(host)

        # A limited one becomes shorter with each request, which is not worth a write.
        if stored and stored.holder == holder and duration_s <= stored.duration_s < math.inf:
            return True
        return self._set_standing(host, StandingPermit(holder, duration_s))

    def _set_standing(self, host: str, permit: StandingPermit | None) -> bool:
        if self._standing.get(host) == permit:
            return True

        changed = {name: each for name, each in self._standing.items() if name != host}
        if permit is not None:
            changed[host] = permit

        # Without the record, this director could help to replace the programs after its reboot.
        is_stored = self._store(changed)
        if is_stored or permit is None:
            self._standing = changed
        return is_stored


def _holder_of(secret: str) -> str:
    return hashlib.sha256(secret.encode()).hexdigest()[:16]
