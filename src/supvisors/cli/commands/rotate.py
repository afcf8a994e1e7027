"""`supvisors keys rotate`: another key for this host, without a moment in which it is lost.

Must not touch: what a key is and where it lies (`supvisors.keys`).
Invariants: the old key is in force until all others know the new one, or are named by the user.
Tests: tests/cli/test_keys_rotate.py, tests/live/test_keys_rotate.py.
"""

from __future__ import annotations

from typing import Annotated

import typer

from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.conf.key_target import KeyTarget, site_of, tell
from supvisors.cli.errors import FAILURE, SUCCESS, CommandError
from supvisors.cli.remote.key_probe import KeyProbeResult, KeyProbeTarget, ask
from supvisors.keys.change import KeyRotation

_WORDS = {
    KeyProbeResult.KNOWS: "knows the new key",
    KeyProbeResult.REFUSES: "does not know the new key",
    KeyProbeResult.SILENT: "does not answer",
    KeyProbeResult.STRANGER: "has no key here, so it cannot be asked",
}
_HAND_ON = (
    "distribute the new key: collect the keys as 'supvisors keys import --help' shows, and import "
    "them on the other hosts with --replace; then run 'supvisors keys rotate' here again"
)


def rotate(
    make: Annotated[
        bool, typer.Option("--make", help="Only make the new key, if there is none yet.")
    ] = False,
    without: Annotated[
        list[str] | None,
        typer.Option(
            metavar="ADDRESS", help="Do not wait for this one, which loses this host. Repeatable."
        ),
    ] = None,
    conf: ConfOption = None,
) -> int:
    """Give this host another key, while its agent runs.

    \b
      supvisors keys rotate                 here: make the new key
      supvisors keys import --replace FILE  on each other host: accept both keys
      supvisors keys rotate                 here: use the new one

    'supvisors keys import --help' shows how to collect FILE.

    The old key is in force until all others know the new one; hosts that do not are named. It may
    be interrupted at any time, and done on many hosts at once.

    It ends with 0 when the new key is in force, or made with --make, else with 1.
    """
    site = site_of(conf)
    unknown = sorted(set(without or ()) - set(site.names))
    if unknown:
        raise CommandError(f"{', '.join(unknown)}: not in address_list", "correct --without")
    with site.open() as store:
        change = KeyRotation(store)
        if change.begin():
            tell("made a new key; the old one stays in force until all others know the new one")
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
    tell("the new key is in force; a running agent takes it within a second or two")
    if lacking:
        tell(f"{', '.join(lacking)}: without this host, until 'supvisors keys import' there")
    if site.settings.event_host is not None:
        tell(
            "clients on other hosts know this host by the old key until its agent starts again; "
            f"from then on they need this one: '{pair[0]}'"
        )
    return SUCCESS


def _peers(site: KeyTarget) -> list[KeyProbeTarget]:
    """Return the other addresses, with the keys that are held for them."""
    held, coming = site.store.peers(), site.store.coming()
    peers = []
    for entry in site.settings.addresses:
        if entry != site.settings.local:
            assert entry.port is not None, f"settings leave {entry} without a port"
            keys = [keys[entry.name] for keys in (held, coming) if entry.name in keys]
            peers.append(KeyProbeTarget(entry.name, entry.host, entry.port, tuple(keys)))
    return peers
