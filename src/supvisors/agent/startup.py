"""The steps of the agent's start-up.

They read the settings, the rules and the keys, and open the log, the ports and the journal.
`agent/factory.py` calls them in order.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, TypeVar

import zmq

from supvisors.agent.supervisord.tap_frames import HelloFrame
from supvisors.bus.zmq.sockets import BusPortInUseError, allow_peers
from supvisors.config import (
    ConfigError,
    ConfigProblem,
    Settings,
    Where,
    locate_in_files,
    parse_settings,
)
from supvisors.core.protocol.messages import RosterEntry
from supvisors.core.protocol.outputs import DirectorsChanged, PersistRoster
from supvisors.core.protocol.records import DirectorRecord
from supvisors.daemon.file_limit import raise_limit, too_many_addresses
from supvisors.daemon.host_facts import host_facts
from supvisors.daemon.log import Log
from supvisors.daemon.private_files import make_directory
from supvisors.domain.model import Topology
from supvisors.journal import Journal, JournalLimits
from supvisors.journal.journal import DIRECTORY
from supvisors.journal.pending_journal import OPEN_ERRORS, PendingJournal
from supvisors.keys import Keys
from supvisors.publisher import HOST, ClientAuth, CurvePort, EventPort, EventPortInUseError, Port
from supvisors.publisher.service import EventService
from supvisors.rules import ClusterRules, parse_files, read_configured_files
from supvisors.storage.credentials import nats_problems
from supvisors.storage.directory_check import StateDir, check_logfile, inspect_state_dir
from supvisors.storage.directory_lock import StateDirInUseError, StateDirLock
from supvisors.storage.roster_file import (
    directors_in_table,
    ignored_address_warnings,
    initial_roster,
    with_directors,
    with_hosts_in_table,
    with_roster,
)
from supvisors.storage.saved_records import SavedRecords
from supvisors.supervision.instance import from_json

#: How long binding a port is retried, because the previous agent may still be releasing it.
BIND_TIMEOUT_S = 2.0
BIND_RETRY_S = 0.1
#: How many hosts can be added while an agent runs. ZeroMQ's socket limit cannot be raised later.
SPARE_PEERS = 300
_BYTES_PER_MB = 1024**2

_Engine = TypeVar("_Engine")


class StartupError(Exception):
    """The agent cannot run with this configuration. The message is one line for the operator.

    Attributes:
        is_temporary: the cause can go away by itself, so supervisord starts the agent again.
    """

    def __init__(self, text: str, *, is_temporary: bool = False) -> None:
        super().__init__(text)
        self.is_temporary = is_temporary


def read_settings(hello: HelloFrame, log: Log) -> Settings:
    """Parse the options that supervisord has sent, and log any warnings.

    Raises:
        StartupError: the options are invalid. The message lists all errors.
    """
    try:
        settings, warnings = parse_settings(
            hello.options,
            hello.problems,
            where=_where(hello),
            identifier=hello.identifier,
            host=host_facts(),
            classic=hello.classic,
        )
    except ConfigError as error:
        raise _startup_error(error.problems) from error

    for warning in warnings:
        if warning.is_note:
            log.write("info", "configuration note", [("message", warning)])
        else:
            log.write("warn", "configuration warning", [("message", warning)])
    return settings


def read_directors(
    settings: Settings, records: SavedRecords, log: Log
) -> tuple[Settings, DirectorRecord | None]:
    """Load the saved list of directors, which overrides the option.

    Return the updated settings, and the saved record or None.
    """
    record = records.load_directors(is_mesh=settings.topology is Topology.MESH)
    if record is None and (record := directors_in_table(settings)) is not None:
        records.save(DirectorsChanged(record, ()))
    if record is not None and set(record.names) != set(settings.directors):
        reason = "the 'directors' option is ignored, because hosts have been promoted or demoted"
        log.write("info", reason, [("directors", ", ".join(record.names))])
    return with_directors(settings, record), record


def read_roster(
    settings: Settings, hello: HelloFrame, records: SavedRecords, keys: Keys | None, log: Log
) -> tuple[Settings, tuple[RosterEntry, ...], tuple[str, ...]]:
    """Build the cluster's host list from the saved list and the options.

    Return the updated settings, that list, and the hosts whose keys or records in the table show
    that the saved list has been lost.
    """
    saved = () if settings.is_member else records.load_roster()
    if not saved and not settings.is_member and not settings.servers:  # NATS: see `Enrolment`
        found = with_hosts_in_table(settings)
        names = {entry.name for entry in found.addresses}
        if keys is not None:
            names.update(keys.peers)
        if missing := names.difference(entry.name for entry in settings.addresses):
            return found, initial_roster(found, ()), tuple(sorted(missing))

    roster = initial_roster(settings, saved)
    is_new = not settings.is_member and not any(entry.stamp for entry in saved) and roster != saved
    if is_new and (saved or len(roster) > 1):  # a later configuration may have no `address_list`
        records.save(PersistRoster(roster))

    for warning in ignored_address_warnings(settings, roster, _where(hello)):
        log.write("warn", "configuration warning", [("message", warning)])
    return with_roster(settings, roster), roster, ()


def read_rules(settings: Settings, hello: HelloFrame, log: Log, *, is_needed: bool) -> ClusterRules:
    """Return the rules of the local file, or empty rules without a file, and log any warnings.

    Args:
        is_needed: this host has no stored rules. Otherwise an invalid file is only a warning.

    Raises:
        StartupError: the file is needed and invalid. The message lists all errors.
    """
    if not settings.has_rules_files:
        return ClusterRules()
    try:
        files = read_configured_files(settings, _where(hello))
        rules, warnings = parse_files(files, settings.rule_names, settings)
    except ConfigError as error:
        if is_needed:
            raise _startup_error(error.problems) from error
        rules = ClusterRules()
        warnings = error.problems
    for warning in warnings:
        log.write("warn", "rules file warning", [("message", warning)])
    return rules


def open_log(settings: Settings, hello: HelloFrame, log: Log) -> None:
    """Apply the configured log level, and open the log file if there is one.

    Raises:
        StartupError: the file cannot be written, or another user could redirect it to another file.
    """
    log.set_level(settings.loglevel)
    if settings.logfile is None:
        return

    if faults := check_logfile(settings, _where(hello), os.geteuid()):
        raise _startup_error(faults)
    try:
        if os.path.dirname(settings.logfile) == settings.state_dir:
            make_directory(settings.state_dir)
        log.to_file(settings.logfile, settings.logfile_maxbytes, settings.logfile_backups)
    except OSError as error:
        raise _temporary_error(
            hello,
            "logfile",
            settings.logfile,
            f"it cannot be written ({error.strerror})",
            "Choose a file in a directory that the agent's user can write to",
        ) from error


def prepare_state_dir(settings: Settings, hello: HelloFrame) -> StateDir:
    """Create and check `state_dir`, check the NATS credentials, and return the keys and warnings.

    Raises:
        StartupError: a required key or credential is missing or invalid, or other users can modify
            the contents of `state_dir`.
    """
    if settings.state_dir is not None:
        with contextlib.suppress(OSError):  # a directory that is not writable is reported later
            make_directory(settings.state_dir)  # under /tmp, another user might create it first
    found = inspect_state_dir(settings, _where(hello), os.geteuid())
    faults = (*found.faults, *(nats_problems(settings, _where(hello)) if settings.servers else ()))
    if faults:
        raise _startup_error(faults)
    return found


def lock_state_dir(settings: Settings, hello: HelloFrame) -> StateDirLock | None:
    """Lock `state_dir` and record its owner; return None if there is no such directory.

    Raises:
        StartupError: another supervisord uses the directory.
    """
    instance = from_json(hello.instance)
    if settings.state_dir is None or instance is None:
        return None
    lock = StateDirLock(settings.state_dir, instance)
    try:
        lock.acquire()
    except StateDirInUseError as error:
        place = _where(hello)("state_dir")
        text = str(ConfigProblem(*place, "state_dir", settings.state_dir, error.problem, error.fix))
        raise StartupError(text, is_temporary=error.is_temporary) from error
    return lock


def keys_in(found: StateDir, log: Log) -> Keys | None:
    """Log the warnings about `state_dir`, and return the keys for the bus, or None without keys.

    An agent that has a key always encrypts its traffic, even on loopback.
    """
    for warning in found.warnings:
        log.write("warn", "configuration warning", [("message", warning)])
    return found.keys


def raise_resource_limits(
    settings: Settings, hello: HelloFrame, context: zmq.Context[Any], keys: Keys | None
) -> None:
    """Raise the limits on open files and ZeroMQ sockets to what the number of hosts requires.

    Call it before the first socket is created in `context`.

    Raises:
        StartupError: the hard limit on open files is too low for this many hosts.
    """
    count = len(settings.known)
    uses_nats = bool(settings.servers)
    limit = raise_limit()
    has_keys = keys is not None
    faults = too_many_addresses(count, limit, _where(hello), has_keys=has_keys, uses_nats=uses_nats)
    if faults:
        raise StartupError(str(faults[0]))
    allow_peers(context, 0 if uses_nats else count - 1 + SPARE_PEERS)


async def open_events(
    settings: Settings, hello: HelloFrame, keys: Keys | None, log: Log
) -> EventService:
    """Bind the event ports, open the journal if it is enabled, and return the event service.

    Programs are managed without these ports, and any local user can take them. A port that is not
    available is therefore opened in the background.

    Raises:
        StartupError: the agent's user may not use `event_port`.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + BIND_TIMEOUT_S
    ports: list[EventPort] = []
    while not ports and loop.time() < deadline:
        try:
            ports.append(_open_port(settings, hello, HOST))
        except ConfigError as error:
            if not error.is_temporary:
                raise _startup_error(error.problems) from error
            await asyncio.sleep(BIND_RETRY_S)

    auth = None
    if settings.event_host is not None:
        assert keys is not None, "event_host without keys is refused"
        assert settings.state_dir is not None, "keys lie in state_dir"
        auth = ClientAuth(settings.state_dir, keys, settings.local.name, log)

    events = EventService(ports, open_journal(settings, log), auth, log)
    if not ports:
        effect = "local event clients, the web UI and hooks receive nothing"
        events.add_port(partial(_open_port, settings, hello, HOST), effect)
    if settings.event_host is not None:
        effect = "event clients on other hosts cannot connect"
        events.add_port(partial(_open_port, settings, hello, settings.event_host, auth), effect)
    return events


