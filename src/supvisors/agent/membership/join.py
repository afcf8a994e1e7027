"""Validates new entries for the host list (roster), and the arguments of an invitation.

An entry that is accepted here also passes `bus/validation.py`, and can be written in an
`address_list`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from supvisors.agent.handlers import CommandRejectedError
from supvisors.bus.validation import ADDRESS_NAME, PORT_MAX
from supvisors.config import AddressEntry, Settings
from supvisors.config.addresslist import is_name, leaves_loopback, parse_address_list
from supvisors.core.cluster.host_names import why_invalid
from supvisors.core.protocol.messages import RosterEntry
from supvisors.keys import Keys, read_key

MINUTES_MAX: Final = 7 * 24 * 60
KEYS_HINT = (
    "run 'supvisors keys init' on every host, exchange the public keys, and restart the agents"
)


def check_invitation(
    settings: Settings, keys: Keys | None, roster: Sequence[RosterEntry], minutes: int, name: str
) -> None:
    """Raise `CommandRejectedError` if an argument is invalid, or this host cannot invite others."""
    if not 0 < minutes <= MINUTES_MAX:
        raise _bad_arguments(f"an invitation must be valid for 1 to {MINUTES_MAX} minutes")
    if why_not := _why_not_invite(settings, keys):
        raise CommandRejectedError("FAILED", why_not)
    if name and (why_not := why_invalid(name)):
        raise _bad_arguments(why_not)
    if any(entry.name == name and not entry.removed for entry in roster):
        raise _bad_arguments(
            f"the name {name} is already in use. Hint: choose another name, or run "
            f"'supvisors cluster remove {name}' first"
        )


def _why_not_invite(settings: Settings, keys: Keys | None) -> str:
    local = settings.local
    if settings.servers:
        return (
            "invitations are not used in NATS mode, where every host with a NATS credential "
            "can join. Hint: see 'supvisors keys nats'"
        )

    if settings.directors and local.name not in settings.directors:
        return (
            f"{local.name} is not a director (a host that can become master). Hint: create the "
            f"invitation on one of {', '.join(settings.directors)}"
        )

    if local.name in settings.removed:
        return (
            f"{local.name} was removed from the cluster. "
            "Hint: create the invitation on another host"
        )

    if keys is None and leaves_loopback(local):
        return (
            f"agents need keys to communicate over the network, and {local.host} is not a "
            f"loopback address: {KEYS_HINT}"
        )
    return ""


def checked_entry(settings: Settings, keys: Keys | None, request: RosterEntry) -> RosterEntry:
    """Validate a new entry for the cluster's host list, and return it with its defaults filled in.

    Args:
        keys: the current keys of this host, or None if the cluster uses no keys.
        request: port 0 means this host's `internal_port`, and an empty key means the key that is
            already known for that name.

    Raises:
        CommandRejectedError: the entry is invalid.
    """
    name = request.name
    port = request.port or settings.internal_port
    if why_not := why_invalid(name):
        raise _bad_arguments(why_not)
    if not is_name(name):
        raise _bad_arguments(f"{name} is not a valid name for a host. Hint: use a name without ':'")
    if not 0 < port <= PORT_MAX:
        raise _bad_arguments(
            f"{port} is not a valid internal_port. Hint: use a number from 1 to {PORT_MAX}"
        )
    host = _checked_host(request.host)

    if keys is not None and not settings.servers:
        return RosterEntry(
            name, 0, host, port, _checked_key(name, request.key, settings.local.name, keys)
        )

    if request.key:
        why = "the agents of this cluster do not use keys"
        if settings.servers:
            why = "in NATS mode, hosts authenticate with NATS credentials"
        raise _bad_arguments(f"{why}. Hint: add {name} without a key")

    non_loopback = [
        e.host for e in (AddressEntry(name, host), settings.local) if leaves_loopback(e)
    ]
    if non_loopback and not settings.servers:
        raise _bad_arguments(
            f"agents need keys to communicate over the network, and {non_loopback[0]} is not a "
            f"loopback address: {KEYS_HINT}"
        )
    return RosterEntry(name, 0, host, port)


def _checked_host(text: str) -> str:
    written = f"[{text}]" if ":" in text and not text.startswith("[") else text
    entries, problems = parse_address_list(f"<new>{written}", int)
    if problems or len(entries) > 1 or entries[0].port is not None:
        entries = ()
    if not entries or not ADDRESS_NAME.fullmatch(entries[0].host):
        problem = f"{text[:60]!r} is not a valid host name or IP address"
        raise _bad_arguments(
            f"{problem}. Hint: give the network address of the host after its name"
        )
    return entries[0].host


def _checked_key(name: str, text: str, local: str, keys: Keys) -> str:
    known_keys = {**keys.peers, local: keys.public}
    hint = (
        f"on {name}, create a key with 'supvisors keys init' and print it with 'supvisors keys "
        "show'"
    )

    if not text and name not in known_keys:
        raise _bad_arguments(
            f"this cluster authenticates hosts by key, and no key was given for {name}. "
            f"Hint: {hint}"
        )
    try:
        key = read_key(text or known_keys[name])
    except ValueError as error:
        raise _bad_arguments(f"{error}. Hint: {hint}") from None

    owners = [
        other
        for other, other_key in (*known_keys.items(), *keys.pending.items())
        if other_key == key
    ]
    others = [other for other in owners if other != name]
    others += [
        f"the client {client}" for client, other_key in keys.clients.items() if other_key == key
    ]

    if others or key == keys.secret:
        raise _bad_arguments(
            f"this key already belongs to {others[0] if others else local}. Hint: {hint}"
        )
    if name == local and key != keys.public:
        raise _bad_arguments(
            f"{name} is this host, and its key differs from the given one. Hint: to change the "
            "key, see 'supvisors keys rotate'"
        )
    return key


def _bad_arguments(text: str) -> CommandRejectedError:
    return CommandRejectedError("BAD_ARGUMENTS", text)
