"""Converts the options of `[supvisors]` to `Settings`, and checks them against each other.

Invalid input never raises anything other than `ConfigError`.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from supvisors.config.addresslist import (
    UNNAMED,
    AddressEntry,
    HostFacts,
    find_local,
    is_name,
    leaves_loopback,
)
from supvisors.config.classic import NO_CONTEXT, ClassicContext, Translation, as_written
from supvisors.config.cluster import CLUSTER_NAME, MESH, ClusterOption
from supvisors.config.locate import Where
from supvisors.config.problem import ConfigError, ConfigProblem
from supvisors.config.reading import SectionReader
from supvisors.config.table import BUS_PORT_OFFSETS, HTTP_PREFIX, OPTIONS
from supvisors.domain.model import DIRECTORS_MAX, Topology
from supvisors.domain.rules import ConciliationStrategy, ExtraArgs, StartingStrategy
from supvisors.supervision.state_dir import SYSTEM_DIRECTORY

_NATS_OPTIONS: Final = ("name", "credentials", "cert", "key", "ca")


@dataclass(frozen=True, slots=True)
class Settings:
    """The options of `[supvisors]`, with defaults filled in. See docs/options.md.

    Attributes:
        addresses: the entries of `address_list` in order, each with its port.
        local: the entry of this host.
        internal_port: the first port on which this host accepts other agents; equals `local.port`.
        event_port: the port of the event interface, on `EVENT_HOST` and on `event_host`.
        event_host: the IP address for event clients on other hosts, if any.
        rules_file: the path of the rules file, if any.
        rules_files: the globs for several rules files; empty if `rules_file` is set.
        synchro_timeout_s: how long to wait for the other hosts at startup.
        inactivity_ticks: the number of missed heartbeats after which a host times out.
        quorum: how many hosts must reach each other before one of them can become master.
        quorum_follows: `quorum` is not set, so it shrinks while hosts are deliberately absent.
        directors: the hosts that may become master and control others; empty for all hosts.
        state_dir: the directory for keys, fences and the journal; None to save nothing.
        journal_max_mb: the size limit of the journal; 0 disables the journal.
        logfile: a file to which the agent logs in addition to its standard output, if any.
        logfile_maxbytes: the size at which the log file is rotated; 0 disables rotation.
        loglevel: critical, error, warn, info or debug.
        user: the user as which a root supervisord runs the agent; None for supervisord's user.
        statistics: whether the agent reports resource usage on request.
        cluster_name, cluster_credentials, cluster_cert, cluster_key, cluster_ca: for NATS mode.
        consoles: the members whose commands this director accepts.
        labels: the tags of this host, without `@`.
        core: the directors of a mesh that vote and may become master; empty for all directors.
        require_keys: a missing key is an error, even on a single host.
        host_aliases: pairs of a `host` or `host:port` in `supvisors_list`, and its entries' names.
        removed: the hosts that were removed from the roster; see `storage/roster_file.py`.
    """

    addresses: tuple[AddressEntry, ...]
    local: AddressEntry
    internal_port: int
    event_port: int
    event_host: str | None
    rules_file: str | None
    auto_fence: bool
    synchro_timeout_s: int
    tick_period_s: float
    inactivity_ticks: int
    quorum: int
    quorum_follows: bool
    directors: tuple[str, ...]
    starting_strategy: StartingStrategy
    conciliation_strategy: ConciliationStrategy | None
    state_dir: str | None
    journal_max_mb: int
    journal_max_days: int
    logfile: str | None
    logfile_maxbytes: int
    logfile_backups: int
    loglevel: str
    user: str | None
    statistics: bool
    rules_files: tuple[str, ...] = ()
    cluster: ClusterOption = MESH
    cluster_name: str = CLUSTER_NAME
    cluster_credentials: str | None = None
    cluster_cert: str | None = None
    cluster_key: str | None = None
    cluster_ca: str | None = None
    consoles: tuple[str, ...] = ()
    labels: tuple[str, ...] = ()
    core: tuple[str, ...] = ()
    require_keys: bool = False
    host_aliases: tuple[tuple[str, tuple[str, ...]], ...] = ()
    removed: tuple[str, ...] = ()

    @property
    def topology(self) -> Topology:
        return self.cluster.topology

    @property
    def servers(self) -> tuple[str, ...]:
        """The URLs of the NATS servers; empty except in NATS mode."""
        return self.cluster.servers

    @property
    def voters(self) -> tuple[str, ...]:
        """The hosts that vote and may become master; empty for all hosts."""
        return self.core or self.directors

    @property
    def is_member(self) -> bool:
        """Whether this host is a member, which communicates only with the directors."""
        return self.topology is not Topology.MESH and self.local.name not in self.directors

    @property
    def known(self) -> tuple[AddressEntry, ...]:
        """The entries of this host and of the hosts with which it communicates."""
        if not self.is_member:
            return self.addresses
        return tuple(e for e in self.addresses if e == self.local or e.name in self.directors)

    @property
    def has_rules_files(self) -> bool:
        """Whether `rules_file` or `rules_files` is set."""
        return self.rules_file is not None or bool(self.rules_files)

    @property
    def rule_names(self) -> list[str] | None:
        """The host names that rules may use, or None if this host cannot know them all."""
        if self.is_member or self.topology is Topology.NATS:
            return None
        return list(dict.fromkeys([*(entry.name for entry in self.addresses), *self.removed]))

    @property
    def lists_all_hosts(self) -> bool:
        """Whether the configuration is meant to list every host, even if it does not have to.

        `supvisors_list` always does. A member of a star has no other reason to list other members.
        """
        is_star = self.topology is Topology.STAR
        return bool(self.host_aliases) or (is_star and self.addresses != self.known)

    @property
    def is_open(self) -> bool:
        """Whether there are several networked hosts and each may send commands to all others."""
        return not self.directors and sum(map(leaves_loopback, self.addresses)) > 1

    @property
    def extra_args(self) -> ExtraArgs:
        """Which callers may add arguments to a program whose rule does not specify that."""
        return ExtraArgs.LOCAL if self.is_open else ExtraArgs.ALL


def parse_settings(
    options: Mapping[str, str],
    expansion_errors: Mapping[str, str],
    *,
    where: Where,
    identifier: str,
    host: HostFacts,
    classic: ClassicContext = NO_CONTEXT,
) -> tuple[Settings, tuple[ConfigProblem, ...]]:
    """Parse the options of `[supvisors]`, and return the settings and any warnings.

    Args:
        options, expansion_errors, where: see `SectionReader`.
        identifier: supervisord's `identifier`, which may name an entry of `address_list`.
        host: the names and IP addresses of this host.
        classic: the facts on which the options of classic Supvisors depend.

    Raises:
        ConfigError: with all errors, in the order of the option table; unknown options come last.
    """
    ours = {name: value for name, value in options.items() if not name.startswith(HTTP_PREFIX)}
    translation = Translation(
        ours, expansion_errors, where=where, identifier=identifier, host=host, context=classic
    )
    identifier = translation.identifier
    reader = SectionReader(OPTIONS, translation.options, expansion_errors, where)
    reader.problems += translation.problems
    values = reader.values()
    if not reader.has_error("cluster", "directors"):
        _check_cluster(reader, values)
    if not reader.has_error("address_list", "directors", "cluster"):
        if values["cluster"].servers:
            _complete_list(values, identifier, host)
        _check_directors(reader, values)
        _check_core(reader, values)
    if not reader.has_error("address_list", "directors", "core", "quorum"):
        _set_quorum(reader, values)
    if not reader.has_error("address_list", "internal_port"):
        _set_local(reader, values, identifier, host)
    _check_heartbeat_timeout(reader, values)
    _check_rules_options(reader)
    if not reader.has_error("event_port", "internal_port"):
        _check_ports(reader, values)
    core = values["core"]
    name = values["local"].name if "local" in values else identifier
    reader.problems += translation.finish(is_outside_core=bool(core) and name not in core)
    warnings = tuple(
        as_written(warning, options, classic)
        for warning in (*translation.warnings, *reader.warnings)
    )
    if reader.problems:
        problems = (as_written(problem, options, classic) for problem in reader.sorted_problems())
        raise ConfigError(tuple(problems), warnings)
    settings = Settings(**values, host_aliases=tuple(translation.aliases.items()))
    return _core_as_directors(settings), warnings


def _core_as_directors(settings: Settings) -> Settings:
    """In a star or in NATS mode, make the directors outside `core` consoles.

    These topologies already have that role for hosts that send commands but do not vote.
    """
    if not settings.core or settings.topology is Topology.MESH:
        return settings
    others = (name for name in settings.directors if name not in settings.core)
    consoles = tuple(dict.fromkeys((*settings.consoles, *others)))
    return replace(settings, directors=settings.core, consoles=consoles, core=())


def default_quorum(address_count: int) -> int:
    """Return a majority of the hosts, which is both of two."""
    return address_count // 2 + 1


def _set_quorum(reader: SectionReader, values: dict[str, Any]) -> None:
    count = len(values["core"] or values["directors"] or values["addresses"] or (None,))
    values["quorum_follows"] = values["quorum"] is None
    if values["quorum"] is None:
        values["quorum"] = default_quorum(count)
    elif values["quorum"] > count and (values["core"] or values["directors"]):
        # Other hosts may have joined since `address_list` was written, so only `supvisors check`,
        # which reads the saved list, compares the quorum with the number of hosts.
        voters = "hosts in core" if values["core"] else "directors"
        reader.add_error(
            "quorum",
            f"the quorum is larger than the number of {voters}, which is {count}",
            f"Use a number up to {count}, for example: quorum = {count // 2 + 1}",
        )


def _check_heartbeat_timeout(reader: SectionReader, values: Mapping[str, Any]) -> None:
    if reader.has_error("cluster", "tick_period", "inactivity_ticks"):
        return
    tick_s = values["tick_period_s"]
    timeout_s = tick_s * values["inactivity_ticks"]
    is_nats = values["cluster"].topology is Topology.NATS
    min_s, task = (2, "switch to another NATS server") if is_nats else (1, "resend lost packets")
    if timeout_s < min_s:
        reader.add_error(
            "tick_period",
            f"hosts would time out after {timeout_s:g} s (tick_period times inactivity_ticks), but "
            f"a live host can need {min_s} s to {task}",
            f"Raise tick_period, or set inactivity_ticks = {math.ceil(min_s / tick_s)}",
        )


def _check_rules_options(reader: SectionReader) -> None:
    if reader.is_set("rules_file") and reader.is_set("rules_files"):
        hint = "Add the path in rules_file to rules_files, and remove rules_file"
        reader.add_error("rules_files", "rules_file is also set", hint)


def _check_cluster(reader: SectionReader, values: Mapping[str, Any]) -> None:
    cluster = values["cluster"]
    count = len(values["directors"])
    for option in (f"cluster_{name}" for name in _NATS_OPTIONS):
        if reader.is_set(option) and not cluster.servers:
            reader.add_error(
                option,
                "this option applies only in NATS mode, but the cluster option lists no NATS "
                "servers",
                "Remove it, or set cluster to the URLs of your NATS servers",
            )
    if (values["cluster_cert"] is None) != (values["cluster_key"] is None):
        has = "cluster_key" if values["cluster_cert"] is None else "cluster_cert"
        if not reader.has_error("cluster_cert", "cluster_key"):
            reader.add_error(
                has,
                "a client certificate needs both a certificate file and a key file",
                "Set both cluster_cert and cluster_key",
            )
    if cluster.topology is Topology.MESH:
        if values["consoles"]:
            reader.add_error(
                "consoles",
                "this option applies only if the cluster option is 'star' or lists NATS servers, "
                "but this cluster is a mesh (the default)",
                "List these hosts in the directors option instead",
            )
    elif not count:
        hint = "List three hosts that can become master, for example: directors = h1, h2, h3"
        reader.add_error(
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
        reader.add_error("directors", problem, "List three or five hosts")


def _complete_list(values: dict[str, Any], identifier: str, host: HostFacts) -> None:
    """Add implied entries in NATS mode, where `address_list` may be absent or omit directors."""
    name = identifier if identifier != UNNAMED and is_name(identifier) else host.names[0]
    own = values["addresses"] or (AddressEntry(name, host.names[0]),)
    local = find_local(own, identifier, values["internal_port"], host)
    if values["addresses"] is None or not any(e.name in values["directors"] for e in local):
        names = {entry.name for entry in own}
        others = (name for name in values["directors"] if name not in names and is_name(name))
        own = (*own, *(AddressEntry(name, name.lower()) for name in others))
    values["addresses"] = own


def _check_directors(reader: SectionReader, values: Mapping[str, Any]) -> None:
    names = [entry.name for entry in values["addresses"] or ()]
    unknown = [name for name in values["directors"] if name not in names]
    if unknown:
        known = ", ".join(names) or "no hosts"
        problem = f"{', '.join(unknown)} is not in address_list, which contains {known}"
        hint = "Use the host names from address_list, or remove this option"
        reader.add_error("directors", problem, hint)


def _check_core(reader: SectionReader, values: Mapping[str, Any]) -> None:
    core = values["core"]
    directors = values["directors"]
    names = [entry.name for entry in values["addresses"] or ()]
    if unknown := [name for name in core if name not in names]:
        known = ", ".join(names) or "no hosts"
        problem = f"{', '.join(unknown)} is not in address_list, which contains {known}"
        hint = "List hosts by their names, not by labels or stereotypes, or remove this option"
        reader.add_error("core", problem, hint)
    elif others := [name for name in core if directors and name not in directors]:
        problem = f"{', '.join(others)} is not a director; the directors are {', '.join(directors)}"
        reader.add_error("core", problem, "Add these hosts to directors, or remove them from core")
    elif core and len(core) % 2 == 0 and values["cluster"].topology is not Topology.MESH:
        problem = (
            f"{len(core)} hosts are listed, but a cluster with a star topology or NATS servers "
            "requires an odd number"
        )
        reader.add_error("core", problem, "List three or five hosts")
    elif len(core) == 2:
        problem = (
            "a core of two hosts has no majority without one of them: by default the loss of "
            "either host leaves no master, and with quorum = 1 a network partition gives two"
        )
        reader.add_warning("core", problem, "List three hosts")


def _set_local(
    reader: SectionReader, values: dict[str, Any], identifier: str, host: HostFacts
) -> None:
    """Find this host's entry. Without `address_list`, create one from the host name."""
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
        problem, hint = _local_entry_error(entries, local, identifier, host)
        reader.add_error("address_list", problem, hint, is_temporary=can_match)
        return
    values["local"] = replace(local[0], port=local[0].port or port)
    values["addresses"] = tuple(replace(entry, port=entry.port or port) for entry in entries)
    values["internal_port"] = values["local"].port
    _check_port_overlap(reader, values["addresses"])
    if len(entries) > 1 and not reader.is_set("state_dir"):
        reader.add_warning(
            "state_dir",
            "not set, and the agent cannot create a default directory next to the configuration "
            f"file or in {SYSTEM_DIRECTORY}. Without a state directory, the agent forgets which "
            "hosts are fenced when it restarts",
            "Set it to an absolute path, for example: state_dir = %(here)s/state",
        )