def _open_port(
    settings: Settings, hello: HelloFrame, host: str, auth: ClientAuth | None = None
) -> EventPort:
    """Bind `event_port` on `host`, or raise `ConfigError`."""
    port = settings.event_port
    option, value = ("event_port", str(port)) if host == HOST else ("event_host", host)
    is_temporary = True
    try:
        return Port(host, port) if auth is None else CurvePort(host, port, auth)
    except EventPortInUseError:
        problem = f"another process is listening on {host}:{port}"
        hint = f"Choose another port, or stop that process ('ss -ltnp sport = :{port}' shows it)"
    except (OSError, zmq.ZMQError) as error:
        problem = f"the agent cannot listen on {host}:{port} ({os.strerror(error.errno or 0)})"
        hint = "Assign that address to this host: 'ip address' lists the addresses that it has now"
        if error.errno == errno.EACCES:
            hint = "Choose a port that the agent's user is allowed to use, usually 1024 or above"
            is_temporary = False

    place = _where(hello)(option)
    raise ConfigError(
        (ConfigProblem(*place, option, value, problem, hint, is_temporary=is_temporary),)
    )


def open_journal(settings: Settings, log: Log) -> Journal | PendingJournal | None:
    """Open and return the event journal, or return None if it is disabled.

    If it cannot be opened yet, return a `PendingJournal`, which buffers the events meanwhile.
    """
    if settings.journal_max_mb == 0 or settings.state_dir is None:
        option = "journal_max_mb is 0" if settings.journal_max_mb == 0 else "state_dir is none"
        log.write("info", "the event journal is disabled", [("why", option)])
        return None
    limits = JournalLimits(settings.journal_max_mb * _BYTES_PER_MB, settings.journal_max_days)
    deliver = asyncio.get_running_loop().call_soon_threadsafe
    open_now = partial(Journal, settings.state_dir, limits, log, deliver)
    try:
        return open_now()
    except OPEN_ERRORS as error:
        directory = os.path.join(settings.state_dir, DIRECTORY)
        return PendingJournal(directory, open_now, error, log, deliver)


