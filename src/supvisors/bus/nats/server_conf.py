"""The users of a site for the configuration of its NATS servers, each with its permissions.

Must not touch: files; secrets.
Invariants: a host may publish under its own name alone. Only directors hear other members, speak to
them, and write the lease.
Tests: tests/contract/test_hub.py, tests/cli/test_keys_nats.py.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence

from supvisors.bus.nats.nkey import is_nkey
from supvisors.bus.nats.subjects import Subjects, api, token_of


def permissions(site: str, name: str, directors: Sequence[str]) -> dict[str, list[str]]:
    """Return the subjects on which one host may `publish`, and to which it may `subscribe`."""
    subjects, own = Subjects(site), token_of(name)
    peers = ["*"] if name in directors else [token_of(director) for director in directors]
    # Never a direct get: it sends a stored payload to any subject that the asker names.
    publish = [
        subjects.say(own, "*"),
        subjects.claim(own),
        *(subjects.ask(peer, own) for peer in peers),
        *(subjects.answer(peer, own) for peer in peers),
        subjects.event(own, "*"),
        api("MSG.GET", subjects.event_stream),
    ]
    subscribe = [
        subjects.claim(own),
        subjects.ask(own, "*"),
        subjects.answer(own, "*"),
        f"{subjects.inbox(own)}.>",
        subjects.say("*", "*") if name in directors else subjects.lead("*"),
    ]
    if name in directors:
        streams = subjects.lease_stream, subjects.event_stream
        publish += [subjects.lead(own), subjects.key(">"), api("MSG.GET", streams[0])]
        publish += [api(verb, stream) for stream in streams for verb in ("INFO", "CREATE")]
    return {"publish": publish, "subscribe": subscribe}


def account(site: str, users: Mapping[str, str], directors: Sequence[str]) -> str:
    """Return the block `accounts` for every server.

    Args:
        users: by address, its public nkey, or the name in its certificate.
    """
    lines = [
        f"# The hosts of the site {site}, by 'supvisors keys nats'. No secret is here.",
        "accounts {",
        f"  {json.dumps(f'sv_{site}')} {{",
        "    jetstream: enabled",
        "    users: [",
    ]
    for name, user in sorted(users.items()):
        kind = "nkey" if is_nkey(user) else "user"
        allowed = json.dumps(permissions(site, name, directors))
        lines += [
            f"      # {name}",
            f"      {{{kind}: {json.dumps(user, ensure_ascii=False)}, permissions: {allowed}}}",
        ]
    return "\n".join([*lines, "    ]", "  }", "}", ""])
