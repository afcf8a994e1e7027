"""Failed handshakes, explained to the operator.

Invariants: memory and lines are bounded, whoever knocks how often; what is left out is counted.
"""

from __future__ import annotations

import errno
from collections.abc import Callable, Mapping
from enum import Enum
from typing import Final

import zmq

from supvisors.system.log import Facts, Log

#: The same trouble of the same one is told again after this long.
REPEAT_S: Final = 60.0
#: Different ones that are told within that time.
SUBJECTS_MAX: Final = 20
#: Handshakes in a row that break off before a word is lost about it: any restart breaks one.
BROKEN_OFF_MIN: Final = 2

#: The ZAP status for the key of a removed host. The status is all that libzmq tells that host.
REMOVED_STATUS: Final = 500

_LEFT: Final = (errno.EPIPE, errno.ECONNRESET)


#: The cure for a refused key, for each kind of port.
_ADD_PEER: Final = (
    "if 'supvisors keys show' prints this key on one of your hosts, run: supvisors keys add "
    "ADDRESS '{key}'; during a key rotation, follow 'supvisors keys rotate --help' instead"
)
_ADD: Final = {"events": "if you trust that client, run: supvisors keys client add NAME '{key}'"}


class HandshakeFailure(Enum):
    """The reason for a failed handshake, and a cure with the values that it names."""

    NO_KEY = (
        "cannot connect to a host because its public key is missing on this host",
        "on this host: supvisors keys add {peer} KEY, where KEY is the output of 'supvisors keys "
        "show' on that host",
    )
    REFUSED = (
        "another host rejected this host's key",
        "on that host: supvisors keys add {local} '{own_key}'",
    )
    REMOVED = (
        "another host rejected this host because it was removed from the cluster",
        "on this host: supvisors cluster leave; or on a director: supvisors cluster add {local} "
        "HOST '{own_key}'",
    )
    BROKEN_OFF = (
        "another host aborted the handshake: either the key stored for it on this host is wrong, "
        "or it has no key",
        "on that host: supvisors keys show (or supvisors keys init if it has no key); on this "
        "host: supvisors keys add {peer} KEY --replace, where KEY is the printed key",
    )
    NO_ANSWER = (
        "the handshake with another host timed out: its agent hangs, or the network is slow",
        "run 'supervisorctl status supvisors' on that host to check its agent",
    )
    IN_THE_CLEAR = (
        "another host does not use encryption, but this host requires keys",
        "on that host: supvisors keys init, then supvisors keys add {local} '{own_key}', then "
        "restart its agent",
    )
    LEFT = (
        "an incoming connection aborted the handshake; it may be an agent without keys",
        IN_THE_CLEAR[1],
    )
    OTHER_KEY_OF_OURS = (
        "an incoming connection used a wrong key for this host, or no key",
        "on the connecting host: supvisors keys add {local} '{own_key}' --replace",
    )


def failure_of(event: int, value: int, connects: bool, failures: int) -> HandshakeFailure | None:
    """Return what an event of libzmq means, None when it is not worth a word.

    Args:
        event, value: as the monitor of a socket has them.
        connects: whether the socket connects, or is bound.
        failures: how many handshakes failed in a row, this one included.
    """
    if event == zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL:
        if value == zmq.PROTOCOL_ERROR_ZMTP_MECHANISM_MISMATCH:
            return HandshakeFailure.IN_THE_CLEAR
        if value == zmq.PROTOCOL_ERROR_ZMTP_CRYPTOGRAPHIC:
            return HandshakeFailure.BROKEN_OFF if connects else HandshakeFailure.OTHER_KEY_OF_OURS
        return None  # whoever scans ports
    if not connects:
        # which side sees first that the other is in the clear is a matter of chance; of a key
        # that was refused the handler of ZAP has told
        is_left = event == zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL and value in _LEFT
        return HandshakeFailure.LEFT if is_left else None
    if event == zmq.EVENT_HANDSHAKE_FAILED_AUTH:
        return HandshakeFailure.REMOVED if value == REMOVED_STATUS else HandshakeFailure.REFUSED
    if failures < BROKEN_OFF_MIN:
        return None
    return HandshakeFailure.NO_ANSWER if value == errno.EAGAIN else HandshakeFailure.BROKEN_OFF


class HandshakeLog:
    """Lines of the log about connections that do not come about.

    Attributes:
        refused: how many connections were refused for their key.

    Args:
        clock: seconds that never go back.
    """

    def __init__(self, log: Log, clock: Callable[[], float]) -> None:
        self.refused = 0
        self._log = log
        self._clock = clock
        self._logged: set[tuple[str, str]] = set()
        self._since = clock()
        self._left_out = 0

    def tell(self, failure: HandshakeFailure, peer: str, values: Mapping[str, str]) -> None:
        """Tell a trouble with one peer, '' when it is not known who it is."""
        reason, hint = failure.value
        facts = [("address", peer)] if peer else []
        self._write(failure.name, peer, reason, [*facts, ("fix", hint.format(**values))])

    def refuse(self, domain: str, key: str, ip: str, whose: str) -> None:
        """Tell that a key was refused.

        Args:
            domain: where it knocked.
            whose: name that the key has elsewhere, '' for a key that nobody knows.
        """
        self.refused += 1
        facts = [("key", key), ("from", ip), ("port", domain)]
        if whose:
            hint = (
                "a host key cannot be used as a client key, or the reverse. Hint: give each host "
                "and each client its own key"
            )
            reason = "rejected a key that is not authorised for this port"
            self._write(domain, key, reason, [*facts, ("belongs_to", whose), ("fix", hint)])
        else:
            hint = _ADD.get(domain, _ADD_PEER).format(key=key)
            reason = "rejected an unknown key"
            self._write(domain, key, reason, [*facts, ("fix", hint)])

    def refuse_removed(self, key: str, ip: str) -> None:
        """Log that a removed host has tried to connect."""
        self.refused += 1
        facts = [("key", key), ("from", ip), ("fix", "run 'supvisors cluster leave' on that host")]
        self._write("removed", key, "rejected a host that was removed from the cluster", facts)

    def forget(self) -> None:
        """Tell all of it again if it is still so: the keys have changed."""
        self._logged.clear()

    def _write(self, kind: str, subject: str, reason: str, facts: Facts) -> None:
        now = self._clock()
        if now - self._since >= REPEAT_S:
            self._begin_anew(now)
        if (kind, subject) in self._logged:
            return
        if len(self._logged) >= SUBJECTS_MAX:
            self._left_out += 1
            return
        self._logged.add((kind, subject))
        self._log.write("warn", reason, facts)

    def _begin_anew(self, now: float) -> None:
        self._since = now
        self._logged.clear()
        if self._left_out:
            facts = [("count", self._left_out), ("seconds", int(REPEAT_S))]
            self._log.write(
                "warn", "more connections were rejected but not logged individually", facts
            )
            self._left_out = 0
