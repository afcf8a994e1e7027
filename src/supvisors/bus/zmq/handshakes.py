"""Logs failed handshakes, with hints for the operator.

Memory use and the number of log lines are bounded, however many connections fail. Failures above
the limit are counted.
"""

from __future__ import annotations

import errno
from collections.abc import Callable, Mapping
from enum import Enum
from typing import Final

import zmq

from supvisors.daemon.log import Facts, Log

#: The length of a logging window. Each failure of a peer or key is logged once in a window.
REPEAT_S: Final = 60.0
#: The most distinct failures that are logged in one window.
SUBJECTS_MAX: Final = 20
#: Aborted handshakes are logged only after this many in a row, because any restart aborts one.
BROKEN_OFF_MIN: Final = 2

#: The ZAP status for the key of a removed host. libzmq sends that host nothing but the status.
REMOVED_STATUS: Final = 500

_DISCONNECT_ERRNOS: Final = (errno.EPIPE, errno.ECONNRESET)


#: The hints for a rejected key, for each kind of port.
_ADD_PEER: Final = (
    "if 'supvisors keys show' prints this key on one of your hosts, run: supvisors keys add "
    "ADDRESS '{key}'; during a key rotation, follow 'supvisors keys rotate --help' instead"
)
_ADD: Final = {"events": "if you trust that client, run: supvisors keys client add NAME '{key}'"}


class HandshakeFailure(Enum):
    """The causes of a failed handshake. Each value is a message and a template for a hint."""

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
    INCOMING_ABORTED = (
        "an incoming connection aborted the handshake; it may be an agent without keys",
        IN_THE_CLEAR[1],
    )
    OTHER_KEY_OF_OURS = (
        "an incoming connection used a wrong key for this host, or no key",
        "on the connecting host: supvisors keys add {local} '{own_key}' --replace",
    )


def failure_of(event: int, value: int, connects: bool, failures: int) -> HandshakeFailure | None:
    """Return the cause of a failed handshake, or None if it is not worth logging.

    Args:
        event, value: as reported by the socket's monitor.
        connects: True for a connecting socket, False for a listening one.
        failures: the number of consecutive failed handshakes, including this one.
    """
    if event == zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL:
        if value == zmq.PROTOCOL_ERROR_ZMTP_MECHANISM_MISMATCH:
            return HandshakeFailure.IN_THE_CLEAR
        if value == zmq.PROTOCOL_ERROR_ZMTP_CRYPTOGRAPHIC:
            return HandshakeFailure.BROKEN_OFF if connects else HandshakeFailure.OTHER_KEY_OF_OURS
        return None  # probably a port scanner
    if not connects:
        # Either side may be the first to notice that the other is unencrypted. Rejected keys have
        # already been logged by the ZAP handler.
        is_aborted = event == zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL and value in _DISCONNECT_ERRNOS
        return HandshakeFailure.INCOMING_ABORTED if is_aborted else None
    if event == zmq.EVENT_HANDSHAKE_FAILED_AUTH:
        return HandshakeFailure.REMOVED if value == REMOVED_STATUS else HandshakeFailure.REFUSED
    if failures < BROKEN_OFF_MIN:
        return None
    return HandshakeFailure.NO_ANSWER if value == errno.EAGAIN else HandshakeFailure.BROKEN_OFF


class HandshakeLog:
    """A rate-limited log of failed connections.

    Args:
        clock: a monotonic clock, in seconds.

    Attributes:
        refused: how many connections were rejected because of their key.
    """

    def __init__(self, log: Log, clock: Callable[[], float]) -> None:
        self.refused = 0
        self._log = log
        self._clock = clock
        self._logged: set[tuple[str, str]] = set()
        self._since = clock()
        self._left_out = 0

    def log_failure(self, failure: HandshakeFailure, peer: str, values: Mapping[str, str]) -> None:
        """Log a failed handshake. `peer` is '' if it is unknown, and `values` fill in the hint."""
        reason, hint = failure.value
        facts = [("address", peer)] if peer else []
        self._write(failure.name, peer, reason, [*facts, ("fix", hint.format(**values))])

    def refuse(self, domain: str, key: str, ip: str, owner: str) -> None:
        """Log a rejected key.

        Args:
            domain: the ZAP domain of the port, `bus` or `events`.
            owner: the name under which the key is known elsewhere, or '' if it is unknown.
        """
        self.refused += 1
        facts = [("key", key), ("from", ip), ("port", domain)]
        if owner:
            hint = (
                "a host key cannot be used as a client key, or the reverse. Hint: give each host "
                "and each client its own key"
            )
            reason = "rejected a key that is not authorised for this port"
            self._write(domain, key, reason, [*facts, ("belongs_to", owner), ("fix", hint)])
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
        """Allow all failures to be logged again, because the keys have changed."""
        self._logged.clear()

    def _write(self, kind: str, subject: str, reason: str, facts: Facts) -> None:
        now = self._clock()
        if now - self._since >= REPEAT_S:
            self._start_window(now)
        if (kind, subject) in self._logged:
            return
        if len(self._logged) >= SUBJECTS_MAX:
            self._left_out += 1
            return
        self._logged.add((kind, subject))
        self._log.write("warn", reason, facts)

    def _start_window(self, now: float) -> None:
        self._since = now
        self._logged.clear()
        if self._left_out:
            facts = [("count", self._left_out), ("seconds", int(REPEAT_S))]
            self._log.write(
                "warn", "more connections were rejected but not logged individually", facts
            )
            self._left_out = 0
