"""The access policy of each HTTP server of supervisord, from the option `xmlrpc_commands`.

Invariants: a mistake in the option denies access, and never grants it; every refusal names the
reason and the cure.

A call reaches the whole site: where a stranger may call, a password of one host would else be
missing for all of them.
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
    """The access policy of one HTTP server.

    Attributes:
        allows: `cluster` for everything; `local` for what informs about this site; `off` for
            nothing.
        why: why not everything, and what to do.
        is_mistake: the option cannot be understood.
        is_unix: its callers come through a unix socket.
    """

    allows: str = CLUSTER
    why: str = ""
    is_mistake: bool = False
    is_unix: bool = False

    @property
    def role(self) -> str:
        """The role of the HTTP API that corresponds to this server's callers."""
        return "admin" if self.allows == CLUSTER else "watch"

    def refusal(self, *, controls: bool) -> str:
        """Return why a method is refused, '' when it is not.

        Args:
            controls: it starts or stops something, or reaches other hosts.
        """
        is_open = self.allows == CLUSTER or (self.allows == LOCAL and not controls)
        return "" if is_open else self.why


CURE = (
    "use cluster, local or off, or one value for each kind of server, such as 'unix:cluster, "
    "inet:local'"
)

#: Of a server that could not be looked at.
SHUT = RpcAccess(OFF, "internal error in the Supvisors plugin. Hint: see supervisord's log")


def read_access(text: str, family: str, has_password: bool) -> RpcAccess:
    """Return what an HTTP server lets through.

    Args:
        text: value of the option, '' when it is not written.
        family: of the server: `unix` or `inet`.
        has_password: callers need one.
    """
    if problem := mistake_in(text):
        why = f"{WHERE} is '{text}', but {problem}. Hint: {CURE}, then restart supervisord"
        return RpcAccess(OFF, why, is_mistake=True)
    allows = _read(text).get(family)
    if allows is None:
        open_to_strangers = family == INET and not has_password
        return RpcAccess(LOCAL, NO_PASSWORD) if open_to_strangers else RpcAccess()
    why = (
        f"{WHERE} is '{allows}' for this HTTP server. Hint: use another of supervisord's HTTP "
        "servers, or change the option"
    )
    return RpcAccess() if allows == CLUSTER else RpcAccess(allows, why)


def mistake_in(text: str) -> str:
    """Return what is wrong with the option, '' when nothing is."""
    try:
        _read(text)
    except ValueError as error:
        return str(error)
    return ""


def _read(text: str) -> dict[str, str]:
    """Return what is written for each family of servers.

    Raises:
        ValueError: something else than words for all, or pairs, is written.
    """
    written: dict[str, str] = {}
    for part in text.split(",") if text.strip() else []:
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
