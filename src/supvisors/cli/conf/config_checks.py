"""Everything there is to say about a configuration."""

from __future__ import annotations

import difflib
import os
import socket
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from supvisors.cli.conf.failover import FailoverGap, failover_gaps
from supvisors.cli.conf.http_server import check_http_server
from supvisors.cli.conf.interpreter import Outcome, check_interpreter
from supvisors.cli.conf.places import problem_at, value_of
from supvisors.cli.conf.ports import examine_ports
from supvisors.cli.conf.section import examine_section
from supvisors.cli.conf.start_faults import start_faults
from supvisors.cli.conf.supervisor_conf import ConfReading
from supvisors.cli.conf.supervisor_errors import FACTORY_OPTION, as_problems
from supvisors.config import OPTIONS, ConfigProblem, Settings
from supvisors.config.http import HTTP_OPTIONS
from supvisors.model import Topology
from supvisors.plugin.config_hook import FACTORY, PROGRAM_SECTION, SECTION
from supvisors.plugin.rpc import access

RPC_SECTION: Final = f"rpcinterface:{SECTION}"
FACTORY_LINE: Final = f"{FACTORY_OPTION} = {FACTORY}"
#: Sections of Supervisor itself without a colon; they resemble ours.
SUPERVISOR_SECTIONS: Final = {
    "supervisord",
    "supervisorctl",
    "unix_http_server",
    "inet_http_server",
    "include",
}
#: From this likeness on a name is taken for a misspelt one (difflib's ratio).
LIKENESS: Final = 0.75
#: From so many addresses on an operator is told what the mesh costs, and where it ends.
LARGE_SITE: Final = 150


class Severity(StrEnum):
    """How much a finding matters: a fault keeps supervisord or Supvisors from working."""

    FAULT = "fault"
    WARNING = "warning"
    INFO = "info"

    @property
    def label(self) -> str:
        """The word shown in text output. JSON output uses the value."""
        return "error" if self is Severity.FAULT else self.value


@dataclass(frozen=True)
class Finding:
    """One thing to say about a configuration."""

    severity: Severity
    mistake: ConfigProblem


@dataclass(frozen=True)
class ConfFindings:
    """All that was found.

    Attributes:
        settings: what `[supvisors]` says, None when it has a mistake.
        interpreter: whether supervisord's Python can run Supvisors.
        failover_gaps: the programs that would not fail over. Their notes are among the findings.
    """

    findings: tuple[Finding, ...]
    settings: Settings | None
    interpreter: Outcome
    failover_gaps: tuple[FailoverGap, ...] = ()

    @property
    def is_good(self) -> bool:
        return all(finding.severity is not Severity.FAULT for finding in self.findings)


def examine(reading: ConfReading) -> ConfFindings:
    """Return all that there is to say about a configuration."""
    faults = [
        mistake for complaint in reading.complaints for mistake in as_problems(complaint, reading)
    ]
    warnings = [*_supervisors_warnings(reading), *_unreadable_files(reading)]
    infos: list[ConfigProblem] = []
    settings = None
    gaps: list[FailoverGap] = []
    if reading.parser is not None:
        told = {(fault.section, fault.option) for fault in faults}
        faults += [new for new in _plugin_faults(reading) if (new.section, new.option) not in told]
        warnings += [*_plugin_warnings(reading), *_open_servers(reading)]
        warnings += _misspelt_sections(reading)
        infos += _own_program(reading)
        section = examine_section(reading)
        infos += _without_keys(reading) if section.lacks_keys else ()
        settings = section.settings
        infos += [*_open_site(reading, settings), *_large_site(reading, settings)]
        if settings is not None and section.rules is not None:
            gaps = failover_gaps(reading, settings, section.rules)
        has_peers = settings is not None and len(settings.addresses) > 1
        port_faults, port_warnings = examine_ports(
            reading, section.event_port, settings.local if settings and has_peers else None
        )
        door_faults, door_warnings = check_http_server(reading, settings)
        faults += [*section.faults, *port_faults, *door_faults]
        warnings += [*section.warnings, *port_warnings, *door_warnings]
    interpreter = check_interpreter(reading)
    if interpreter.mistake is not None:
        (warnings if interpreter.outcome is Outcome.UNKNOWN else faults).append(interpreter.mistake)
    if reading.parser is not None:
        faults += start_faults(reading, interpreter.interpreter)
    return ConfFindings(
        (
            *(Finding(Severity.FAULT, mistake) for mistake in faults),
            *(Finding(Severity.WARNING, mistake) for mistake in warnings),
            *(Finding(Severity.INFO, mistake) for mistake in infos),
            *(Finding(Severity.INFO, gap.note) for gap in gaps),
        ),
        settings,
        interpreter.outcome,
        tuple(gaps),
    )


# --- what Supervisor would pass over -------------------------------------------------------


