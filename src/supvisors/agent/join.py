"""The agent's side of a new address: the checks of its entry, and the way to invitations.

Invariants: what passes here passes `bus/validation.py`, and can be written in an `address_list`.
An agent that never invites loads nothing for invitations.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final

from supvisors.agent.command_runner import Invocation
from supvisors.agent.handlers import CommandRejectedError, Deferred
from supvisors.bus.validation import ADDRESS_NAME, PORT_MAX
from supvisors.config import AddressEntry, Settings
from supvisors.config.addresslist import is_name, leaves_loopback, parse_address_list
from supvisors.core.cluster.host_names import why_invalid
from supvisors.core.messages import RosterEntry
from supvisors.keys import Keys, KeysError, KeyStore, read_key
from supvisors.system.log import Log

if TYPE_CHECKING:
    from supvisors.agent.invitations import Admission

MINUTES_MAX: Final = 7 * 24 * 60
GIVE_KEYS = (
    "run 'supvisors keys init' on every host, exchange the public keys, and restart the agents"
)


class JoinService:
    """What one agent does for new addresses.

    Args:
        settings, roster, order, clock_s: as in `AdmissionServices`.
        has_keys: this agent was started with keys.
    """

    def __init__(
        self,
        settings: Callable[[], Settings],
        roster: Callable[[], Sequence[RosterEntry]],
        order: Callable[[Invocation, Deferred], None],
        has_keys: bool,
        log: Log,
        clock_s: Callable[[], float] = time.time,
        *,
        stored_rules: Callable[[], bytes | None] = lambda: None,
    ) -> None:
        self._stored_rules = stored_rules
        self._settings = settings
        self._roster = roster
        self._order = order
        self._has_keys = has_keys
        self._log = log
        self._clock_s = clock_s
        self._admission: Admission | None = None

    def entry(self, name: str, host: str, port: int, key: str) -> RosterEntry:
        """Return the entry of an address; see `checked_entry`. A removed host needs no `host`."""
        before = next((entry for entry in self._roster() if entry.name == name), None)
        if not host and before is not None and before.removed:
            host = before.host
            port = port or before.port
        asked = RosterEntry(name, 0, host, port, key)
        return checked_entry(self._settings(), self._keys(), asked)

    def invite(self, minutes: int, name: str = "") -> str:
        """Return the line of a new invitation, which is valid only for `name` if one is given.

        Raises:
            CommandRejectedError: this agent cannot invite.
        """
        if not 0 < minutes <= MINUTES_MAX:
            raise _wrong(f"an invitation must be valid for 1 to {MINUTES_MAX} minutes")
        if why_not := self._why_not_invite(self._settings()):
            raise CommandRejectedError("FAILED", why_not)
        if name and (why_not := why_invalid(name)):
            raise _wrong(why_not)
        if any(entry.name == name and not entry.removed for entry in self._roster()):
            raise _wrong(
                f"the name {name} is already in use. Hint: choose another name, or run "
                f"'supvisors cluster remove {name}' first"
            )
        if self._admission is None:
            from supvisors.agent.invitations import Admission, AdmissionServices

            used = AdmissionServices(
                self._settings,
                self._roster,
                self._order,
                self.entry,
                self._keys,
                self._clock_s,
                self._stored_rules,
            )
            self._admission = Admission(used, self._has_keys, self._log)
        return self._admission.invite(minutes, name)

    def look(self) -> None:
        """Do what is due at each beat, and after a change of the roster."""
        if self._admission is not None:
            self._admission.look()

    def warnings(self) -> list[str]:
        """Return why hosts with an invitation were refused lately."""
        return self._admission.warnings() if self._admission is not None else []

    def close(self) -> None:
        """Listen for invited hosts no more."""
        if self._admission is not None:
            self._admission.close()

    def _why_not_invite(self, settings: Settings) -> str:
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
        if not self._has_keys and leaves_loopback(local):
            return (
                f"agents need keys to communicate over the network, and {local.host} is not a "
                f"loopback address: {GIVE_KEYS}"
            )
        return ""

    def _keys(self) -> Keys | None:
        state_dir = self._settings().state_dir
        try:
            return KeyStore(state_dir).load() if self._has_keys and state_dir else None
        except KeysError as error:
            raise CommandRejectedError("FAILED", str(error)) from error


def checked_entry(settings: Settings, keys: Keys | None, asked: RosterEntry) -> RosterEntry:
    """Return the entry as the roster keeps it.

    Args:
        keys: those that are held now, None where agents have none.
        asked: its port is 0 for that of this host, and its key '' for the one that is held.

    Raises:
        CommandRejectedError: it cannot be added.
    """
    name = asked.name
    port = asked.port or settings.internal_port
    if why_not := why_invalid(name):
        raise _wrong(why_not)
    if not is_name(name):
        raise _wrong(f"{name} is not a valid name for a host. Hint: use a name without ':'")
    if not 0 < port <= PORT_MAX:
        raise _wrong(
            f"{port} is not a valid internal_port. Hint: use a number from 1 to {PORT_MAX}"
        )
    host = _host(asked.host)
    if keys is not None and not settings.servers:
        return RosterEntry(name, 0, host, port, _key(name, asked.key, settings.local.name, keys))
    if asked.key:
        why = (
            ("in NATS mode, hosts authenticate with NATS credentials")
            if settings.servers
            else "the agents of this cluster do not use keys"
        )
        raise _wrong(f"{why}. Hint: add {name} without a key")
    far = [e.host for e in (AddressEntry(name, host), settings.local) if leaves_loopback(e)]
    if far and not settings.servers:
        raise _wrong(
            f"agents need keys to communicate over the network, and {far[0]} is not a loopback "
            f"address: {GIVE_KEYS}"
        )
    return RosterEntry(name, 0, host, port)


def _host(text: str) -> str:
    written = f"[{text}]" if ":" in text and not text.startswith("[") else text
    entries, problems = parse_address_list(f"<new>{written}", int)
    if problems or len(entries) > 1 or entries[0].port is not None:
        entries = ()
    if not entries or not ADDRESS_NAME.fullmatch(entries[0].host):
        problem = f"{text[:60]!r} is not a valid host name or IP address"
        raise _wrong(f"{problem}. Hint: give the network address of the host after its name")
    return entries[0].host


def _key(name: str, text: str, local: str, keys: Keys) -> str:
    held = {**keys.peers, local: keys.public}
    hint = (
        f"on {name}, create a key with 'supvisors keys init' and print it with 'supvisors keys "
        "show'"
    )
    if not text and name not in held:
        raise _wrong(
            f"this cluster authenticates hosts by key, and no key was given for {name}. "
            f"Hint: {hint}"
        )
    try:
        key = read_key(text or held[name])
    except ValueError as error:
        raise _wrong(f"{error}. Hint: {hint}") from None
    owners = [other for other, its in (*held.items(), *keys.coming.items()) if its == key]
    others = [other for other in owners if other != name]
    others += [f"the client {client}" for client, its in keys.clients.items() if its == key]
    if others or key == keys.secret:
        raise _wrong(f"this key already belongs to {others[0] if others else local}. Hint: {hint}")
    if name == local and key != keys.public:
        raise _wrong(
            f"{name} is this host, and its key differs from the given one. Hint: to change the "
            "key, see 'supvisors keys rotate'"
        )
    return key


def _wrong(text: str) -> CommandRejectedError:
    return CommandRejectedError("BAD_ARGUMENTS", text)
