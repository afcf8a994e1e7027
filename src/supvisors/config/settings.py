"""From the words of `[supvisors]` to settings.

Invariants: any mapping of texts gives settings or `ConfigError`, nothing else.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from supvisors.config.addresslist import (
    AddressEntry,
    HostFacts,
    find_local,
    is_name,
    leaves_loopback,
)
from supvisors.config.cluster import CLUSTER_NAME, MESH, ClusterOption
from supvisors.config.locate import Where
from supvisors.config.problem import ConfigError, ConfigProblem
from supvisors.config.reading import SectionReading
from supvisors.config.table import BUS_PORT_OFFSETS, HTTP_PREFIX, OPTIONS
from supvisors.model import (
    DIRECTORS_MAX,
    ConciliationStrategy,
    ExtraArgs,
    StartingStrategy,
    Topology,
)
from supvisors.shared.state_dir import SYSTEM_DIRECTORY

#: From this number of addresses on a quorum is the majority, else 1 (semantics, section 4).
MAJORITY_ADDRESS_COUNT: Final = 3
#: What a supervisord is called that nobody has given an identifier.
UNNAMED: Final = "supervisor"
_HUB_OPTIONS: Final = ("name", "credentials", "cert", "key", "ca")


@dataclass(frozen=True, slots=True)
class Settings:
    """What `[supvisors]` says, with defaults filled in.

    Attributes:
        addresses: the entries of `address_list`, in its order, each with its port.
        local: the entry that is this host.
        internal_port: first port for other agents on this host: that of `local`.
        event_port: port of the event interface on `EVENT_HOST`, and on `event_host`.
        event_host: address for event clients elsewhere, None for none.
        rules_file: path of the rules file, None for no rules.
        synchro_timeout_s: how long the start waits for the other addresses.
        inactivity_ticks: missed beats after which an address is judged.
        quorum: how many addresses must hear each other before one of them leads.
        quorum_follows: it is not written, and becomes less while addresses are absent on purpose.
        directors: names of those that may lead and give orders to others, none for every one.
        state_dir: where keys, fences and the journal are kept; None for nowhere.
        journal_max_mb: size of the journal, 0 for none.
        logfile: of the agent, beside its standard output, which supervisord keeps; or None.
        logfile_maxbytes: 0 for a log that is never rotated.
        loglevel: critical, error, warn, info or debug.
        user: as whom a root supervisord runs the agent, None for itself.
        statistics: the agent measures its host when it is asked.
        cluster_name, cluster_credentials, cluster_cert, cluster_key, cluster_ca: of a hub.
        consoles: the members whose orders this director does.
        removed: names of the addresses that the roster has no longer; see `storage/roster_file.py`.
    """

    addresses: tuple[AddressEntry, ...]
    local: AddressEntry
    internal_port: int
    event_port: int
    event_host: str | None
    rules_file: str | None
    auto_fence: bool
    synchro_timeout_s: int
    tick_period_s: int
    inactivity_ticks: int
    quorum: int
    quorum_follows: bool
    directors: tuple[str, ...]
    starting_strategy: StartingStrategy
    conciliation_strategy: ConciliationStrategy
    state_dir: str | None
    journal_max_mb: int
    journal_max_days: int
    logfile: str | None
    logfile_maxbytes: int
    logfile_backups: int
    loglevel: str
    user: str | None
    statistics: bool
    cluster: ClusterOption = MESH
    cluster_name: str = CLUSTER_NAME
    cluster_credentials: str | None = None
    cluster_cert: str | None = None
    cluster_key: str | None = None
    cluster_ca: str | None = None
    consoles: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()

    @property
    def topology(self) -> Topology:
        return self.cluster.topology

    @property
    def servers(self) -> tuple[str, ...]:
        """Those of the hub, none without one."""
        return self.cluster.servers

    @property
    def is_member(self) -> bool:
        """Whether this host knows only itself and the directors."""
        return self.topology is not Topology.MESH and self.local.name not in self.directors

    @property
    def known(self) -> tuple[AddressEntry, ...]:
        """The addresses with which this agent talks, and its own."""
        if not self.is_member:
            return self.addresses
        return tuple(e for e in self.addresses if e == self.local or e.name in self.directors)

    @property
    def rule_names(self) -> list[str] | None:
        """The addresses that rules may name; None where this host cannot know them all."""
        if self.is_member or self.topology is Topology.HUB:
            return None
        return list(dict.fromkeys([*(entry.name for entry in self.addresses), *self.removed]))

    @property
    def is_open(self) -> bool:
        """Whether every one of several machines may give orders to all others."""
        return not self.directors and sum(map(leaves_loopback, self.addresses)) > 1

    @property
    def extra_args(self) -> ExtraArgs:
        """Which callers may add arguments to programs whose rules do not say that."""
        return ExtraArgs.LOCAL if self.is_open else ExtraArgs.ALL


def parse_settings(
    options: Mapping[str, str],
    problems: Mapping[str, str],
    *,
    where: Where,
    identifier: str,
    host: HostFacts,
) -> tuple[Settings, tuple[ConfigProblem, ...]]:
    """Return the settings, and what the operator should be warned of.

    Args:
        options: option -> value, expanded.
        problems: option -> why its value could not be made out; the value is as written.
        where: option -> file and line.
        identifier: supervisord's, which may name an entry of `address_list`.
        host: what the host is called and reached by.

    Raises:
        ConfigError: with every mistake, in the order of the table; unknown options come last.
    """
    ours = {name: value for name, value in options.items() if not name.startswith(HTTP_PREFIX)}
    reading = SectionReading(OPTIONS, ours, problems, where)
    values = reading.values()
    if not reading.is_wrong("cluster", "directors"):
        _check_cluster(reading, values)
    if not reading.is_wrong("address_list", "directors", "cluster"):
        if values["cluster"].servers:
            _complete_list(values, identifier, host)
        _check_directors(reading, values)
    if not reading.is_wrong("address_list", "directors", "quorum"):
        _set_quorum(reading, values)
    if not reading.is_wrong("address_list", "internal_port"):
        _set_local(reading, values, identifier, host)
    if not reading.is_wrong("event_port", "internal_port"):
        _check_ports(reading, values)
    if reading.mistakes:
        raise ConfigError(reading.sorted_problems(), tuple(reading.warnings))
    return Settings(**values), tuple(reading.warnings)


def default_quorum(address_count: int) -> int:
    """Return the majority of three addresses or more, else 1 (semantics, section 4)."""
    return address_count // 2 + 1 if address_count >= MAJORITY_ADDRESS_COUNT else 1


def _set_quorum(reading: SectionReading, values: dict[str, Any]) -> None:
    count = len(values["directors"] or values["addresses"] or (None,))
    values["quorum_follows"] = values["quorum"] is None
    if values["quorum"] is None:
        values["quorum"] = default_quorum(count)
    elif values["quorum"] > count:
        voters = "directors" if values["directors"] else "hosts"
        reading.refuse(
            "quorum",
            f"the quorum is larger than the number of {voters}, which is {count}",
            f"Use a number up to {count}, for example: quorum = {default_quorum(count)}",
        )


def _check_cluster(reading: SectionReading, values: Mapping[str, Any]) -> None:
    cluster = values["cluster"]
    count = len(values["directors"])
    for option in (f"cluster_{name}" for name in _HUB_OPTIONS):
        if reading.is_written(option) and not cluster.servers:
            reading.refuse(
                option,
                "this option applies only in NATS mode, but the cluster option lists no NATS "
                "servers",
                "Remove it, or set cluster to the URLs of your NATS servers",
            )
    if (values["cluster_cert"] is None) != (values["cluster_key"] is None):
        has = "cluster_key" if values["cluster_cert"] is None else "cluster_cert"
        if not reading.is_wrong("cluster_cert", "cluster_key"):
            reading.refuse(
                has,
                "a client certificate needs both a certificate file and a key file",
                "Set both cluster_cert and cluster_key",
            )
    if cluster.topology is Topology.MESH:
        if values["consoles"]:
            reading.refuse(
                "consoles",
                "this option applies only if the cluster option is 'star' or lists NATS servers, "
                "but this cluster is a mesh (the default)",
                "List these hosts in the directors option instead",
            )
    elif not count:
        hint = "List three hosts that can become master, for example: directors = h1, h2, h3"
        reading.refuse(
            "cluster",
            "the directors option is not set, but it is required when the cluster option is 'star' "
            "or lists NATS servers",
            hint,
        )
    elif count % 2 == 0 or count > DIRECTORS_MAX:
        problem = (
            f"{count} directors are listed, but a cluster with a star topology or NATS servers "
            f"requires an odd number up to {DIRECTORS_MAX}"
        )
        reading.refuse("directors", problem, "List three or five hosts")


def _complete_list(values: dict[str, Any], identifier: str, host: HostFacts) -> None:
    """On a hub a list needs no more than this host, and a host needs no list."""
    name = identifier if identifier != UNNAMED and is_name(identifier) else host.names[0]
    own = values["addresses"] or (AddressEntry(name, host.names[0]),)
    local = find_local(own, identifier, values["internal_port"], host)
    if values["addresses"] is None or not any(e.name in values["directors"] for e in local):
        names = {entry.name for entry in own}
        others = (name for name in values["directors"] if name not in names and is_name(name))
        own = (*own, *(AddressEntry(name, name.lower()) for name in others))
    values["addresses"] = own


def _check_directors(reading: SectionReading, values: Mapping[str, Any]) -> None:
    names = [entry.name for entry in values["addresses"] or ()]
    unknown = [name for name in values["directors"] if name not in names]
    if unknown:
        known = ", ".join(names) or "no hosts"
        problem = f"{', '.join(unknown)} is not in address_list, which contains {known}"
        hint = "Use the host names from address_list, or remove this option"
        reading.refuse("directors", problem, hint)


def _set_local(
    reading: SectionReading, values: dict[str, Any], identifier: str, host: HostFacts
) -> None:
    """Find the entry that is this host; without a list, the host name is the only one."""
    entries = values["addresses"]
    if entries is None:
        values["local"] = AddressEntry(host.names[0], host.names[0], values["internal_port"])
        values["addresses"] = (values["local"],)
        return
    local = find_local(entries, identifier, values["internal_port"], host)
    port = values["internal_port"]
    if len(local) != 1:
        # DHCP or a VPN can still give this host the IP address or the name of an entry.
        can_match = not local and any(entry.port in (None, port) for entry in entries)
        problem, hint = _no_local(entries, local, identifier, host)
        reading.refuse("address_list", problem, hint, is_temporary=can_match)
        return
    values["local"] = replace(local[0], port=local[0].port or port)
    values["addresses"] = tuple(replace(entry, port=entry.port or port) for entry in entries)
    values["internal_port"] = values["local"].port
    _check_neighbours(reading, values["addresses"])
    if len(entries) > 1 and not reading.is_written("state_dir"):
        reading.warn(
            "state_dir",
            "not set, and the agent cannot create a default directory next to the configuration "
            f"file or in {SYSTEM_DIRECTORY}. Without a state directory, the agent forgets which "
            "hosts are fenced when it restarts",
            "Set it to an absolute path, for example: state_dir = %(here)s/state",
        )


def _check_neighbours(reading: SectionReading, entries: tuple[AddressEntry, ...]) -> None:
    """Refuse entries that would use one another's ports on one host."""
    owners: dict[tuple[str, int], AddressEntry] = {}
    for entry in entries:
        ports = [(entry.host, (entry.port or 0) + offset) for offset in BUS_PORT_OFFSETS]
        taken = next((place for place in ports if place in owners), None)
        if taken is not None:
            reading.refuse(
                "address_list",
                f"{owners[taken]} and {entry} both use port {taken[1]} on the same host",
                "Each agent uses several ports, so choose ports that are 10 apart, for example: "
                f"{replace(entry, port=(owners[taken].port or 0) + 10)}",
            )
        owners.update(dict.fromkeys(ports, entry))


