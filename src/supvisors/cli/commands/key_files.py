"""`supvisors keys export` and `import`: distribute all public keys of a cluster in one file.

The file has a line `HOST KEY` for each host, or `HOST KEY NEW_KEY` for a host that is rotating its
key. `collected_keys.py` checks that each line comes from the host that it names. Secret keys are
never printed or imported. If the file has an error, nothing is changed.
"""

from __future__ import annotations

import click

from supvisors.cli.commands.collected_keys import (
    UNBOUND_WARNING,
    KeyFile,
    collect_hint,
    file_label,
    read_key_file,
)
from supvisors.cli.errors import print_notice
from supvisors.cli.parsing import PATH
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.key_target import KeyTarget, key_target_of
from supvisors.client.errors import CommandError
from supvisors.keys import KeyStore, read_key
from supvisors.keys.rotation import KeyRotation

#: The active public key of a host, followed by its pending key during a rotation.
HostKeys = tuple[str, ...]

_COLLECT_HINT = collect_hint("supvisors keys export")


@conf_option
@click.option(
    "--all", "include_others", is_flag=True, help="Also print the stored keys of the other hosts."
)
def export(conf: str | None = None, include_others: bool = False) -> None:
    """Print this host's name and public key in the format of 'keys import'."""
    target = key_target_of(conf)
    with target.open() as store:
        rotation = KeyRotation(store)
        own: HostKeys = (store.public(),)
        if rotation.is_begun():
            own += (rotation.pair()[0],)
        others = _stored_keys(store) if include_others else {}
    for name, keys in {target.settings.local.name: own, **others}.items():
        print(name, *keys)


@click.argument(
    "file",
    type=PATH,
    metavar="FILE",
    help="Collected output of 'supvisors keys export', or - for standard input.",
)
@conf_option
@click.option("--replace", is_flag=True, help="Accept a new key for a host that already has one.")
def import_keys(file: str, conf: str | None = None, replace: bool = False) -> None:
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
    target = key_target_of(conf)
    collected = read_key_file(file, target.names, _COLLECT_HINT)
    keys = _validate_keys(target, file_label(file), collected)
    with target.open(create=True) as store:
        stored = _stored_keys(store)
        _check_changes(file_label(file), keys, stored, is_bound=collected.is_bound, replace=replace)
        allowed = {n: line for n, line in keys.items() if collected.is_bound or n not in stored}
        for name, line in allowed.items():  # validate all keys before the first write
            for key in set(line) - set(stored.get(name, ())):
                store.check(name, key)
        imported = [
            name
            for name, line in allowed.items()
            if _store_keys(store, name, line, stored.get(name))
        ]
    print_notice(
        f"imported {len(imported)} new keys out of {len(keys)}: {', '.join(imported) or 'none'}"
    )
    if imported and not collected.is_bound:
        print_notice(f"warning: {UNBOUND_WARNING}. Hint: {_COLLECT_HINT}")
    known = {target.settings.local.name, *stored, *keys}
    missing = [name for name in target.names if name not in known]
    if missing:
        print_notice(
            f"no key yet for {', '.join(missing)}. Hint: run 'supvisors keys export' on those "
            "hosts and import the output"
        )


def _stored_keys(store: KeyStore) -> dict[str, HostKeys]:
    """Return the stored keys of the other hosts, by host name."""
    pending = store.pending_keys()
    return {
        name: (key, pending[name]) if name in pending else (key,)
        for name, key in store.peers().items()
    }


def _is_outdated(line: HostKeys, stored: HostKeys) -> bool:
    """Return whether an imported line lists as its new key the key that is already active.

    Such a line was exported during a key rotation that has finished since.
    """
    return line[1:] == stored[:1]


def _check_changes(
    file: str,
    keys: dict[str, HostKeys],
    stored: dict[str, HostKeys],
    *,
    is_bound: bool,
    replace: bool,
) -> None:
    """Raise `CommandError` if a known host would get another key without the operator's consent.

    A pending key counts as a change, because it authenticates the host as soon as it is stored.
    """
    changed = [
        name
        for name, line in keys.items()
        if name in stored
        and not set(line) <= set(stored[name])
        and not _is_outdated(line, stored[name])
    ]
    if not changed or (is_bound and replace):
        return
    problem = f"nothing was imported, because {file} changes the known key of {', '.join(changed)}"
    if is_bound:
        raise CommandError(problem, "if you rotated or recreated these keys, add --replace")
    raise CommandError(
        f"{problem} and does not record which host printed each line",
        f"{_COLLECT_HINT}; then import them with --replace",
    )


def _store_keys(store: KeyStore, name: str, line: HostKeys, stored: HostKeys | None) -> bool:
    """Store the keys of one host, and return whether that changed anything."""
    key, *new = line
    if stored is not None and _is_outdated(line, stored):
        return False
    if stored is None or key not in stored:
        store.add(name, key)
        stored = None
    elif key != stored[0]:
        store.activate_pending(name, key)
    if new and (stored is None or new[0] not in stored):
        store.add_pending(name, new[0])
        return True
    return stored is None or key != stored[0]


def _validate_keys(target: KeyTarget, file: str, collected: KeyFile) -> dict[str, HostKeys]:
    """Validate the collected lines, and return the keys of the other hosts by host name.

    Raises:
        CommandError: a line is invalid, or conflicts with another line or this host's key.
    """
    keys: dict[str, HostKeys] = {}
    for line in collected.lines:
        where = line.where
        name = line.name
        line_keys = line.value.split()
        if len(line_keys) not in (1, 2):
            problem = f"expected a host name and its key, but found {len(line_keys) + 1} fields"
            raise CommandError(f"{where}: {problem}", _COLLECT_HINT)
        try:
            host_keys = tuple(map(read_key, line_keys))
        except ValueError as error:
            raise CommandError(f"{where}: {error}", _COLLECT_HINT) from None
        if keys.setdefault(name, host_keys) != host_keys:
            raise CommandError(
                f"{where}: an earlier line gives a different key for {name}", _COLLECT_HINT
            )
        duplicates = [
            other
            for other, other_keys in keys.items()
            if other != name and set(other_keys) & set(host_keys)
        ]
        if duplicates:
            raise CommandError(
                f"{where}: the same key is also listed for {duplicates[0]}", _COLLECT_HINT
            )
    local = target.settings.local.name
    own = keys.pop(local, None)
    with target.open() as store:
        is_mismatch = own is not None and store.has_own() and store.public() not in own
    if is_mismatch:
        raise CommandError(
            f"the key that {file} lists for this host ({local}) is not this host's key",
            _COLLECT_HINT,
        )
    return keys
