"""Generates the accounts and users of a cluster for the configuration of its NATS servers.

A host may publish only under its own name. Only directors receive the messages of members, send
commands to members, write the lease, and read or write the assignment table.

Readers have a separate account that imports the event stream. A server does not check the reply
subject of a request, so a reader in the hosts' account could have responses delivered to the hosts
or stored in the event stream.
"""

from __future__ import annotations

import json
import textwrap
from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from typing import Final, NamedTuple

from supvisors.bus.nats.nkey import is_nkey
from supvisors.bus.nats.subjects import Subjects, api, token_of

#: Replaces `$JS.API` for readers, because the server itself responds to that prefix in any account.
READER_API_PREFIX: Final = "events"
#: Where NATS clients receive responses, unless they are configured otherwise.
_DEFAULT_INBOX: Final = "_INBOX.>"

Permissions = dict[str, list[str]]


class Role(StrEnum):
    """The purpose of a NATS user that is not a host."""

    OPERATOR = "operator"
    READER = "reader"
    SYSTEM = "system"


class RoleUser(NamedTuple):
    """A NATS user for a person or a tool.

    Attributes:
        key: its public nkey, or the name in its certificate.
    """

    role: Role
    name: str
    key: str


def permissions(cluster_name: str, name: str, directors: Sequence[str]) -> Permissions:
    """Return the subjects on which one host may `publish`, and to which it may `subscribe`."""
    subjects = Subjects(cluster_name)
    own = token_of(name)
    peers = ["*"] if name in directors else [token_of(director) for director in directors]
    # Direct gets are not allowed, because they send a stored payload to any subject of the caller's
    # choice.
    publish = [
        subjects.broadcast(own, "*"),
        subjects.claim(own),
        *(subjects.request(peer, own) for peer in peers),
        *(subjects.response(peer, own) for peer in peers),
        subjects.event(own, "*"),
        api("MSG.GET", subjects.event_stream),
    ]
    subscribe = [
        subjects.claim(own),
        subjects.request(own, "*"),
        subjects.response(own, "*"),
        f"{subjects.inbox(own)}.>",
        subjects.lead("*"),  # a director's user also serves before a promotion and after a demotion
    ]
    if name in directors:
        subscribe.append(subjects.broadcast("*", "*"))
        streams = subjects.lease_stream, subjects.event_stream
        publish += [subjects.lead(own), subjects.key(">"), api("MSG.GET", streams[0])]
        publish += [api(action, stream) for stream in streams for action in ("INFO", "CREATE")]
        actions = "INFO", "CREATE", "MSG.GET", "PURGE"
        publish += [
            subjects.table("*"),
            *(api(action, subjects.table_stream) for action in actions),
        ]
    return {"publish": publish, "subscribe": subscribe}


def _role_permissions(subjects: Subjects, role: Role) -> Permissions | None:
    """Return the permissions of a user that is not a host, or None if it has no restrictions."""
    readable = [_DEFAULT_INBOX, subjects.all_events]
    match role:
        case Role.OPERATOR:
            return {"publish": ["$JS.>"], "subscribe": [*readable, "$JS.EVENT.>"]}
        case Role.READER:
            return {"publish": list(_reader_services(subjects)), "subscribe": readable}
        case Role.SYSTEM:
            return None


def _reader_services(subjects: Subjects) -> dict[str, str]:
    """Return the request subjects for read-only users, each with its name in the hosts' account.

    Readers may not create a JetStream consumer, because a push consumer could deliver messages to
    any subject of the hosts' account.
    """
    stream = subjects.event_stream
    calls = (
        f"STREAM.INFO.{stream}",
        f"STREAM.MSG.GET.{stream}",
        f"CONSUMER.INFO.{stream}.*",
        f"CONSUMER.MSG.NEXT.{stream}.*",
    )
    # Newer servers put a domain and an account before the stream's name.
    acknowledgements = f"$JS.ACK.{stream}.>", f"$JS.ACK._.*.{stream}.>"
    return {
        **{f"{READER_API_PREFIX}.{call}": f"$JS.API.{call}" for call in calls},
        **{subject: subject for subject in acknowledgements},
    }


def account(
    cluster_name: str,
    users: Mapping[str, str],
    directors: Sequence[str],
    role_users: Sequence[RoleUser] = (),
) -> str:
    """Return the `accounts` block of the NATS server configuration, with users and permissions.

    Args:
        users: by address, its public nkey, or the name in its certificate.
        role_users: the users that are not hosts.
    """
    subjects = Subjects(cluster_name)
    hosts_account = f"sv_{cluster_name}"
    readers_account = f"{hosts_account}+readers"
    services = _reader_services(subjects)

    def users_with(role: Role) -> list[str]:
        allowed = _role_permissions(subjects, role)
        chosen = sorted(user for user in role_users if user.role is role)
        return [_user(f"{role} {user.name}", user.key, allowed) for user in chosen]

    hosts = [
        _user(name, key, permissions(cluster_name, name, directors))
        for name, key in sorted(users.items())
    ]
    exports = [
        {"stream": subjects.all_events, "accounts": [readers_account]},
        *(
            {
                "service": subject,
                "response_type": "stream" if ".MSG.NEXT." in subject else "singleton",
                "accounts": [readers_account],
            }
            for subject in services.values()
        ),
    ]
    imports = [
        {"stream": {"account": hosts_account, "subject": subjects.all_events}},
        *(
            {"service": {"account": hosts_account, "subject": subject}, "to": local_subject}
            for local_subject, subject in services.items()
        ),
    ]
    lines = [
        f"# Users of the cluster {cluster_name}, generated by 'supvisors keys nats'. "
        "Contains no secrets.",
        "accounts {",
        f"  {json.dumps(hosts_account)} {{",
        "    jetstream: enabled",
        *_array("users", [*hosts, *users_with(Role.OPERATOR)]),
        *_array("exports", map(json.dumps, exports)),
        "  }",
        f"  {json.dumps(readers_account)} {{",
        *_array("users", users_with(Role.READER)),
        *_array("imports", map(json.dumps, imports)),
        "  }",
        # The servers' built-in system account. With another name, they would need a restart.
        '  "$SYS" {',
        *_array("users", users_with(Role.SYSTEM)),
        "  }",
        "}",
    ]
    return "\n".join([*lines, ""])


def _user(comment: str, key: str, allowed: Permissions | None) -> str:
    kind = "nkey" if is_nkey(key) else "user"
    restriction = "" if allowed is None else f", permissions: {json.dumps(allowed)}"
    return f"# {comment}\n{{{kind}: {json.dumps(key, ensure_ascii=False)}{restriction}}}"


def _array(name: str, items: Iterable[str]) -> list[str]:
    return [f"    {name}: [", *(textwrap.indent(item, " " * 6) for item in items), "    ]"]
