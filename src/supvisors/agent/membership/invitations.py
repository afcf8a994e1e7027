"""Creates invitations, and handles the join requests of the hosts that present them.

An invitation adds one new host, and never changes a host that is already in the roster. Invitations
are kept only in memory. The invitation port is open until the last one expires.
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

from supvisors.agent.handlers import CommandRejectedError, Deferred
from supvisors.agent.membership.join import check_invitation, checked_entry
from supvisors.agent.serving.command_runner import Invocation
from supvisors.bus import ResponseCallback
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
from supvisors.bus.zmq.invitation_port import InvitationPort
from supvisors.bus.zmq.sockets import BusPortInUseError
from supvisors.config import ConfigError, Settings, shared_options
from supvisors.core.operators.commands.roster import AddHost
from supvisors.core.protocol.inputs import MasterRequest
from supvisors.core.protocol.messages import RosterEntry
from supvisors.daemon.log import Log
from supvisors.daemon.tasks import read_in_thread, start_task
from supvisors.domain.model import Topology
from supvisors.domain.notice import Notice
from supvisors.files.reading import read_whole
from supvisors.keys import Keys
from supvisors.rules import combine_files, find_files

INVITATIONS_MAX: Final = 1000
SECRET_BYTES: Final = 16
#: At most this many rejections per minute are logged and shown. Each host still gets its response.
REJECTIONS_MAX: Final = 8
_NEW_INVITATION_HINT: Final = "run 'supvisors cluster invite' to create a new invitation"


@dataclass(slots=True)
class _OpenInvitation:
    """An unexpired invitation to join the cluster, and the state of the host that uses it.

    Attributes:
        expires_s: POSIX time.
        name: the only host name that may use it, or '' for any.
        entry: the host that has used it, or whose request the master is handling.
        is_granted: the master has added that host.
        respond: sends the response to the joining host, while that host is waiting.
    """

    secret: bytes
    expires_s: int
    name: str
    entry: RosterEntry | None = None
    is_granted: bool = False
    respond: ResponseCallback | None = None
    sending: asyncio.Task[None] | None = None


class JoinService:
    """Implements `add_address` and `invite`, and owns the port on which invited hosts connect.

    Args:
        settings: returns the current settings.
        roster: returns the current roster.
        submit: passes a request to the core, and replies to the invocation with its outcome.
        keys: returns the current keys, or None if the cluster uses no keys.
        clock_s: returns the POSIX time.
        stored_rules: returns the text of the stored rules, or None if there are none.
    """

    def __init__(
        self,
        settings: Callable[[], Settings],
        roster: Callable[[], Sequence[RosterEntry]],
        submit: Callable[[Invocation, Deferred[bool]], None],
        keys: Callable[[], Keys | None],
        log: Log,
        clock_s: Callable[[], float] = time.time,
        *,
        stored_rules: Callable[[], bytes | None] = lambda: None,
    ) -> None:
        self._settings = settings
        self._roster = roster
        self._submit = submit
        self._keys = keys
        self._clock_s = clock_s
        self._stored_rules = stored_rules
        self._log = log
        self._invitations: list[_OpenInvitation] = []
        self._port: InvitationPort | None = None
        #: Maps each warning about a rejected host to its expiry time on `time.monotonic`.
        self._rejections: dict[str, float] = {}

    # --- for operators ---------------------------------------------------------------------

    def entry(self, name: str, host: str, port: int, key: str) -> RosterEntry:
        """Validate a new host's name, address and key, and return its entry for the host list.

        `host` may be empty for a host that was removed, which then keeps its previous address.
        """
        before = next((entry for entry in self._roster() if entry.name == name), None)
        if not host and before is not None and before.removed:
            host = before.host
            port = port or before.port
        request = RosterEntry(name, 0, host, port, key)
        return checked_entry(self._settings(), self._keys(), request)

    def invite(self, minutes: int, name: str = "") -> str:
        """Return the text of a new invitation, which lets one host join within `minutes`.

        If `name` is given, only that host can use it.

        Raises:
            CommandRejectedError: an argument is invalid, this host cannot create invitations, too
                many invitations are open, or the invitation port is in use.
        """
        settings = self._settings()
        check_invitation(settings, self._keys(), self._roster(), minutes, name)
        if len(self._invitations) >= INVITATIONS_MAX:
            text = (
                f"too many open invitations ({INVITATIONS_MAX}). Hint: wait until one expires, or "
                "create the invitation on another host"
            )
            raise CommandRejectedError("FAILED", text)

        own = Endpoint(settings.local.name, settings.local.host, settings.internal_port)
        port = own.port + INVITATION_PORT_OFFSET
        try:
            self._port = self._port or InvitationPort(
                own.bind_host, port, self._on_request, self._log
            )
        except BusPortInUseError as error:
            raise CommandRejectedError(
                "FAILED",
                f"{error}. Hint: stop that process, or create the invitation on another host",
            ) from error

        expires_s = int(self._clock_s()) + 60 * minutes
        secret = secrets.token_bytes(SECRET_BYTES)
        self._invitations.append(_OpenInvitation(secret, expires_s, name))
        facts = [("name", name or None), ("minutes", minutes), ("port", port)]
        self._log.write("info", "invitation created", facts)

        key = self._port.key
        return Invitation(
            own.name, own.host, port, key, secret, expires_s, self._keys() is not None, name
        ).line

    def warnings(self) -> list[Notice]:
        """Return the reasons why recent join requests were rejected."""
        now_s = time.monotonic()
        self._rejections = {
            line: end_s for line, end_s in self._rejections.items() if now_s < end_s
        }
        return [Notice("join_rejected", line) for line in self._rejections]

    # --- for the agent ---------------------------------------------------------------------

    def poll(self) -> None:
        """Respond to the hosts that have joined the cluster, and discard expired invitations.

        Call it every tick and when the hosts change.
        """
        if self._port is None:
            return
        for invitation in self._invitations:
            self._welcome_if_listed(invitation)
        now_s = self._clock_s()
        self._invitations = [
            invitation for invitation in self._invitations if now_s < invitation.expires_s
        ]
        if not self._invitations:
            self.close()

    def close(self) -> None:
        """Close the invitation port."""
        if self._port is not None:
            self._port.close()
        self._port = None

    # --- an invited host -------------------------------------------------------------------

    def _on_request(self, data: bytes, respond: ResponseCallback) -> None:
        request = decode_request(data)
        try:
            if request is None:
                raise CommandRejectedError(
                    "FAILED",
                    "the join request cannot be decoded. Hint: check that both hosts run the same "
                    "Supvisors version",
                )
            self._handle_request(self._find_invitation(request.secret), request, respond)
        except CommandRejectedError as error:
            self._reject(respond, error.text)

    def _reject(self, respond: ResponseCallback, why: str) -> None:
        line = f"rejected a host's request to join the cluster ({' '.join(why.split())[:300]})"
        if len(self.warnings()) < REJECTIONS_MAX and line not in self._rejections:
            self._rejections[line] = time.monotonic() + RECENT_S
            self._log.write("warn", line)
        respond(encode_join(Welcome(why)))

    def _find_invitation(self, secret: bytes) -> _OpenInvitation:
        found = [
            invitation
            for invitation in self._invitations
            if hmac.compare_digest(invitation.secret, secret)
        ]
        if not found or self._clock_s() >= found[0].expires_s:
            raise CommandRejectedError(
                "FAILED", f"the invitation has expired. Hint: {_NEW_INVITATION_HINT}"
            )
        return found[0]

    def _handle_request(
        self, invitation: _OpenInvitation, request: JoinRequest, respond: ResponseCallback
    ) -> None:
        """Ask the master to add a host. The host may repeat its request if it lost the response."""
        if (used := invitation.entry) is not None:
            is_same = (used.name, used.port, used.key) == (request.name, request.port, request.key)
            if not is_same or used.name in self._settings().removed:
                raise CommandRejectedError(
                    "FAILED",
                    f"the invitation was already used by {used.name}. Hint: {_NEW_INVITATION_HINT}",
                )
            invitation.respond = respond
            self._welcome_if_listed(invitation)
            return

        if invitation.name not in ("", request.name):
            raise CommandRejectedError(
                "FAILED",
                f"the invitation is valid only for the name {invitation.name}. Hint: omit "
                "--name, or run 'supvisors cluster invite NAME' for the other name",
            )
        if (
            request.identifier != request.name
            and self._roster_entry(request.identifier) is not None
        ):
            hint = "set a different identifier in [supervisord]"
            raise CommandRejectedError(
                "FAILED",
                f"the identifier {request.identifier} is already another host's name. Hint: {hint}",
            )

        entry = self.entry(request.name, request.host, request.port, request.key)
        if not invitation.name:
            self._check_name_is_free(entry)

        invitation.entry = entry
        invitation.respond = respond
        add_request = AddHost((entry.name,), entry, scope="new")
        reply = partial(self._on_master_response, invitation)
        call = Invocation(secrets.token_hex(5), "add_address", (), reply, "invitation")
        self._submit(call, Deferred(lambda id_: MasterRequest(id_, add_request, wait=False)))

    def _check_name_is_free(self, entry: RosterEntry) -> None:
        """Raise `CommandRejectedError` if the name is reserved for a host that has not joined yet.

        A host that chooses its own name must not obtain the rights or replace the key of a host
        that the operator has prepared for. The master rejects names that are in the roster.
        """
        name = entry.name
        settings = self._settings()
        keys = self._keys()
        known = keys.peers if keys is not None else {}
        if self._roster_entry(name) or entry.key == known.get(name):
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

    def _on_master_response(
        self, invitation: _OpenInvitation, *, result: object = None, fault: str = "", text: str = ""
    ) -> None:
        invitation.is_granted = bool(result) and not fault
        if invitation.is_granted:  # defer, because the core may not have output the new roster yet
            asyncio.get_running_loop().call_soon(self._welcome_if_listed, invitation)
            return
        respond = invitation.respond
        invitation.entry = None
        invitation.respond = None
        if respond is not None:
            self._reject(respond, text)

    def _welcome_if_listed(self, invitation: _OpenInvitation) -> None:
        entry = invitation.entry
        respond = invitation.respond
        if (
            entry is None
            or respond is None
            or not invitation.is_granted
            or not self._roster_entry(entry.name)
        ):
            return
        invitation.respond = None
        invitation.sending = start_task(self._send_welcome(entry.name, respond))

    async def _send_welcome(self, name: str, respond: ResponseCallback) -> None:
        port = self._port
        read = partial(_local_rules, self._settings(), name)
        try:
            rules = self._stored_rules() or await read_in_thread(read)
            send = partial(respond, encode_join(self._welcome(name, rules)))
        except (ConfigError, OSError) as error:
            text = (
                f"the inviting host cannot read its rules ({error}). Hint: make the file readable "
                "and valid, then join again"
            )
            send = partial(self._reject, respond, text)
        if port is not None and port is self._port:  # it may have been closed meanwhile
            send()

    def _roster_entry(self, name: str) -> RosterEntry | None:
        return next((e for e in self._roster() if e.name == name and not e.removed), None)

    def _welcome(self, name: str, rules: bytes | None) -> Welcome:
        settings = self._settings()
        roster = tuple(self._roster())
        pairs = (line.partition(" = ") for line in shared_options(settings))
        options = {option: value for option, _, value in pairs}
        if settings.quorum_follows:
            del options["quorum"]
        if settings.conciliation_strategy is None:
            del options["conciliation_strategy"]

        if settings.topology is not Topology.MESH:
            options["cluster"] = settings.topology.value
            # The option needs an odd number. The new host learns the whole list when it connects.
            others = [each for each in settings.directors if each != settings.local.name]
            if len(settings.directors) % 2 == 0:
                options["directors"] = ", ".join([settings.local.name, *others[1:]])
            known = (name, *settings.directors)
            roster = tuple(replace(entry, key="") for entry in roster if entry.name in known)

        host_keys: dict[str, tuple[str, ...]] = {}
        if (keys := self._keys()) is not None:
            known_keys = {**keys.peers, settings.local.name: keys.public}
            names = [
                e.name for e in roster if not e.removed and e.name != name and e.name in known_keys
            ]
            host_keys = {
                n: tuple(filter(None, (known_keys[n], keys.pending.get(n)))) for n in names
            }
        return Welcome("", roster, host_keys, options, rules)


def _local_rules(settings: Settings, joining: str) -> bytes | None:
    """Return this host's rules files as one file for the host `joining`, or None without any."""
    names = settings.rule_names and [*settings.rule_names, joining]
    files = {path: read_whole(path, WELCOME_BYTES_MAX // 2) for path in find_files(settings)}
    return combine_files(files, names, settings) if files else None