def _supervisors_warnings(reading: ConfReading) -> Iterator[ConfigProblem]:
    for words in reading.warnings:
        if words.startswith(f"{SECTION}: "):
            continue  # the plugin's own, which is a fault here
        if "No file matches via include" in words:
            yield problem_at(
                reading,
                "include",
                "files",
                words.replace("No file matches via include", "no file matches"),
                "Correct the pattern, or remove it",
                value_of(reading, "include", "files"),
            )
        else:
            yield ConfigProblem(
                reading.file,
                None,
                "",
                "",
                words,
                "This does not prevent supervisord from starting",
                "",
            )


def _unreadable_files(reading: ConfReading) -> Iterator[ConfigProblem]:
    for file in reading.files[1:]:
        if not (os.path.isfile(file) and os.access(file, os.R_OK)):
            problem = "this included file cannot be read, so Supervisor silently ignores it"
            yield ConfigProblem(
                file, None, "", "", problem, "Allow supervisord's user to read the file", ""
            )


# --- what the plugin needs -----------------------------------------------------------------


def _plugin_faults(reading: ConfReading) -> Iterator[ConfigProblem]:
    if not reading.parser.has_section(RPC_SECTION):
        yield ConfigProblem(
            reading.file,
            None,
            "",
            "",
            "this section is missing, so supervisord does not load Supvisors",
            f"Add two lines: [{RPC_SECTION}] and {FACTORY_LINE}",
            RPC_SECTION,
        )
    elif (value := value_of(reading, RPC_SECTION, FACTORY_OPTION)) != FACTORY:
        problem = "this value does not load the Supvisors plugin"
        yield problem_at(
            reading, RPC_SECTION, FACTORY_OPTION, problem, f"Use {FACTORY_LINE}", value
        )
    text = value_of(reading, RPC_SECTION, access.OPTION)
    if problem := access.mistake_in(text):
        hint = access.CURE[0].upper() + access.CURE[1:]
        yield problem_at(reading, RPC_SECTION, access.OPTION, problem, hint, text)
    if not reading.server_count:
        yield ConfigProblem(
            reading.file,
            None,
            "",
            "",
            "there is no [unix_http_server] or [inet_http_server] section, and Supervisor loads "
            "plugins only if it has an HTTP server",
            "Add two lines: [unix_http_server] and file = %(here)s/supervisor.sock",
            "",
        )


def _plugin_warnings(reading: ConfReading) -> Iterator[ConfigProblem]:
    known = {option.name for option in (*OPTIONS, *HTTP_OPTIONS)}
    for section in reading.parser.sections():
        if section.startswith("rpcinterface:") and section != RPC_SECTION:
            problem = "this section loads the Supvisors plugin, but is not named supvisors"
            if value_of(reading, section, FACTORY_OPTION) == FACTORY:
                yield problem_at(
                    reading, section, "", problem, f"Rename the section to [{RPC_SECTION}]"
                )
    if not reading.parser.has_section(RPC_SECTION):
        return
    for option in reading.parser.options(RPC_SECTION):
        if option not in (FACTORY_OPTION, access.OPTION):
            hint = f"Move it to [{SECTION}]" if option in known else "Remove it"
            value = value_of(reading, RPC_SECTION, option)
            yield problem_at(
                reading, RPC_SECTION, option, "this option is ignored in this section", hint, value
            )


def _open_servers(reading: ConfReading) -> Iterator[ConfigProblem]:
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


def _misspelt_sections(reading: ConfReading) -> Iterator[ConfigProblem]:
    for section in reading.parser.sections():
        if section == SECTION or section in SUPERVISOR_SECTIONS or ":" in section:
            continue
        likeness = difflib.SequenceMatcher(None, section.lower(), SECTION).ratio()
        if likeness >= LIKENESS:
            hint = f"If you meant [{SECTION}], correct the name"
            yield problem_at(reading, section, "", "this unknown section is ignored", hint)


def _without_keys(reading: ConfReading) -> Iterator[ConfigProblem]:
    yield problem_at(
        reading,
        SECTION,
        "address_list",
        "the agents do not use keys for authentication, which is allowed because they all run on "
        "this machine. However, any local process that runs as root or as the agents' user can "
        "send them commands",
        "To prevent that, run 'supvisors keys init' for each agent and exchange the public keys",
    )


def _open_site(reading: ConfReading, settings: Settings | None) -> Iterator[ConfigProblem]:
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


def _large_site(reading: ConfReading, settings: Settings | None) -> Iterator[ConfigProblem]:
    is_mesh = settings is not None and settings.topology is Topology.MESH
    if settings is not None and is_mesh and (count := len(settings.addresses)) >= LARGE_SITE:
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


def _own_program(reading: ConfReading) -> Iterator[ConfigProblem]:
    if reading.has_own_program:
        yield problem_at(
            reading,
            PROGRAM_SECTION,
            "",
            "this section replaces the built-in program definition of the Supvisors agent",
            "Remove the section unless you want to customize how the agent is started",
        )
