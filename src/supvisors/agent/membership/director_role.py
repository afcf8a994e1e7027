"""Checks that a host can be promoted to director.

It also provides the other hosts' public keys, which a new director needs.
"""

from __future__ import annotations

import os
from dataclasses import replace

from supvisors.agent.network.engines import nats_options
from supvisors.agent.startup import StartupError
from supvisors.config import Settings
from supvisors.core.protocol.inputs import PeerSnapshot
from supvisors.daemon.file_limit import raise_limit, too_many_addresses
from supvisors.daemon.log import Log
from supvisors.daemon.tasks import read_in_thread
from supvisors.keys import Keys


async def check_director(settings: Settings, keys: Keys | None, host_count: int, log: Log) -> str:
    """Check that this host can become a director; return its public key or ''.

    Raises:
        StartupError: it lacks a writable `state_dir`, enough file descriptors or NATS permissions.
    """
    try:
        is_writable = await read_in_thread(lambda: os.access(settings.state_dir or "", os.W_OK))
    except OSError as error:
        raise StartupError(f"it cannot access its state_dir: {error}") from error
    if not is_writable:
        raise StartupError(
            "it has no writable state_dir, in which a director saves its role and the assignment "
            "table. Hint: set state_dir on that host, and restart its agent"
        )
    key = keys.public if keys else ""
    for fault in too_many_addresses(
        host_count,
        raise_limit(),
        lambda _option: ("", 0),
        has_keys=bool(key),
        uses_nats=bool(settings.servers),
    ):
        raise StartupError(f"{fault.problem}. Hint: {fault.hint}")
    if settings.servers:
        from supvisors.bus.nats.director_check import why_not_permitted  # only NATS mode needs it

        if why := await why_not_permitted(nats_options(settings), settings.local.name, log):
            raise StartupError(why)
    return key


def with_public_keys(local: str, keys: Keys | None, snapshot: PeerSnapshot) -> PeerSnapshot:
    """Return a copy of the snapshot with the known public key of each host in its host list.

    In the star topology, a member that is promoted to director does not have these keys yet.
    """
    known = {**keys.peers, local: keys.public} if keys else {}
    roster = (replace(entry, key=known.get(entry.name, entry.key)) for entry in snapshot.roster)
    return replace(snapshot, roster=tuple(roster))
