"""Runs all checks of `supvisors check` on a parsed configuration."""

from __future__ import annotations

import difflib
import os
import socket
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

from supvisors.cli.setup.failover import FailoverGap, failover_gaps
from supvisors.cli.setup.health_checks import section_check_errors
from supvisors.cli.setup.http_server import check_http_server
from supvisors.cli.setup.interpreter import Suitability, check_interpreter
from supvisors.cli.setup.places import problem_at, value_of
from supvisors.cli.setup.ports import examine_ports
from supvisors.cli.setup.program_files import new_directory_notes, program_faults
from supvisors.cli.setup.section import examine_section, stored_rules
from supvisors.cli.setup.start_faults import start_faults
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.cli.setup.supervisor_errors import FACTORY_OPTION, as_problems
from supvisors.cli.setup.suspension import unsuspendable_programs
from supvisors.config import ConfigProblem, Settings
from supvisors.config.classic import as_written
from supvisors.domain.model import Topology
from supvisors.domain.notice import WITNESS_HINT, WITNESS_NEEDED
from supvisors.domain.permits import Fencing
from supvisors.plugin.config.config_hook import FACTORY, PROGRAM_SECTION, SECTION
from supvisors.plugin.config.program_kind import kind_of
from supvisors.plugin.rpc import access
from supvisors.rules import ClusterRules
from supvisors.rules.self_fence import auto_s, fencing_of, is_unfenced_pair
from supvisors.rules.summary import describe_moves, describe_suspensions

RPC_SECTION: Final = f"rpcinterface:{SECTION}"
FACTORY_LINE: Final = f"{FACTORY_OPTION} = {FACTORY}"
#: Supervisor's own sections without a colon. They are never reported as a misspelt `[supvisors]`.
SUPERVISOR_SECTIONS: Final = {
    "supervisord",
    "supervisorctl",
    "unix_http_server",
    "inet_http_server",
    "include",
}
#: A section name at least this similar to `supvisors` (by difflib's ratio) is reported as misspelt.
MISSPELLING_SIMILARITY_MIN: Final = 0.75
#: A mesh with at least this many hosts gets a note about its cost and its size limit.
LARGE_CLUSTER_HOSTS: Final = 150


class Severity(StrEnum):
    """How serious a finding is. An error prevents supervisord or Supvisors from working."""

    ERROR = "fault"
    WARNING = "warning"
    INFO = "info"

    @property
    def label(self) -> str:
        """The severity as shown in text output: `error`, `warning` or `info`."""
        return "error" if self is Severity.ERROR else self.value


@dataclass(frozen=True)
class Finding:
    """One error, warning or note about a configuration.

    Attributes:
        prevents_start: supervisord or its agent would not start. Other errors affect only one
            application, one health check or the HTTP server.
    """

    severity: Severity
    problem: ConfigProblem
    prevents_start: bool = False


@dataclass(frozen=True)
class ConfFindings:
    """The result of checking a configuration.

    Attributes:
        settings: the parsed `[supvisors]` section, or None if it is invalid.
        interpreter: whether supervisord's Python can run Supvisors.
        failover_gaps: the programs that would not fail over. Their notes are among the findings.
        managed: this host's groups that the rules manage, sorted.
        moves: for each of those that has `failover`, a description of the faults that move it.
    """

    findings: tuple[Finding, ...]
    settings: Settings | None
    interpreter: Suitability
    failover_gaps: tuple[FailoverGap, ...] = ()
    managed: tuple[str, ...] = ()
    moves: tuple[str, ...] = ()

    @property
    def is_valid(self) -> bool:
        return all(finding.severity is not Severity.ERROR for finding in self.findings)


def examine(reading: ParsedConf) -> ConfFindings:
    """Check a configuration, and return its errors, warnings and notes, in that order."""
    faults = [problem for error in reading.errors for problem in as_problems(error, reading)]
    warnings = [*_supervisor_warnings(reading), *_unreadable_files(reading)]
    lesser_faults: list[ConfigProblem] = []
    infos: list[ConfigProblem] = []
    settings = None
    gaps: list[FailoverGap] = []
    rules = ClusterRules()
    if reading.parser is not None:
        reported = {(fault.section, fault.option) for fault in faults}
        faults += [
            new for new in _plugin_faults(reading) if (new.section, new.option) not in reported
        ]
        warnings += [
            *_plugin_warnings(reading),
            *_servers_without_password(reading),
            *_misspelt_sections(reading),
        ]
        section = examine_section(reading)
        settings = section.settings
        infos += [
            *_custom_agent_program_note(reading),
            *new_directory_notes(reading),
            *(_missing_keys_note(reading) if section.lacks_keys else ()),
            *_large_cluster_note(reading, settings),
            *_witness_note(reading, settings),
        ]
        if settings is not None and section.rules is not None:
            rules = section.rules
            gaps = failover_gaps(reading, settings, rules)
        has_peers = settings is not None and len(settings.addresses) > 1
        port_faults, port_warnings = examine_ports(
            reading, section.event_port, settings.local if settings and has_peers else None
        )
        http_faults, http_warnings = check_http_server(reading, settings)
        faults += [*section.faults, *port_faults]
        lesser_faults += [*section.rule_faults, *section_check_errors(reading), *http_faults]
        lesser_faults += program_faults(reading)
        warnings += [
            *section.warnings,
            *port_warnings,
            *http_warnings,
            *_heartbeat_rate_warning(reading, settings),
        ]
    interpreter = check_interpreter(reading)
    faults += interpreter.faults
    warnings += interpreter.warnings
    if reading.parser is not None:
        faults += start_faults(reading, interpreter.interpreter)
    return ConfFindings(
        _findings(reading, faults, lesser_faults, warnings, [*infos, *(gap.note for gap in gaps)]),
        settings,
        interpreter.outcome,
        tuple(gaps),
        tuple(sorted(filter(rules.is_managed, reading.processes))),
        _moves(reading, settings, rules),
    )


