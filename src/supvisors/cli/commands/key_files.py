"""`supvisors keys export` and `import`: the keys of a site in one file, the same for all hosts.

The file has a line `ADDRESS KEY` for each host, and `ADDRESS KEY NEW_KEY` for one that changes
its key. `collected_keys.py` checks that each line comes from the host that it names.

Invariants: no secret key is printed or read. A file with a mistake changes nothing.
"""

from __future__ import annotations

from typing import Annotated

import typer

from supvisors.cli.commands.collected_keys import (
    UNBOUND_WARNING,
    KeyFile,
    collect_hint,
    file_label,
    read_key_file,
)
from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.conf.key_target import KeyTarget, key_target_of, tell
from supvisors.cli.errors import CommandError
from supvisors.keys import KeyStore, read_key
from supvisors.keys.change import KeyRotation

#: The key of an address, and the one to which it changes, if it does.
Line = tuple[str, ...]

_AGAIN = collect_hint("supvisors keys export")


def export(
    conf: ConfOption = None,
    every: Annotated[
        bool, typer.Option("--all", help="Also print the stored keys of the other hosts.")
    ] = False,
) -> None:
    """Print this host's name and public key in the format of 'keys import'."""
    site = key_target_of(conf)
    with site.open() as store:
        change = KeyRotation(store)
        own = (store.public(), *((change.pair()[0],) if change.is_begun() else ()))
        others = _held(store) if every else {}
    for name, keys in {site.settings.local.name: own, **others}.items():
        print(name, *keys)


def take(
    file: Annotated[
        str,
        typer.Argument(
            metavar="FILE",
            help="Collected output of 'supvisors keys export', or - for standard input.",
        ),
    ],
    conf: ConfOption = None,
    replace: Annotated[
        bool, typer.Option("--replace", help="Accept a new key for a host that already has one.")
    ] = False,
) -> None:
    """Import the public keys of other hosts. Every host can import the same file.

    Collect the file so that each line records which host printed it. A host can then only supply
    its own key:

    \b
      for host in $HOSTS; do
        ssh $host supvisors keys export | awk -v host=$host '{print "from=" host, $0}'
      done > cluster.keys

    A file without these prefixes can add missing keys, but cannot change known ones. Hosts that the
    file does not name keep their keys. If the file has an error, nothing is imported.
    """
    site = key_target_of(conf)
    collected = read_key_file(file, site.names, _AGAIN)
    keys = _checked(site, file_label(file), collected)
    with site.open(makes=True) as store:
        held = _held(store)
        _check_changes(file_label(file), keys, held, is_bound=collected.is_bound, replace=replace)
        allowed = {n: line for n, line in keys.items() if collected.is_bound or n not in held}
        for name, line in allowed.items():  # before the first write
            for key in set(line) - set(held.get(name, ())):
                store.check(name, key)
        news = [name for name, line in allowed.items() if _take(store, name, line, held.get(name))]
    tell(f"imported {len(news)} new keys out of {len(keys)}: {', '.join(news) or 'none'}")
    if news and not collected.is_bound:
        tell(f"warning: {UNBOUND_WARNING}. Hint: {_AGAIN}")
    known = {site.settings.local.name, *held, *keys}
    lacking = [name for name in site.names if name not in known]
    if lacking:
        tell(
            f"no key yet for {', '.join(lacking)}. Hint: run 'supvisors keys export' on those "
            "hosts and import the output"
        )


def _held(store: KeyStore) -> dict[str, Line]:
    """Return the lines of all others."""
    coming = store.coming()
    return {
        name: (key, *((coming[name],) if name in coming else ()))
        for name, key in store.peers().items()
    }


def _is_outdated(line: Line, held: Line) -> bool:
    """Return whether the line was exported before a key rotation that has finished since."""
    return line[1:] == held[:1]


def _check_changes(
    file: str, keys: dict[str, Line], held: dict[str, Line], *, is_bound: bool, replace: bool
) -> None:
    """Raise `CommandError` if a known host would get another key without the operator's consent.

    A pending key counts as a change, because it authenticates the host as soon as it is stored.
    """
    changed = [
        name
        for name, line in keys.items()
        if name in held and not set(line) <= set(held[name]) and not _is_outdated(line, held[name])
    ]
    if not changed or (is_bound and replace):
        return
    problem = f"nothing was imported, because {file} changes the known key of {', '.join(changed)}"
    if is_bound:
        raise CommandError(problem, "if you rotated or recreated these keys, add --replace")
    raise CommandError(
        f"{problem} and does not record which host printed each line",
        f"{_AGAIN}; then import them with --replace",
    )


def _take(store: KeyStore, name: str, line: Line, held: Line | None) -> bool:
    """Take the keys of an address; return whether any of them is new here."""
    key, *new = line
    if held is not None and _is_outdated(line, held):
        return False
    if held is None or key not in held:
        store.add(name, key)
        held = None
    elif key != held[0]:
        store.settle(name, key)
    if new and (held is None or new[0] not in held):
        store.expect(name, new[0])
        return True
    return held is None or key != held[0]


def _checked(site: KeyTarget, file: str, collected: KeyFile) -> dict[str, Line]:
    """Return address -> keys of all other hosts.

    Raises:
        CommandError: with the line that is wrong, before anything is written.
    """
    keys: dict[str, Line] = {}
    for line in collected.lines:
        where = line.where
        name = line.name
        line_keys = line.value.split()
        if len(line_keys) not in (1, 2):
            problem = f"expected a host name and its key, but found {len(line_keys) + 1} fields"
            raise CommandError(f"{where}: {problem}", _AGAIN)
        try:
            its_keys = tuple(map(read_key, line_keys))
        except ValueError as error:
            raise CommandError(f"{where}: {error}", _AGAIN) from None
        if keys.setdefault(name, its_keys) != its_keys:
            raise CommandError(f"{where}: an earlier line gives a different key for {name}", _AGAIN)
        twins = [o for o, its in keys.items() if o != name and set(its) & set(its_keys)]
        if twins:
            raise CommandError(f"{where}: the same key is also listed for {twins[0]}", _AGAIN)
    local = site.settings.local.name
    own = keys.pop(local, None)
    with site.open() as store:
        is_other = own is not None and store.has_own() and store.public() not in own
    if is_other:
        raise CommandError(
            f"the key that {file} lists for this host ({local}) is not this host's key", _AGAIN
        )
    return keys