def _no_local(
    entries: tuple[AddressEntry, ...],
    local: tuple[AddressEntry, ...],
    identifier: str,
    host: HostFacts,
) -> tuple[str, str]:
    """Return problem and cure of a list in which this host is not found exactly once."""
    hint = "in [supervisord] to the name of this host's entry, for example: identifier"
    if local:
        several = ", ".join(map(str, local))
        return (
            f"several entries match this host: {several}",
            f"Set identifier {hint} = {local[0].name}",
        )
    return (
        (
            f"no entry matches this host: none is named {identifier!r} (supervisord's identifier), "
            f"and none combines internal_port with one of this host's names and addresses ({host})"
        ),
        f"Add this host to the list, or set identifier {hint} = {entries[0].name}",
    )


def _check_ports(reading: SectionReading, values: Mapping[str, Any]) -> None:
    event_port = values["event_port"]
    internal_port = values["internal_port"]
    if event_port - internal_port not in BUS_PORT_OFFSETS:
        return
    taken = ", ".join(str(internal_port + offset) for offset in BUS_PORT_OFFSETS)
    reading.refuse(
        "event_port" if reading.is_written("event_port") else "internal_port",
        f"event_port {event_port} conflicts with internal_port {internal_port}, because the "
        f"agents use the ports {taken}",
        f"Choose another event_port, for example: event_port = {internal_port + 1}",
    )