async def open_engine(
    settings: Settings, hello: HelloFrame, make: Callable[[], _Engine]
) -> _Engine:
    """Return the network transport that `make` creates, retrying while its ports are in use.

    Raises:
        StartupError: another process still listens on one of the ports after `BIND_TIMEOUT_S`.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + BIND_TIMEOUT_S
    while True:
        try:
            return make()
        except BusPortInUseError as error:
            if loop.time() > deadline:
                problem = (
                    f"another process is listening on port {error.port}, which the agent needs to "
                    "communicate with other hosts"
                )
                hint = (
                    f"Choose another port, or stop that process ('ss -ltnp sport = :{error.port}' "
                    "shows it)"
                )
                value = str(settings.internal_port)
                raise _temporary_error(hello, "internal_port", value, problem, hint) from error
        await asyncio.sleep(BIND_RETRY_S)


def _temporary_error(
    hello: HelloFrame, option: str, value: str, problem: str, hint: str
) -> StartupError:
    file, line = _where(hello)(option)
    return StartupError(
        str(ConfigProblem(file, line, option, value, problem, hint)), is_temporary=True
    )


def _startup_error(problems: Sequence[ConfigProblem]) -> StartupError:
    is_temporary = all(problem.is_temporary for problem in problems)
    return StartupError(" ".join(map(str, problems)), is_temporary=is_temporary)


def _where(hello: HelloFrame) -> Where:
    return locate_in_files(hello.file, hello.classic.plugin_file)
