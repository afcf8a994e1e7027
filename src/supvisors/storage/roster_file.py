"""Reads the saved lists of hosts and of possible masters, and applies them to the settings.

The list of hosts is called the roster, and the possible masters are called directors.

Once the roster has been changed, it defines which hosts belong to the cluster. `address_list` then
only identifies this host.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from supvisors.config import AddressEntry, ConfigProblem, Settings, Where
from supvisors.config.cluster import MESH
from supvisors.core.protocol.messages import FIRST_STAMP, RosterEntry
from supvisors.core.protocol.records import DirectorRecord, HostRecord, VoterRecord
from supvisors.storage.record_file import DIRECTORS, ROSTER, StateFile
from supvisors.storage.table_file import peek_records


def saved_roster(settings: Settings) -> tuple[RosterEntry, ...]:
    """Return the saved list of the cluster's hosts, or an empty one if it cannot be read.

    The file is never modified, even if it is damaged.
    """
    if settings.state_dir is None or settings.is_member:
        return ()
    return StateFile(settings.state_dir, ROSTER).peek()


def saved_directors(settings: Settings) -> DirectorRecord | None:
    """Return the saved list of the directors, or None if it is unreadable.

    The file is never modified, even if it is damaged.
    """
    if settings.state_dir is None or settings.cluster == MESH:
        return None
    return next(iter(StateFile(settings.state_dir, DIRECTORS).peek()), None)


def directors_in_table(settings: Settings) -> DirectorRecord | None:
    """Return the directors in the saved table, if a host outside the option `directors` votes.

    Such a host was promoted, so the file with the directors has been lost.
    """
    records = peek_records(settings.state_dir) if settings.cluster != MESH else ()
    voters = {name for r in records if isinstance(r, VoterRecord) for name, _ in r.voters}
    found = (r for r in records if isinstance(r, DirectorRecord) and r.directors)
    return None if voters <= set(settings.directors) else next(found, None)


def with_hosts_in_table(settings: Settings) -> Settings:
    """Return the settings plus the hosts that only the saved table has, at their last addresses."""
    records = peek_records(settings.state_dir)
    if not settings.voters and not any(isinstance(r, VoterRecord) for r in records):
        return settings  # no second host has ever existed, so other names are this host's old ones
    listed = {entry.name for entry in settings.addresses}
    hosts = (r for r in records if isinstance(r, HostRecord))
    added = tuple(
        AddressEntry(host.address, host.machine.ip or host.address, host.machine.port)
        for host in hosts
        if host.machine is not None and not host.is_released and host.address not in listed
    )
    return replace(settings, addresses=settings.addresses + added) if added else settings


def with_directors(settings: Settings, record: DirectorRecord | None) -> Settings:
    """Return the settings with the `directors` option replaced by the directors in `record`."""
    if record is None or not record.directors:
        return settings
    listed = {entry.name for entry in settings.addresses}
    added = (AddressEntry(d.name, d.host, d.port) for d in record.directors if d.name not in listed)
    return replace(settings, directors=record.names, addresses=(*settings.addresses, *added))


def initial_roster(settings: Settings, saved: Sequence[RosterEntry]) -> tuple[RosterEntry, ...]:
    """Return the cluster's hosts at agent startup, in list order. This host is always included."""
    local = settings.local
    if settings.is_member or not any(entry.stamp for entry in saved):
        configured = tuple(
            RosterEntry(entry.name, slot, entry.host, entry.port or 0)
            for slot, entry in enumerate(settings.known)
        )
        keeps_hosts = settings.servers and not settings.is_member
        return _with_earlier_hosts(configured, saved, local.name) if keeps_hosts else configured
    entries = {entry.name: entry for entry in sorted(saved, key=lambda e: (e.slot, e.name))}
    named = (*settings.directors, *settings.core)
    for entry in settings.addresses:  # a director that an option names is always known
        if entry.name not in entries and (entry == local or entry.name in named):
            slot = 1 + max(each.slot for each in entries.values())
            entries[entry.name] = RosterEntry(entry.name, slot, entry.host, entry.port or 0)
    return tuple(entries.values())


def _with_earlier_hosts(
    configured: tuple[RosterEntry, ...], saved: Sequence[RosterEntry], local: str
) -> tuple[RosterEntry, ...]:
    """Return the configured hosts merged with the saved hosts, for a director in NATS mode.

    In that mode `address_list` need not list any host, so the hosts of an earlier `address_list`
    still belong to the cluster. Their entries get a timestamp, so that directors without the saved
    file fetch them.
    """
    places = {(entry.name, entry.host, entry.port) for entry in configured}
    if all((entry.name, entry.host, entry.port) in places for entry in saved):
        return configured
    names = {entry.name for entry in saved}
    entries = (*saved, *(entry for entry in configured if entry.name not in names))
    return tuple(
        replace(entry, slot=slot, stamp=FIRST_STAMP, by=local) for slot, entry in enumerate(entries)
    )


def with_roster(settings: Settings, roster: Sequence[RosterEntry]) -> Settings:
    """Return the settings with `address_list` replaced by the saved list of hosts.

    The settings are unchanged if no host has ever been added or removed.
    """
    if not any(entry.stamp for entry in roster):
        return settings
    local = settings.local
    addresses = tuple(
        local if entry.name == local.name else AddressEntry(entry.name, entry.host, entry.port)
        for entry in roster
        if not entry.removed or entry.name == local.name
    )
    # Rules may still refer to hosts in `address_list`, since this host may have been down while
    # hosts were added.
    listed = {entry.name for entry in roster if not entry.removed}
    names = (*(e.name for e in roster), *(e.name for e in settings.addresses), *settings.removed)
    removed = tuple(name for name in dict.fromkeys(names) if name not in listed)
    return replace(settings, addresses=addresses, removed=removed)


def ignored_address_warnings(
    settings: Settings, roster: Sequence[RosterEntry], where: Where
) -> Iterator[ConfigProblem]:
    """Yield a warning for each entry of `address_list` that the saved list of hosts overrides."""
    known = {entry.name: entry for entry in roster if entry.stamp}
    if not known or settings.servers:  # NATS admits any host that has a credential
        return
    for entry in settings.addresses:
        theirs = known.get(entry.name)
        if theirs is None or (theirs.host, theirs.port) != (entry.host, entry.port):
            problem = (
                f"{entry} is ignored: hosts have been added or removed with 'supvisors cluster', "
                "and the cluster's current host list does not have this entry"
            )
            hint = f"Run 'supvisors cluster add {entry.name} {entry.host}:{entry.port} KEY'"
            yield ConfigProblem(*where("address_list"), "address_list", "", problem, hint)