def _check_port_overlap(reader: SectionReader, entries: tuple[AddressEntry, ...]) -> None:
    """Report entries on the same host whose ports overlap."""
    owners: dict[tuple[str, int], AddressEntry] = {}
    for entry in entries:
        ports = [(entry.host, (entry.port or 0) + offset) for offset in BUS_PORT_OFFSETS]
        taken = next((location for location in ports if location in owners), None)
        if taken is not None:
            reader.add_error(
                "address_list",
                f"{owners[taken]} and {entry} both use port {taken[1]} on the same host",
                "Each agent uses several ports, so choose ports that are 10 apart, for example: "
                f"{replace(entry, port=(owners[taken].port or 0) + 10)}",
            )
        owners.update(dict.fromkeys(ports, entry))


def _local_entry_error(
    entries: tuple[AddressEntry, ...],
    local: tuple[AddressEntry, ...],
    identifier: str,
    host: HostFacts,
) -> tuple[str, str]:
    """Return the error and the hint for a list that does not match this host exactly once."""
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


def _check_ports(reader: SectionReader, values: Mapping[str, Any]) -> None:
    event_port = values["event_port"]
    internal_port = values["internal_port"]
    if event_port - internal_port not in BUS_PORT_OFFSETS:
        return
    taken = ", ".join(str(internal_port + offset) for offset in BUS_PORT_OFFSETS)
    reader.add_error(
        "event_port" if reader.is_set("event_port") else "internal_port",
        f"event_port {event_port} conflicts with internal_port {internal_port}, because the "
        f"agents use the ports {taken}",
        f"Choose another event_port, for example: event_port = {internal_port + 1}",
    )
