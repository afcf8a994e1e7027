"""`supvisors keys rotate`: replaces this host's key without disconnecting the host.

The old key stays active until every other host accepts the new key or is named in `--without`.
"""

from __future__ import annotations

from collections.abc import Sequence

import click

from supvisors.cli.errors import FAILURE, SUCCESS, print_notice
from supvisors.cli.remote.key_probe import KeyProbeResult, KeyProbeTarget, probe_key
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.key_target import KeyTarget, key_target_of
from supvisors.cli.show.progress import waiting_for
from supvisors.client.errors import CommandError
from supvisors.keys.rotation import KeyRotation

_RESULT_TEXTS = {
    KeyProbeResult.ACCEPTED: "accepts the new key",
    KeyProbeResult.REJECTED: "does not accept the new key yet",
    KeyProbeResult.NO_RESPONSE: "does not respond",
    KeyProbeResult.NO_PEER_KEY: "cannot be checked, because its key is not stored on this host",
}
_DISTRIBUTE_HINT = (
    "distribute the new key: collect the keys as 'supvisors keys import --help' shows, and import "
    "them on the other hosts with --replace; then run 'supvisors keys rotate' here again"
)


@click.option(
    "--make", is_flag=True, help="Only create the new key, unless one is already pending."
)
@click.option(
    "--without",
    multiple=True,
    metavar="HOST",
    help="Switch to the new key even if the named host does not accept it yet. That host is "
    "then disconnected from the local host. Can be repeated.",
)
@conf_option
def rotate(make: bool = False, without: Sequence[str] = (), conf: str | None = None) -> int:
    """Replace the key of this host without stopping its agent.

    \b
      supvisors keys rotate                 on this host: create the new key
      supvisors keys import --replace FILE  on each other host: accept both keys
      supvisors keys rotate                 on this host: switch to the new key

    'supvisors keys import --help' shows how to collect FILE.

    The old key stays active until all other hosts accept the new one, and the command lists the
    hosts that do not. You can interrupt a rotation at any time, and rotate many hosts at once.

    The exit status is 0 if the new key is active (or, with --make, has been created), and 1
    otherwise.
    """
    target = key_target_of(conf)
    unknown = sorted(set(without) - set(target.names))
    if unknown:
        raise CommandError(
            f"{', '.join(unknown)} is not in address_list",
            "correct the host name given to --without",
        )
    with target.open() as store:
        rotation = KeyRotation(store)
        if rotation.begin():
            print_notice(
                "created a new key; the old key stays active until all other hosts accept the "
                "new one"
            )
            if not make and _peers(target):
                print_notice(_DISTRIBUTE_HINT)
                return FAILURE
        if make:
            return SUCCESS
        pair = rotation.pair()
        peers = _peers(target)
    with waiting_for("the other hosts to test the new key"):
        results = probe_key(peers, pair)
    for name, result in results.items():
        print(f"{name:{max(map(len, results))}}  {_RESULT_TEXTS[result]}")
    not_ready = [name for name, result in results.items() if result is not KeyProbeResult.ACCEPTED]
    if set(not_ready) - set(without):
        print_notice(_DISTRIBUTE_HINT)
        return FAILURE
    with target.open() as store:
        KeyRotation(store).finish()
    print_notice("the new key is now active; a running agent switches to it within a second or two")
    if not_ready:
        print_notice(
            f"{', '.join(not_ready)} cannot connect to this host until you import the new key "
            "there with 'supvisors keys import'"
        )
    if target.settings.event_host is not None:
        print_notice(
            "remote programs that subscribe to this host's events can use this host's old key "
            f"until the agent restarts; after that they need the new key: '{pair[0]}'"
        )
    return SUCCESS


def _peers(target: KeyTarget) -> list[KeyProbeTarget]:
    """Return the other hosts, each with its stored active and pending keys."""
    stored = target.store.peers()
    pending = target.store.pending_keys()
    peers = []
    for entry in target.settings.addresses:
        if entry != target.settings.local:
            assert entry.port is not None, f"settings leave {entry} without a port"
            keys = [table[entry.name] for table in (stored, pending) if entry.name in table]
            peers.append(KeyProbeTarget(entry.name, entry.host, entry.port, tuple(keys)))
    return peers
