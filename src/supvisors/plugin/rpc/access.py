"""The access policy of each HTTP server of supervisord, from the option `xmlrpc_commands`.

A call can affect the whole cluster, so one host without a password would expose all hosts. By
default, an inet server without a password therefore allows only read-only methods. An invalid
option denies all access. Every rejection includes the reason and a hint.
"""

from __future__ import annotations

from dataclasses import dataclass

OPTION = "xmlrpc_commands"
WHERE = f"{OPTION} in [rpcinterface:supvisors]"

CLUSTER = "cluster"
LOCAL = "local"
OFF = "off"
ALLOWED = (CLUSTER, LOCAL, OFF)
UNIX = "unix"
INET = "inet"
FAMILIES = (UNIX, INET)

NO_PASSWORD = (
    "this HTTP server has no password. Hint: set username and password in [inet_http_server], "
    "or call through the unix socket"
)


@dataclass(frozen=True)
class RpcAccess:
    """Specifies which `supvisors.*` methods one of supervisord's HTTP servers allows.

    Attributes:
        allows: `cluster` for all methods, `local` for those of the role `watch`, or `off` for none.
        why: the reason for the restriction, with a hint.
        is_invalid: the option has an invalid value.
        is_unix: the server listens on a unix socket.
    """

    allows: str = CLUSTER
    why: str = ""
    is_invalid: bool = False
    is_unix: bool = False

    @property
    def role(self) -> str:
        """The permission level of this server's callers, as a role of the HTTP API."""
        return "admin" if self.allows == CLUSTER else "watch"

    def denial_reason(self, *, is_privileged: bool) -> str:
        """Return why a method is forbidden, or '' if it is allowed.

        Args:
            is_privileged: the method needs a role higher than `watch`.
        """
        is_open = self.allows == CLUSTER or (self.allows == LOCAL and not is_privileged)
        return "" if is_open else self.why


HINT = (
    "use cluster, local or off, or one value for each kind of server, such as 'unix:cluster, "
    "inet:local'"
)

#: The policy after an internal error, when the server's own policy is unknown.
DENY_ALL = RpcAccess(OFF, "internal error in the Supvisors plugin. Hint: see supervisord's log")


def read_access(text: str, family: str, has_password: bool) -> RpcAccess:
    """Return the access policy of an HTTP server.

    Args:
        text: the value of the option, or '' if it is not set.
        family: the kind of server, `unix` or `inet`.
        has_password: whether the server requires a password.
    """
    if problem := option_problem(text):
        why = f"{WHERE} is '{text}', but {problem}. Hint: {HINT}, then restart supervisord"
        return RpcAccess(OFF, why, is_invalid=True)
    allows = _read(text).get(family)
    if allows is None:
        is_unauthenticated = family == INET and not has_password
        return RpcAccess(LOCAL, NO_PASSWORD) if is_unauthenticated else RpcAccess()
    why = (
        f"{WHERE} is '{allows}' for this HTTP server. Hint: use another of supervisord's HTTP "
        "servers, or change the option"
    )
    return RpcAccess() if allows == CLUSTER else RpcAccess(allows, why)


def option_problem(text: str) -> str:
    """Return why the option's value is invalid, or '' if it is valid."""
    try:
        _read(text)
    except ValueError as error:
        return str(error)
    return ""


def _read(text: str) -> dict[str, str]:
    """Parse the option into a mapping from `unix` or `inet` to the allowed access.

    Raises:
        ValueError: a part is neither `ACCESS` nor `FAMILY:ACCESS`, or a family is set twice.
    """
    if not text.strip():
        return {}

    written: dict[str, str] = {}
    for part in text.split(","):
        family, colon, allows = (word.strip().lower() for word in part.rpartition(":"))
        families = (family,) if colon else FAMILIES
        if allows not in ALLOWED or not set(families) <= set(FAMILIES):
            raise ValueError(f"'{part.strip()}' is not a valid value")
        if not written.keys().isdisjoint(families):
            raise ValueError(
                f"'{part.strip()}' sets a second value for the same kind of server (unix or inet)"
            )
        written.update(dict.fromkeys(families, allows))
    return written
