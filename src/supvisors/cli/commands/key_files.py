"""`supvisors keys export` and `import`: the keys of a site in one file, the same for all hosts.

The file has a line `ADDRESS KEY` for each host, and `ADDRESS KEY NEW_KEY` for one that changes
its key.

Must not touch: what a key is and where it lies (`supvisors.keys`).
Invariants: no secret key is printed or read. A file with a mistake changes nothing.
Tests: tests/cli/test_key_files.py.
"""

from __future__ import annotations

import sys
from typing import Annotated

import typer

from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.conf.key_target import KeyTarget, site_of, tell
from supvisors.cli.errors import CommandError
from supvisors.keys import KeyStore, read_key
from supvisors.keys.change import KeyRotation

#: The key of an address, and the one to which it changes, if it does.
Line = tuple[str, ...]

_AGAIN = "collect the keys again: run 'supvisors keys export' on each host"


def export(
    conf: ConfOption = None,
    every: Annotated[
        bool, typer.Option("--all", help="Print also the keys of others that are held here.")
    ] = False,
) -> None:
    """Print the name and the public key of this host, as 'keys import' reads them."""
    site = site_of(conf)
    with site.open() as store:
        change = KeyRotation(store)
        own = (store.public(), *((change.pair()[0],) if change.is_begun() else ()))
        others = _held(store) if every else {}
    for name, keys in {site.settings.local.name: own, **others}.items():
        print(name, *keys)


def take(
    file: Annotated[
        str, typer.Argument(metavar="FILE", help="Lines of 'supvisors keys export'; - for stdin.")
    ],
    conf: ConfOption = None,
) -> None:
    """Let all hosts in whose keys a file has. The line of this host may be among them.

    The same file serves for every host. A key that differs from the one held here replaces it.
    Of an address that changes its key both are taken. Addresses that the file does not name keep
    theirs.
    """
    site = site_of(conf)
    keys = _checked(site, file, read_lines(file, _AGAIN))
    with site.open(makes=True) as store:
        held = _held(store)
        news = [name for name, line in keys.items() if _take(store, name, line, held.get(name))]
    tell(f"{len(news)} of {len(keys)} keys are new here: {', '.join(news) or 'none'}")
    known = {site.settings.local.name, *held, *keys}
    lacking = [name for name in site.names if name not in known]
    if lacking:
        tell(f"still without a key: {', '.join(lacking)}; run 'supvisors keys export' there")


def _held(store: KeyStore) -> dict[str, Line]:
    """Return the lines of all others."""
    coming = store.coming()
    return {
        name: (key, *((coming[name],) if name in coming else ()))
        for name, key in store.peers().items()
    }


def _take(store: KeyStore, name: str, line: Line, held: Line | None) -> bool:
    """Take the keys of an address; return whether any of them is new here.

    A file that was written before the address changed over to its new key changes nothing.
    """
    key, *new = line
    if held is not None and new and new[0] == held[0]:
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


def read_lines(file: str, cure: str) -> list[str]:
    """Return the lines of a file, or with `-` those of standard input."""
    try:
        if file == "-":
            return sys.stdin.read().splitlines()
        with open(file, encoding="utf-8") as stream:
            return stream.read().splitlines()
    except (OSError, UnicodeDecodeError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is no text"
        raise CommandError(f"{file} cannot be read: {reason}", cure) from error


def _checked(site: KeyTarget, file: str, lines: list[str]) -> dict[str, Line]:
    """Return address -> keys of all other hosts.

    Raises:
        CommandError: with the line that is wrong, before anything is written.
    """
    keys: dict[str, Line] = {}
    for number, line in enumerate(lines, 1):
        words = line.split()
        if not words or words[0].startswith("#"):
            continue
        where = f"{file}, line {number}"
        if len(words) not in (2, 3):
            raise CommandError(f"{where}: {len(words)} words, not an address and its key", _AGAIN)
        name, *line_keys = words
        try:
            its_keys = tuple(map(read_key, line_keys))
        except ValueError as error:
            raise CommandError(f"{where}: {error}", _AGAIN) from None
        if keys.setdefault(name, its_keys) != its_keys:
            raise CommandError(f"{where}: {name} has another key further up", _AGAIN)
        twins = [o for o, its in keys.items() if o != name and set(its) & set(its_keys)]
        if twins:
            raise CommandError(f"{where}: this is the key of {twins[0]} too", _AGAIN)
    if not keys:
        raise CommandError(f"{file} has no key", _AGAIN)
    local = site.settings.local.name
    own = keys.pop(local, None)
    with site.open() as store:
        is_other = own is not None and store.has_own() and store.public() not in own
    if is_other:
        raise CommandError(f"{file} has another key of {local} than this host", _AGAIN)
    return keys