def _moves(reading: ParsedConf, settings: Settings | None, rules: ClusterRules) -> tuple[str, ...]:
    """Describe the moves under the cluster's stored rules, or else under those of the file."""
    if settings is not None:
        is_two_hosts = is_unfenced_pair(settings, len(settings.addresses))
        rules = replace(
            stored_rules(settings.state_dir, reading.rule_sections) or rules,
            auto_fence_s=0 if is_two_hosts else auto_s(settings),
        )
    kinds = {namespec: kind_of(config) for namespec, config in reading.configs.items()}
    fencing = fencing_of(settings) if settings is not None else Fencing.NONE
    unsuspendable = unsuspendable_programs(reading)
    return (
        *describe_moves(rules, kinds),
        *describe_suspensions(rules, kinds, unsuspendable, fencing, rules.auto_fence_s),
    )


def _findings(
    reading: ParsedConf,
    faults: Sequence[ConfigProblem],
    lesser_faults: Sequence[ConfigProblem],
    warnings: Sequence[ConfigProblem],
    infos: Sequence[ConfigProblem],
) -> tuple[Finding, ...]:
    """Return the problems by severity, each under the name that its option has in the file."""
    by_severity = {
        Severity.ERROR: [*faults, *lesser_faults],
        Severity.WARNING: [problem for problem in warnings if not problem.is_note],
        Severity.INFO: [*(problem for problem in warnings if problem.is_note), *infos],
    }
    return tuple(
        Finding(
            severity,
            as_written(problem, reading.collected.options, reading.classic),
            prevents_start=problem in faults,
        )
        for severity, problems in by_severity.items()
        for problem in problems
    )


# --- problems that Supervisor ignores ------------------------------------------------------


def _supervisor_warnings(reading: ParsedConf) -> Iterator[ConfigProblem]:
    for message in reading.warnings:
        if message.startswith(f"{SECTION}: "):
            continue  # the plugin's warnings are reported as errors by other checks
        if "No file matches via include" in message:
            yield problem_at(
                reading,
                "include",
                "files",
                message.replace("No file matches via include", "no file matches"),
                "Correct the pattern, or remove it",
                value_of(reading, "include", "files"),
            )
        else:
            yield ConfigProblem.in_file(
                reading.file, None, message, "This does not prevent supervisord from starting"
            )


def _unreadable_files(reading: ParsedConf) -> Iterator[ConfigProblem]:
    for file in reading.files[1:]:
        if not (os.path.isfile(file) and os.access(file, os.R_OK)):
            problem = "this included file cannot be read, so Supervisor silently ignores it"
            yield ConfigProblem.in_file(
                file, None, problem, "Allow supervisord's user to read the file"
            )


# --- plugin requirements -------------------------------------------------------------------


def _plugin_faults(reading: ParsedConf) -> Iterator[ConfigProblem]:
    if not reading.parser.has_section(RPC_SECTION):
        yield ConfigProblem(
            reading.file,
            None,
            "",
            "",
            "this section is missing, so supervisord does not load Supvisors",
            "Run 'supvisors init' or 'supvisors cluster join', or add two lines: "
            f"[{RPC_SECTION}] and {FACTORY_LINE}",
            RPC_SECTION,
        )
    elif (value := value_of(reading, RPC_SECTION, FACTORY_OPTION)) != FACTORY:
        problem = "this value does not load the Supvisors plugin"
        yield problem_at(
            reading, RPC_SECTION, FACTORY_OPTION, problem, f"Use {FACTORY_LINE}", value
        )
    text = value_of(reading, RPC_SECTION, access.OPTION)
    if problem := access.option_problem(text):
        hint = access.HINT[0].upper() + access.HINT[1:]
        yield problem_at(reading, RPC_SECTION, access.OPTION, problem, hint, text)
    if not reading.server_count:
        yield ConfigProblem.in_file(
            reading.file,
            None,
            "there is no [unix_http_server] or [inet_http_server] section, and Supervisor loads "
            "plugins only if it has an HTTP server",
            "Add two lines: [unix_http_server] and file = %(here)s/supervisor.sock",
        )


