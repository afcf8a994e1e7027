"""`supvisors keys rotate`: another key for this host, without a moment in which it is lost.

Invariants: the old key is in force until all others know the new one, or are named by the user.
"""

from __future__ import annotations

from typing import Annotated

import typer

from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.conf.key_target import KeyTarget, key_target_of, tell
from supvisors.cli.errors import FAILURE, SUCCESS, CommandError
from supvisors.cli.remote.key_probe import KeyProbeResult, KeyProbeTarget, ask
from supvisors.keys.change import KeyRotation

_WORDS = {
    KeyProbeResult.KNOWS: "accepts the new key",
    KeyProbeResult.REFUSES: "does not accept the new key yet",
    KeyProbeResult.SILENT: "does not respond",
    KeyProbeResult.STRANGER: "cannot be checked, because its key is not stored on this host",
}
_HAND_ON = (
    "distribute the new key: collect the keys as 'supvisors keys import --help' shows, and import "
    "them on the other hosts with --replace; then run 'supvisors keys rotate' here again"
)


def rotate(
    make: Annotated[
        bool, typer.Option("--make", help="Only create the new key, unless one is already pending.")
    ] = False,
    without: Annotated[
        list[str] | None,
        typer.Option(
            metavar="HOST",
            help=(
                "Switch to the new key even if the named host does not accept it yet. That host is "
                "then disconnected from the local host. Can be repeated."
            ),
        ),
    ] = None,
    conf: ConfOption = None,
) -> int:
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
    site = key_target_of(conf)
    unknown = sorted(set(without or ()) - set(site.names))
    if unknown:
        raise CommandError(
            f"{', '.join(unknown)} is not in address_list",
            "correct the host name given to --without",
        )
    with site.open() as store:
        change = KeyRotation(store)
        if change.begin():
            tell(
                "created a new key; the old key stays active until all other hosts accept the "
                "new one"
            )
            if not make and _peers(site):
                tell(_HAND_ON)
                return FAILURE
        if make:
            return SUCCESS
        pair = change.pair()
        peers = _peers(site)
    answers = ask(peers, pair)
    for name, answer in answers.items():
        print(f"{name:{max(map(len, answers))}}  {_WORDS[answer]}")
    lacking = [name for name, answer in answers.items() if answer is not KeyProbeResult.KNOWS]
    if set(lacking) - set(without or ()):
        tell(_HAND_ON)
        return FAILURE
    with site.open() as store:
        KeyRotation(store).finish()
    tell("the new key is now active; a running agent switches to it within a second or two")
    if lacking:
        tell(
            f"{', '.join(lacking)} cannot connect to this host until you import the new key there "
            "with 'supvisors keys import'"
        )
    if site.settings.event_host is not None:
        tell(
            "remote programs that subscribe to this host's events can use this host's old key "
            f"until the agent restarts; after that they need the new key: '{pair[0]}'"
        )
    return SUCCESS


def _peers(site: KeyTarget) -> list[KeyProbeTarget]:
    """Return the other addresses, with the keys that are held for them."""
    held = site.store.peers()
    coming = site.store.coming()
    peers = []
    for entry in site.settings.addresses:
        if entry != site.settings.local:
            assert entry.port is not None, f"settings leave {entry} without a port"
            keys = [keys[entry.name] for keys in (held, coming) if entry.name in keys]
            peers.append(KeyProbeTarget(entry.name, entry.host, entry.port, tuple(keys)))
    return peers
