"""Converts errors from NATS servers and nats-py into messages with hints for operators.

Each warning is one line. It is logged when it first occurs, and shown until a minute after its last
occurrence.
"""

from __future__ import annotations

import re
import socket
import ssl
import time
from typing import Final

from nats import errors

from supvisors.bus.recent import RECENT_S
from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice

_DENIED: Final = re.compile(r'permissions violation for (publish|subscription) to "(.*?)"', re.I)
#: Hides the name of the lease key, which only directors may know.
_LEASE_KEY: Final = re.compile(r"^(\$KV\.[^.]*\.).*")
_USERS_HINT: Final = (
    "add the output of 'supvisors keys nats' to the NATS servers' configuration, and reload the "
    "servers"
)
WARNINGS_MAX: Final = 8
_MORE: Final = Notice(
    "nats_more", "further NATS problems are not shown", "fix the listed ones first"
)
#: Explanations of the errors that can be recognised only by their text, by regular expression.
_EXPLANATIONS: Final = {
    "authorization|authentication": (
        f"this host's NATS credential is wrong or revoked. Hint: {_USERS_HINT}"
    ),
    "info message": "the program on that port is not a NATS server. Hint: check the port in the "
    "'cluster' option",
    "route port": "that is the port for connections between NATS servers. Hint: "
    "use the client port in "
    "the 'cluster' option",
    "^nkeys: ": "the cluster_credentials file contains no nkey seed (NATS secret key). Hint: "
    "delete the "
    "file, and run 'supvisors keys nats --init'",
}
#: OpenSSL's X509_V_ERR codes.
_NOT_YET_VALID: Final = 9
_EXPIRED: Final = 10
_OTHER_NAME: Final = (62, 64)
#: The violations of RFC 5280 that only a strict check rejects, as Python's does since 3.13.
_MALFORMED: Final = (78, *range(80, 95))
_CLOSED: Final = "the server closed the connection"
_CLOSED_AT_CERTIFICATE: Final = (
    f"{_CLOSED}, probably because it rejected this host's certificate. Hint: check that "
    "cluster_cert has not expired, and that its CA is in the server's ca_file"
)
#: By the TLS alert that the server has sent.
_OWN_CERTIFICATE_REJECTED: Final = {
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": (
        "the server rejected this host's certificate as expired or not yet valid. Hint: renew "
        "cluster_cert, and check the server's clock"
    ),
    "TLSV1_ALERT_UNKNOWN_CA": (
        "the server does not trust the CA of this host's certificate. Hint: have cluster_cert "
        "signed by a CA in the server's ca_file"
    ),
}


def _why_certificate_is_invalid(error: ssl.SSLCertVerificationError) -> str:
    if error.verify_code == _EXPIRED:
        return (
            "the server's TLS certificate or the certificate of its CA has expired. Hint: renew "
            "the certificate and reload the server, or correct this host's clock"
        )
    if error.verify_code == _NOT_YET_VALID:
        return (
            "the server's TLS certificate is not valid yet. Hint: correct the clock of this host, "
            "or of the machine that issued the certificate"
        )
    if error.verify_code in _OTHER_NAME:
        return (
            f"the server's TLS certificate is for another name ({error.verify_message}). Hint: use "
            "the certificate's name in the 'cluster' option, or add this name to the "
            "certificate's subjectAltName"
        )
    if error.verify_code in _MALFORMED:
        return (
            "the server's TLS certificate or the certificate of its CA does not follow RFC 5280 "
            f"({error.verify_message}). Hint: issue it again; a CA needs "
            "basicConstraints=critical,CA:TRUE and keyUsage=critical,keyCertSign, and a server "
            "needs CA:FALSE and an authorityKeyIdentifier"
        )
    return (
        f"the server requires TLS, and its certificate is not trusted ({error.verify_message}). "
        "Hint: set cluster_ca to the certificate of the CA that signed it"
    )


