"""The invitations of one director, and the hosts that come with them.

Invariants: an invitation adds one new address and never changes one that is there. Invitations are
in memory alone. The port is open only until the last of them has expired.
"""

from __future__ import annotations

import asyncio
import hmac
import secrets
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from supvisors.agent.command_runner import Invocation
from supvisors.agent.handlers import CommandRejectedError, Deferred
from supvisors.bus import Answered
from supvisors.bus.endpoint import INVITATION_PORT_OFFSET, Endpoint
from supvisors.bus.invitation import (
    WELCOME_BYTES_MAX,
    Invitation,
    JoinRequest,
    Welcome,
    decode_request,
    encode_join,
)
from supvisors.bus.recent import RECENT_S
from supvisors.bus.zmq.reception import ReceptionPort
from supvisors.bus.zmq.sockets import BusPortInUseError
from supvisors.config import Settings, shared_options
from supvisors.core.cluster.enrolment import ONLY_NEW
from supvisors.core.inputs import MasterRequest
from supvisors.core.messages import Request, RosterEntry
from supvisors.keys import Keys
from supvisors.model import Topology
from supvisors.shared.files import read_whole
from supvisors.system.log import Log

INVITATIONS_MAX: Final = 1000
SECRET_BYTES: Final = 16
#: So many refusals are logged and shown in a minute; each host is told its own.
REFUSALS_MAX: Final = 8
_AGAIN: Final = "run 'supvisors cluster invite' to create a new invitation"


@dataclass(frozen=True, slots=True)
class AdmissionServices:
    """The parts of the agent that invitations use.

    Attributes:
        settings, roster: return those in force.
        order: gives the core an order, and the caller its outcome.
        entry, keys: as `JoinService` has them.
        clock_s: returns the POSIX time.
        stored_rules: returns the text of the stored rules, or None if there are none.
    """

    settings: Callable[[], Settings]
    roster: Callable[[], Sequence[RosterEntry]]
    order: Callable[[Invocation, Deferred], None]
    entry: Callable[[str, str, int, str], RosterEntry]
    keys: Callable[[], Keys | None]
    clock_s: Callable[[], float]
    stored_rules: Callable[[], bytes | None]


@dataclass(slots=True)
class _Ticket:
    """One invitation.

    Attributes:
        name: as in `Invitation`.
        entry: the address that has used it, or is about to.
        is_granted: the master has added that address.
        answer: of the caller that waits.
    """

    secret: bytes
    expires_s: int
    name: str
    entry: RosterEntry | None = None
    is_granted: bool = False
    answer: Answered | None = None