def _plugin_warnings(reading: ParsedConf) -> Iterator[ConfigProblem]:
    for section in reading.parser.sections():
        if section.startswith("rpcinterface:") and section != RPC_SECTION:
            problem = "this section loads the Supvisors plugin, but is not named supvisors"
            if value_of(reading, section, FACTORY_OPTION) == FACTORY:
                yield problem_at(
                    reading, section, "", problem, f"Rename the section to [{RPC_SECTION}]"
                )


def _servers_without_password(reading: ParsedConf) -> Iterator[ConfigProblem]:
    for server in reading.servers:
        if server["family"] != socket.AF_UNIX and not server["username"]:
            yield problem_at(
                reading,
                server["section"],
                "port",
                "this server has no password, so anyone who can connect to the port can start "
                "and stop programs on this host, and so can any web page that is opened in a "
                "browser on this host",
                "Set username and password, or use only [unix_http_server]",
                value_of(reading, server["section"], "port"),
            )


def _misspelt_sections(reading: ParsedConf) -> Iterator[ConfigProblem]:
    for section in reading.parser.sections():
        if section == SECTION or section in SUPERVISOR_SECTIONS or ":" in section:
            continue
        similarity = difflib.SequenceMatcher(None, section.lower(), SECTION).ratio()
        if similarity >= MISSPELLING_SIMILARITY_MIN:
            hint = f"If you meant [{SECTION}], correct the name"
            yield problem_at(reading, section, "", "this unknown section is ignored", hint)


def _missing_keys_note(reading: ParsedConf) -> Iterator[ConfigProblem]:
    yield problem_at(
        reading,
        SECTION,
        "address_list",
        "the agents do not use keys for authentication, which is allowed because they all run on "
        "this machine. However, any local process that runs as root or as the agents' user can "
        "send them commands",
        "To prevent that, run 'supvisors keys init' for each agent and exchange the public keys",
    )


def optional_advice(reading: ParsedConf, settings: Settings | None) -> Iterator[ConfigProblem]:
    """Yield the notes about defaults that suit most clusters. Only `check --json` has them."""
    if settings is not None and settings.is_open:
        yield problem_at(
            reading,
            SECTION,
            "directors",
            "not set, so root on any host in address_list can start and stop programs on every "
            "host. Extra arguments can be passed only to programs on the caller's own host",
            "To restrict this, list the hosts from which you operate the cluster, for example: "
            f"directors = {settings.addresses[0].name}, {settings.addresses[1].name}",
        )


def _large_cluster_note(reading: ParsedConf, settings: Settings | None) -> Iterator[ConfigProblem]:
    is_mesh = settings is not None and settings.topology is Topology.MESH
    if (
        settings is not None
        and is_mesh
        and (count := len(settings.addresses)) >= LARGE_CLUSTER_HOSTS
    ):
        yield problem_at(
            reading,
            SECTION,
            "address_list",
            f"in a mesh topology, each agent receives a heartbeat from all {count - 1} other hosts "
            "in every tick_period. A mesh is designed for up to 300 hosts",
            "For a larger cluster, set directors to the hosts that can become master. Then set "
            "cluster = star, or set cluster to the URLs of NATS servers; see "
            "docs/large-clusters.md",
        )


def _heartbeat_rate_warning(
    reading: ParsedConf, settings: Settings | None
) -> Iterator[ConfigProblem]:
    if settings is None or settings.tick_period_s >= 1:
        return
    limit = 1000 if settings.topology is Topology.NATS else 300
    rate = len(settings.addresses) / settings.tick_period_s
    if rate > limit:
        problem = (
            f"the hosts send {rate:.0f} heartbeats per second, but this topology is designed for "
            f"up to {limit}, so live hosts may time out"
        )
        yield problem_at(reading, SECTION, "tick_period", problem, "Use tick_period = 1")


def _witness_note(reading: ParsedConf, settings: Settings | None) -> Iterator[ConfigProblem]:
    if settings is None or settings.servers or settings.core:  # `core` has its own warning
        return
    if len(settings.directors or settings.addresses) == 2 and settings.quorum_follows:
        option = "directors" if settings.directors else "address_list"
        hint = f"{WITNESS_HINT}; see docs/behaviour.md"
        yield problem_at(reading, SECTION, option, WITNESS_NEEDED, hint)


def _custom_agent_program_note(reading: ParsedConf) -> Iterator[ConfigProblem]:
    if reading.has_own_program:
        yield problem_at(
            reading,
            PROGRAM_SECTION,
            "",
            "this section replaces the built-in program definition of the Supvisors agent",
            "Remove the section unless you want to customize how the agent is started",
        )
