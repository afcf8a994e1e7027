"""The checks of a new address: is its entry one with which all agents can talk?

Must not touch: whether its name or its port is taken, which the master decides.
Invariants: what passes here passes `bus/validation.py`, and can be written in an `address_list`.
Tests: tests/agent/test_admission.py.
"""

from __future__ import annotations

from supvisors.bus.validation import ADDRESS_NAME, PORT_MAX
from supvisors.commands import CommandRefused
from supvisors.config import AddressEntry, Settings
from supvisors.config.addresslist import is_name, leaves_loopback, parse_address_list
from supvisors.core.messages import RosterEntry
from supvisors.keys import Keys, read_key

GIVE_KEYS = "run 'supvisors keys init' on every host, exchange the keys, and restart the agents"


def checked_entry(settings: Settings, keys: Keys | None, asked: RosterEntry) -> RosterEntry:
    """Return the entry as the roster keeps it.

    Args:
        keys: those that are held now, None where agents have none.
        asked: its port is 0 for that of this host, and its key '' for the one that is held.

    Raises:
        CommandRefused: it cannot be added.
    """
    name, port = asked.name, asked.port or settings.internal_port
    if not (is_name(name) and ADDRESS_NAME.fullmatch(name)):
        cure = "write up to 253 letters, digits, '.', '_' and '-'"
        raise _wrong(f"{name[:40]!r} is no name of an address: {cure}")
    if not 0 < port <= PORT_MAX:
        raise _wrong(f"{port} is no internal_port: write one from 1 to {PORT_MAX}")
    host = _host(asked.host)
    if keys is not None and not settings.servers:
        return RosterEntry(name, 0, host, port, _key(name, asked.key, settings.local.name, keys))
    if asked.key:
        why = "a hub knows hosts by credentials" if settings.servers else "agents have no keys here"
        raise _wrong(f"{why}: add {name} without a key")
    far = [e.host for e in (AddressEntry(name, host), settings.local) if leaves_loopback(e)]
    if far and not settings.servers:
        raise _wrong(f"agents need keys where they leave loopback, as for {far[0]}: {GIVE_KEYS}")
    return RosterEntry(name, 0, host, port)


def _host(text: str) -> str:
    written = f"[{text}]" if ":" in text and not text.startswith("[") else text
    entries, problems = parse_address_list(f"<new>{written}", int)
    if problems or len(entries) > 1 or entries[0].port is not None:
        entries = ()
    if not entries or not ADDRESS_NAME.fullmatch(entries[0].host):
        raise _wrong(f"{text[:60]!r} is no host: write a host name or an IP address")
    return entries[0].host


def _key(name: str, text: str, local: str, keys: Keys) -> str:
    held = {**keys.peers, local: keys.public}
    cure = f"'supvisors keys init' makes one on {name}, and 'supvisors keys show' prints it"
    if not text and name not in held:
        raise _wrong(f"agents know each other by keys here, and {name} has none: {cure}")
    try:
        key = read_key(text or held[name])
    except ValueError as error:
        raise _wrong(f"{error}: {cure}") from None
    owners = [other for other, its in (*held.items(), *keys.coming.items()) if its == key]
    others = [other for other in owners if other != name]
    others += [f"the client {client}" for client, its in keys.clients.items() if its == key]
    if others or key == keys.secret:
        raise _wrong(f"this is the key of {others[0] if others else local} already: {cure}")
    if name == local and key != keys.public:
        raise _wrong(f"{name} is this host, which has another key: see 'supvisors keys rotate'")
    return key


def _wrong(text: str) -> CommandRefused:
    return CommandRefused("BAD_ARGUMENTS", text)