class Admission:
    """The invitations of one agent. Made inside the running loop.

    Args:
        has_keys: this agent was started with keys.
    """

    def __init__(self, services: AdmissionServices, has_keys: bool, log: Log) -> None:
        self._services = services
        self._has_keys = has_keys
        self._log = log
        self._tickets: list[_Ticket] = []
        self._port: ReceptionPort | None = None
        #: the lines about refused hosts, and until when each is shown, on `time.monotonic`
        self._refusals: dict[str, float] = {}

    # --- for operators ---------------------------------------------------------------------

    def invite(self, minutes: int, name: str) -> str:
        """Return the line of a new invitation.

        Raises:
            CommandRejectedError: this agent cannot invite.
        """
        settings = self._services.settings()
        if len(self._tickets) >= INVITATIONS_MAX:
            text = (
                f"too many open invitations ({INVITATIONS_MAX}). Hint: wait until one expires, or "
                "create the invitation on another host"
            )
            raise CommandRejectedError("FAILED", text)
        own = Endpoint(settings.local.name, settings.local.host, settings.internal_port)
        port = own.port + INVITATION_PORT_OFFSET
        try:
            self._port = self._port or ReceptionPort(own.bind_host, port, self._asked, self._log)
        except BusPortInUseError as error:
            raise CommandRejectedError(
                "FAILED",
                f"{error}. Hint: stop that process, or create the invitation on another host",
            ) from error
        expires_s = int(self._services.clock_s()) + 60 * minutes
        secret = secrets.token_bytes(SECRET_BYTES)
        self._tickets.append(_Ticket(secret, expires_s, name))
        facts = [("name", name or None), ("minutes", minutes), ("port", port)]
        self._log.write("info", "invitation created", facts)
        key = self._port.key
        return Invitation(
            own.name, own.host, port, key, secret, expires_s, self._has_keys, name
        ).line

    def warnings(self) -> list[str]:
        """Return why hosts were refused lately."""
        now_s = time.monotonic()
        self._refusals = {line: end_s for line, end_s in self._refusals.items() if now_s < end_s}
        return list(self._refusals)

    # --- for the agent ---------------------------------------------------------------------

    def look(self) -> None:
        """Welcome the hosts that the roster has now, and forget what has expired."""
        if self._port is None:
            return
        for ticket in self._tickets:
            self._welcome_if_listed(ticket)
        now_s = self._services.clock_s()
        self._tickets = [ticket for ticket in self._tickets if now_s < ticket.expires_s]
        if not self._tickets:
            self.close()

    def close(self) -> None:
        """Listen no more."""
        if self._port is not None:
            self._port.close()
        self._port = None

    # --- an invited host -------------------------------------------------------------------

    def _asked(self, data: bytes, answer: Answered) -> None:
        asked = decode_request(data)
        try:
            if asked is None:
                raise CommandRejectedError(
                    "FAILED",
                    "the join request cannot be decoded. Hint: check that both hosts run the same "
                    "Supvisors version",
                )
            self._take(self._ticket(asked.secret), asked, answer)
        except CommandRejectedError as refused:
            self._refuse(answer, refused.text)

    def _refuse(self, answer: Answered, why: str) -> None:
        line = f"rejected a host's request to join the cluster ({' '.join(why.split())[:300]})"
        if line not in (shown := self.warnings()) and len(shown) < REFUSALS_MAX:
            self._refusals[line] = time.monotonic() + RECENT_S
            self._log.write("warn", line)
        answer(encode_join(Welcome(why)))

    def _ticket(self, secret: bytes) -> _Ticket:
        found = [ticket for ticket in self._tickets if hmac.compare_digest(ticket.secret, secret)]
        if not found or self._services.clock_s() >= found[0].expires_s:
            raise CommandRejectedError("FAILED", f"the invitation has expired. Hint: {_AGAIN}")
        return found[0]

    def _take(self, ticket: _Ticket, asked: JoinRequest, answer: Answered) -> None:
        """The same host may ask again: its answer may have been lost."""
        if (used := ticket.entry) is not None:
            is_same = (used.name, used.port, used.key) == (asked.name, asked.port, asked.key)
            if not is_same or used.name in self._services.settings().removed:
                raise CommandRejectedError(
                    "FAILED", f"the invitation was already used by {used.name}. Hint: {_AGAIN}"
                )
            ticket.answer = answer
            self._welcome_if_listed(ticket)
            return
        if ticket.name not in ("", asked.name):
            raise CommandRejectedError(
                "FAILED",
                f"the invitation is valid only for the name {ticket.name}. Hint: omit --name, or "
                "run 'supvisors cluster invite NAME' for the other name",
            )
        if asked.identifier != asked.name and self._listed(asked.identifier) is not None:
            hint = "set a different identifier in [supervisord]"
            raise CommandRejectedError(
                "FAILED",
                f"the identifier {asked.identifier} is already another host's name. Hint: {hint}",
            )
        entry = self._services.entry(asked.name, asked.host, asked.port, asked.key)
        if not ticket.name:
            self._check_name_is_free(entry)
        ticket.entry = entry
        ticket.answer = answer
        wanted = Request("add_address", (entry.name,), argument=ONLY_NEW, entry=entry)
        reply = partial(self._decided, ticket)
        call = Invocation(secrets.token_hex(5), wanted.verb, (), reply, "invitation")
        self._services.order(call, Deferred(lambda id_: MasterRequest(id_, wanted, wait=False)))

    def _check_name_is_free(self, entry: RosterEntry) -> None:
        """Raise `CommandRejectedError` if the name is reserved for a host outside the roster.

        A host that chooses its own name must not obtain the rights or replace the key of a host
        that the operator has prepared for. The master rejects names that are in the roster.
        """
        name = entry.name
        settings = self._services.settings()
        keys = self._services.keys()
        known = keys.peers if keys is not None else {}
        if self._listed(name) or entry.key == known.get(name):
            return
        if name in (*settings.directors, *settings.consoles):
            reason = (
                "it is listed in the 'directors' or 'consoles' option, so a host with that name "
                "may send commands to the cluster"
            )
        elif name in known and name not in settings.removed:
            reason = "another key is already known for it"
        else:
            return
        raise CommandRejectedError(
            "FAILED",
            f"the name {name} is reserved, because {reason}. Hint: choose another name with "
            f"--name, or run 'supvisors cluster invite {name}' on {settings.local.name}",
        )

    def _decided(
        self, ticket: _Ticket, *, result: object = None, fault: str = "", text: str = ""
    ) -> None:
        ticket.is_granted = bool(result) and not fault
        if ticket.is_granted:  # not within the turn, which may not have told of the roster yet
            asyncio.get_running_loop().call_soon(self._welcome_if_listed, ticket)
            return
        answer = ticket.answer
        ticket.entry = None
        ticket.answer = None
        if answer is not None:
            self._refuse(answer, text)

    def _welcome_if_listed(self, ticket: _Ticket) -> None:
        entry = ticket.entry
        answer = ticket.answer
        if entry is None or answer is None or not ticket.is_granted or not self._listed(entry.name):
            return
        ticket.answer = None
        try:
            answer(encode_join(self._welcome(entry.name)))
        except CommandRejectedError as refused:
            self._refuse(answer, refused.text)

    def _listed(self, name: str) -> RosterEntry | None:
        return next((e for e in self._services.roster() if e.name == name and not e.removed), None)

    def _welcome(self, name: str) -> Welcome:
        settings = self._services.settings()
        roster = tuple(self._services.roster())
        pairs = (line.partition(" = ") for line in shared_options(settings))
        options = {option: value for option, _, value in pairs}
        if settings.quorum_follows:
            del options["quorum"]
        if settings.topology is not Topology.MESH:
            options["cluster"] = settings.topology.value
            # The option needs an odd number. The new host learns the whole list when it connects.
            others = [each for each in settings.directors if each != settings.local.name]
            if len(settings.directors) % 2 == 0:
                options["directors"] = ", ".join([settings.local.name, *others[1:]])
            known = (name, *settings.directors)
            roster = tuple(replace(entry, key="") for entry in roster if entry.name in known)
        told: dict[str, tuple[str, ...]] = {}
        if (keys := self._services.keys()) is not None:
            held = {**keys.peers, settings.local.name: keys.public}
            names = [e.name for e in roster if not e.removed and e.name != name and e.name in held]
            told = {n: tuple(filter(None, (held[n], keys.coming.get(n)))) for n in names}
        rules = self._services.stored_rules() or _rules(settings.rules_file)
        return Welcome("", roster, told, options, rules)


def _rules(file: str | None) -> bytes | None:
    try:
        return read_whole(file, WELCOME_BYTES_MAX // 2) if file is not None else None
    except OSError as error:
        text = (
            f"the inviting host cannot read {file} ({error.strerror}). Hint: make the file "
            "readable, then join again"
        )
        raise CommandRejectedError("FAILED", text) from error