def describe_connection_error(error: Exception, *, is_presenting_certificate: bool = False) -> str:
    """Return a message that explains why a connection failed or was lost.

    Args:
        is_presenting_certificate: the host was authenticating with `cluster_cert`.
    """
    text = " ".join(str(error).removeprefix("nats: ").split()).strip("' ")[:200]
    match error:
        case errors.SecureConnWantedError():
            return (
                "the server does not offer TLS. Hint: use nats:// in the 'cluster' option, or give "
                "the server a certificate"
            )
        case ssl.SSLCertVerificationError():
            return _why_certificate_is_invalid(error)
        case ssl.SSLError(reason=reason) if reason in _OWN_CERTIFICATE_REJECTED:
            return _OWN_CERTIFICATE_REJECTED[reason]
        case ssl.SSLError():
            why = error.reason or text
            return (
                f"the TLS handshake failed ({why}). "
                "Hint: check cluster_cert, cluster_key and cluster_ca"
            )
        case errors.UnexpectedEOF() | errors.ConnectionClosedError() | ConnectionResetError():
            # The reset of the connection often overtakes the TLS alert that gives the reason.
            return _CLOSED_AT_CERTIFICATE if is_presenting_certificate else _CLOSED
        case TimeoutError():
            return (
                "timed out waiting for the NATS server. "
                "Hint: check the host, the port and the firewall"
            )
        case ConnectionRefusedError():
            return (
                "connection refused. Hint: start the server, or check the port in the 'cluster' "
                "option"
            )
        case socket.gaierror():
            return (
                f"the host name does not resolve ({error.strerror}). Hint: add it to DNS or "
                "/etc/hosts, or correct the 'cluster' option"
            )
        case OSError(filename=str(path)):
            return f"{path} cannot be read ({error.strerror})"
    known = (why for sign, why in _EXPLANATIONS.items() if re.search(sign, text, re.I))
    return next(known, text or type(error).__name__)


def _denial(error: Exception, action: str) -> Notice | None:
    """Return a warning if the error denies `action` (`publish` or `subscription`)."""
    denied = _DENIED.search(str(error))
    if denied is None or denied[1].lower() != action:
        return None
    text = "publish on" if action == "publish" else "subscribe to"
    subject = _LEASE_KEY.sub(r"\1>", denied[2])[:200]
    return Notice(
        "nats_denied",
        f"the NATS server does not let this host {text} {subject}",
        _USERS_HINT,
        subject,
    )


def subscription_denial(error: Exception) -> str:
    """Return a warning if the error is a denied subscription, else ''."""
    return str(_denial(error, "subscription") or "")


class NatsWarnings:
    """The current warnings about NATS, with at most one for each code and item."""

    def __init__(self, log: Log) -> None:
        self._log = log
        #: by code and item: the warning, and the monotonic time at which it expires
        self._active: dict[tuple[str, str], tuple[Notice, float]] = {}

    @property
    def denied(self) -> str:
        """The first current warning about a missing permission, or '' if there is none."""
        return next((str(each) for each in self.current() if each.code == "nats_denied"), "")

    def handle_error(self, error: errors.Error) -> None:
        """Add a warning if an error from nats-py means that this host may not publish a subject."""
        if warning := _denial(error, "publish"):
            self.set(warning)

    def set(self, warning: Notice) -> None:
        """Show a warning, replacing the previous one with the same code and item."""
        shown = sum(each is not _MORE for each in self.current())
        if (warning.code, warning.item) not in self._active and shown >= WARNINGS_MAX:
            warning = _MORE
        if (warning.code, warning.item) not in self._active:
            self._log.write("warn", "NATS problem", [("message", str(warning))])
        self._active[warning.code, warning.item] = warning, time.monotonic() + RECENT_S

    def clear(self, code: str, item: str = "") -> None:
        """Remove a warning, because its cause is gone."""
        self._active.pop((code, item), None)

    def current(self) -> list[Notice]:
        """Return the warnings that have not expired."""
        now = time.monotonic()
        self._active = {key: entry for key, entry in self._active.items() if now < entry[1]}
        return [warning for warning, _ in self._active.values()]
