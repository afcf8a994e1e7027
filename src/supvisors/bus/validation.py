"""Validates a decoded message, beyond the limits on its fields (`core/protocol/limits.py`).

Besides the checks that compare fields, this module limits the values that come from a supervisord
or its configuration. A host checks these before it sends them, and must be able to load them from
its own files even if peers reject them. Each check raises `InvalidValueError`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final

from supvisors.core.plausibility import is_plausible_counter, is_plausible_table_record
from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    PeerSnapshot,
    ProcessChanged,
    ReportsChanged,
    StreamRecord,
    TapRecord,
)
from supvisors.core.protocol.limits import (
    NAME_LENGTH_MAX,
    NUMBER_MAX,
    PEER_TEXT_LENGTH_MAX,
    PUBLISHED_MAX,
)
from supvisors.core.protocol.messages import (
    Backup,
    Batch,
    Call,
    EventHistory,
    Heartbeat,
    HostLost,
    HostRecovered,
    LargeCall,
    NameClaim,
    NameMessage,
    Request,
    RosterEntry,
    TableMessage,
    TableState,
    TableUpdate,
    Version,
)
from supvisors.core.protocol.records import (
    Assignment,
    DesiredState,
    DirectorRecord,
    HostRecord,
    Machine,
    RulesRecord,
    TableRecord,
    VoterRecord,
)
from supvisors.domain.model import DIRECTORS_MAX, PID_STATES, ExitFacts, ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import (
    ACTIVE_PHASES,
    CONCLUDED_PHASES,
    DOUBTS_MAX,
    ENDED_RUNS_MAX,
    HOST_FAILURES_MAX,
    LOADED_ENTRIES_MAX,
    PROGRAMS_MAX,
    REPORTS_MAX,
    SELF_FENCE_MAX_S,
    ProcessCause,
    ProgramReport,
    Run,
)
from supvisors.storage.table_format import has_valid_ip

#: The limit of the event interface for process IDs, exit codes and signals.
CODE_MAX: Final = 2**31 - 1
#: An address or host name, as `config/addresslist.py` accepts it.
ADDRESS_NAME: Final = re.compile(r"\w[\w.-]{0,252}|[0-9a-f:.]*:[0-9a-f:.]{1,43}")
#: A MAC address, or '' for none. A tunnel has an IP address in its place.
_MAC_ADDRESS: Final = re.compile(r"[0-9a-f:.]{0,64}")
#: The highest `internal_port`, because the liveness probe listens four ports above it.
PORT_MAX: Final = 65_531
#: The actions that allow no name, one name, and several names.


class InvalidValueError(Exception):
    """A message contains a value that a correct agent never sends."""


def check_range(*numbers: int, maximum: int = NUMBER_MAX) -> None:
    """Reject numbers that are negative or above `maximum`."""
    for number in numbers:
        if not 0 <= number <= maximum:
            raise InvalidValueError(f"{number} is out of range")


def check_names(what: str, *names: str) -> None:
    """Reject names that are empty or too long. `what` describes them in the error message."""
    for each in names:
        if not 0 < len(each) <= NAME_LENGTH_MAX:
            raise InvalidValueError(f"{what} is too long" if each else f"{what} is empty")


def check_texts(*texts: str) -> None:
    """Raise `InvalidValueError` if a text, such as a spawn error, exceeds the length limit."""
    if any(len(each) > PEER_TEXT_LENGTH_MAX for each in texts):
        raise InvalidValueError("a process description is too long")


def check_process_names(what: str, *names: str) -> None:
    """Reject group or process names that a Supervisor configuration cannot contain."""
    check_names(what, *names)
    if any(":" in each for each in names):
        raise InvalidValueError(f"{what} contains a colon")


def check_heartbeat(heartbeat: Heartbeat) -> None:
    """Raise `InvalidValueError` if a peer's heartbeat has an invalid name or number."""
    check_texts(heartbeat.stall)
    check_ended_runs([report for _, report in heartbeat.ended])
    if heartbeat.directors is not None:
        check_names("the list of directors", *(heartbeat.directors.names or [""]))
        _check_directors(heartbeat.directors)
    if heartbeat.endpoint is not None:
        _check_endpoint(*heartbeat.endpoint)
    if heartbeat.machine is not None:
        _check_machine(heartbeat.machine)
    if heartbeat.ending is not None:
        cause = heartbeat.ending.cause
        check_names("the request ID of a shutdown or restart", cause.request or cause.strategy)
        check_range(heartbeat.ending.cause.timestamp, heartbeat.ending.cause.at_a_time)


def check_ended_runs(reports: Sequence[ProgramReport]) -> None:
    """Validate the ended runs in a heartbeat or in a probe response."""
    check_range(len(reports), maximum=ENDED_RUNS_MAX)
    _check_reports(reports)


def check_name_message(message: NameMessage) -> None:
    """Validate an agent's request to use a host name, or a director's decision on that request."""
    if isinstance(message, NameClaim):
        _check_machine(message.machine)
        return
    _check_machine(message.claimant)
    if message.holder is not None:
        _check_machine(message.holder)
    elif message.decision != "granted":
        raise InvalidValueError("a name without a holder cannot be denied")


def _check_machine(machine: Machine) -> None:
    check_range(machine.port, maximum=PORT_MAX)
    if not has_valid_ip(machine) or not _MAC_ADDRESS.fullmatch(machine.hardware):
        raise InvalidValueError("the IP address or MAC address of a machine is invalid")


def check_call(call: Call) -> None:
    """Validate a remote call, including the fields that its action requires."""
    if call.action in ("start", "stop", "tail", "signal"):
        check_names("the process name in a remote call", call.namespec)
    if (call.action == "request") != (call.request is not None):
        raise InvalidValueError(
            "a call with the action 'request' must carry a request, and other calls must not"
        )
    if call.action in ("restart", "shutdown") and call.leader is None:
        raise InvalidValueError("a restart or shutdown of supervisord must come from the master")
    if call.action in ("confirm", "renew", "promise", "self_fence") and call.leader is None:
        raise InvalidValueError("a call about a permit must come from the master")
    if call.action == "deploy" and call.leader is None:
        raise InvalidValueError("a step of an update must come from the master")
    if call.request is not None:
        _check_request(call.request)
    for record in call.desired:
        check_desired(record)
    _check_run_command(call)
    _check_previous_address(call.cause)  # the called host truncates the texts
    if call.command is not None:  # it only describes the call, so it has no timestamp
        check_range(call.command.timestamp, call.command.at_a_time, maximum=0)


def _check_run_command(call: Call) -> None:
    if call.run is None:
        if call.action in ("cancel", "self_fence"):
            raise InvalidValueError(f"a call with the action '{call.action}' must name a run")
        return
    if call.action not in ("start", "stop", "cancel", "self_fence"):
        raise InvalidValueError(f"a call with the action '{call.action}' must not name a run")
    _check_namespec(call.namespec)  # the host repeats it in its report
    check_names("the incarnation of a run", call.run.incarnation)
    check_range(call.run.run_id, call.run.generation, call.run.round)
    check_range(call.run.failures, maximum=HOST_FAILURES_MAX)
    check_range(call.run.self_fence_s, maximum=SELF_FENCE_MAX_S)
    check_range(call.run.fence_change, maximum=PUBLISHED_MAX)
    if call.run.previous_host or call.run.move_reason:
        check_names("the previous host of a job", call.run.previous_host, call.run.move_reason)


def _check_request(request: Request) -> None:
    if why := request.why_invalid():
        raise InvalidValueError(why)
    for document in request.documents:
        match document:
            case RosterEntry():
                _check_entry(document)
            case Backup():
                check_backup(document)
            case _:
                _check_table_record(document)


def check_backup(backup: Backup) -> None:
    """Validate a backup of the cluster's state."""
    for entry in backup.roster:
        _check_entry(entry)
    for record in backup.desired:
        check_desired(record)
    for assignment in backup.completed:
        _check_table_record(assignment)
    for namespec, _ in backup.last_hosts:
        _check_namespec(namespec)
    if backup.rules is not None:
        _check_table_record(backup.rules)


def _check_entry(entry: RosterEntry) -> None:
    """Validate a roster entry. Its name must be safe to use in file names and NATS subjects."""
    _check_endpoint(entry.host, entry.port)
    if ADDRESS_NAME.fullmatch(entry.name) is None:
        raise InvalidValueError(f"{entry.name[:40]!r} is not a valid name for a host")


def _check_directors(record: DirectorRecord) -> None:
    if len(record.names) > DIRECTORS_MAX or len(set(record.names)) < len(record.names):
        raise InvalidValueError("the list of directors is too long, or names a host twice")
    for each in record.directors:
        _check_entry(RosterEntry(each.name, 0, each.host, each.port))


def _check_endpoint(host: str, port: int) -> None:
    if ADDRESS_NAME.fullmatch(host) is None or not 0 < port <= PORT_MAX:
        raise InvalidValueError(f"{host[:40]!r} and {port} are not a valid host and port")


def check_snapshot(peer_list: PeerSnapshot) -> None:
    """Raise `InvalidValueError` if a peer's list of process states has an invalid value."""
    check_host_programs(peer_list)
    check_range(peer_list.tap_seq, peer_list.tap_number, maximum=PUBLISHED_MAX)
    for entry in peer_list.roster:
        _check_entry(entry)
    check_range(peer_list.reports_seq, maximum=PUBLISHED_MAX)
    check_range(peer_list.timestamp)
    if peer_list.rules is not None:
        _check_table_record(peer_list.rules)
    for group, timestamp in peer_list.removed_groups:
        check_process_names("a group name", group)
        check_range(timestamp)
    for namespec in peer_list.unmet_requires:
        _check_namespec(namespec)
    records: tuple[StreamRecord, ...] = (*peer_list.lost, *peer_list.silent, *peer_list.desired)
    for record in (*records, *(peer_list.stops or ())):
        check_record(record)


def check_host_programs(peer_list: PeerSnapshot) -> None:
    """Validate the parts of a snapshot that come from the supervisord of its host."""
    check_process_list(peer_list.processes)
    _check_reports(peer_list.reports)
    check_range(len(peer_list.recent), maximum=PROGRAMS_MAX)
    for change in peer_list.recent:
        check_record(change)


def check_process_list(processes: Sequence[ProcessInfo]) -> None:
    """Validate the number and the values of the processes that one host reports."""
    if len(processes) > PROGRAMS_MAX:
        raise InvalidValueError(f"the host has more than {PROGRAMS_MAX} processes")
    _check_processes(processes)


def is_valid_saved_report(report: HostLost) -> bool:
    """Return whether a host's process list from `state_dir` would be accepted from that host."""
    try:
        check_process_list(report.processes)
    except InvalidValueError:
        return False
    return True


def check_record(record: StreamRecord) -> None:
    """Raise `InvalidValueError` if a broadcast record, such as a process event, is invalid."""
    match record:
        case DesiredState():
            check_desired(record)
        case HostLost():
            check_names("the host name in a state update", record.address)
            check_range(record.beat, record.at_ns)
            _check_processes(record.processes)
        case HostRecovered():
            check_names("the host name in a state update", record.address)
        case _:
            check_names("the host name in a state update", record.address)
            _check_tap_record(record)


def check_desired(record: DesiredState) -> None:
    """Raise `InvalidValueError` if a replicated operator command has a bad target or number."""
    scope = [each for each in (record.name, record.address) if each]
    check_names("the target of an operator's command", *(scope or [""]))
    for cause in record.causes:
        check_range(cause.timestamp, cause.at_a_time)


def check_replay(history: EventHistory) -> None:
    """Validate a response with past events."""
    before = 0
    for event in history.events:
        body = event.body
        check_range(
            event.number - before - 1,
            event.number,
            event.restarts,
            body.now_s,
            maximum=PUBLISHED_MAX,
        )
        check_range(body.pid, maximum=CODE_MAX if body.state in PID_STATES else 0)
        before = event.number
        check_process_names("a group or process name", body.group, body.name)
        check_texts(event.reason)
        _check_expected(body.state, body.expected)
        if body.address != history.address:
            raise InvalidValueError(
                f"an event of {body.address} is listed among the events of {history.address}"
            )
        _check_exit(event.exit)


def check_table_message(message: TableMessage, wall_ns: int) -> None:
    """Validate a message about the assignment table. `wall_ns` is the current POSIX time."""
    if isinstance(message, LargeCall):
        check_call(message.call)
        return
    epoch = message.promise if isinstance(message, TableState) else message.epoch
    if epoch is not None:
        _check_version(Version(epoch.epoch), wall_ns)
    if isinstance(message, TableUpdate):
        check_batch(message.batch, wall_ns)
    elif message.version is not None:
        _check_version(message.version, wall_ns)


def check_batch(batch: Batch, wall_ns: int) -> None:
    """Validate a batch of changes to the assignment table. `wall_ns` is the current POSIX time."""
    _check_version(batch.version, wall_ns)
    for record in batch.records:
        _check_table_record(record)
        if not is_plausible_table_record(record, wall_ns):
            raise InvalidValueError("a counter or timestamp is too far in the future")


def _check_version(version: Version, wall_ns: int) -> None:
    if not is_plausible_counter(version.epoch, wall_ns):
        raise InvalidValueError("the epoch is too high")


def _check_table_record(record: TableRecord) -> None:
    match record:
        case Assignment():
            # A stricter limit than that of reports would let one report block every commit.
            _check_namespec(record.namespec)
            check_range(record.restart_attempts)
            for run in (record.run, *record.others):
                check_range(run.failures, run.replaced_after_ms)
                check_range(run.run_id, run.generation, run.round, run.ended_at, run.stop_wait_s)
                check_range(run.self_fence_s, maximum=SELF_FENCE_MAX_S)
        case DesiredState():
            check_range(record.timestamp)
        case DirectorRecord():
            _check_directors(record)
        case RulesRecord():
            check_texts(record.digest, record.file)
        case HostRecord(machine=Machine() as machine):
            _check_machine(machine)
        case VoterRecord():
            check_names("the list of voters", *([host for host, _ in record.voters] or [""]))


def _check_tap_record(record: TapRecord) -> None:
    check_names("the boot ID in a state update", record.boot)
    check_range(record.seq, maximum=PUBLISHED_MAX)
    match record:
        case ProcessChanged():
            check_range(record.wall_ns)
            check_range(record.number, record.restarts, maximum=PUBLISHED_MAX)
            check_range(record.pid, maximum=CODE_MAX)
            check_process_names("a group or process name", record.group, record.name)
            _check_cause(record.cause)
            _check_expected(record.state, record.expected)
            _check_exit(record.exit)
            if record.report is not None:
                _check_reports((record.report,))
                if record.report.namespec != f"{record.group}:{record.name}":
                    raise InvalidValueError("a process event carries another program's report")
        case ReportsChanged(reports=reports):
            _check_reports(reports)
        case GroupAdded(group=group, processes=processes):
            check_process_names("a group name", group)
            check_process_list(processes)
        case GroupRemoved(group=group):
            check_process_names("a group name", group)
            _check_reports(record.reports)
        case GroupsReset(processes=processes):
            check_process_list(processes)
            _check_reports(record.reports)
            check_range(record.reports_seq, maximum=PUBLISHED_MAX)


def _check_namespec(namespec: str) -> None:
    group, _, process = namespec.partition(":")
    check_process_names("a group or process name", group, process)


def _check_reports(reports: Sequence[ProgramReport]) -> None:
    if len(reports) > REPORTS_MAX:
        raise InvalidValueError(f"the host has run more than {REPORTS_MAX} different processes")
    for report in reports:
        _check_namespec(report.namespec)
        check_range(report.highest_run_id)
        if report.defect_detail or report.doubts:
            check_range(len(report.doubts), maximum=DOUBTS_MAX)
            check_texts(report.defect_detail, *(each.subject for each in report.doubts))
        if report.run is not None:
            _check_run(report.run)


def _check_run(run: Run) -> None:
    check_names("the incarnation of a run", run.incarnation)
    check_range(run.run_id, run.generation, run.round, run.stopped_at, run.suspended_ns)
    check_range(run.self_fence_s, maximum=SELF_FENCE_MAX_S)
    check_range(run.fence_change, maximum=PUBLISHED_MAX)  # the master counts on from there
    check_range(run.execution, run.health_restarts, run.failures, run.silent_ms)
    check_texts(run.error, run.health_reason)
    if run.phase in CONCLUDED_PHASES:
        raise InvalidValueError(f"a host reports a run as {run.phase}, which only the master may")
    if run.phase in ACTIVE_PHASES and not run.is_alive:
        raise InvalidValueError(f"a run is reported as {run.phase}, but not as alive")
    if run.health and run.phase not in ACTIVE_PHASES:
        raise InvalidValueError(f"a run is reported as {run.phase}, but also as {run.health.name}")


def _check_processes(processes: Iterable[ProcessInfo]) -> None:
    for process in processes:
        try:
            check_range(process.event_ns)
            check_range(process.restarts, maximum=PUBLISHED_MAX)
            check_range(process.pid, maximum=CODE_MAX)
            timing = process.timing
            check_range(timing.startsecs, timing.startretries, timing.stopwaitsecs)
            check_range(process.index or 0)
            check_process_names("a group or process name", process.group, process.name)
            check_texts(process.program, process.floating_ip)
            check_names("the digest of a group", process.digest or "unknown")
            if (rules := process.rules) is not None:
                check_range(len(rules.requires), maximum=LOADED_ENTRIES_MAX)
                check_texts(*rules.requires, rules.schedule, rules.timezone)
            _check_cause(process.why)
            _check_expected(process.state, process.expected)
            _check_exit(process.exit)
        except InvalidValueError as error:
            raise InvalidValueError(f"{error} in the process {process.namespec[:80]!r}") from None


def _check_cause(cause: ProcessCause) -> None:
    check_texts(cause.text, cause.details)
    _check_previous_address(cause)


def _check_previous_address(cause: ProcessCause) -> None:
    if cause.previous_address:
        check_names("the previous host of a process", cause.previous_address)


def _check_expected(state: ProcessState, expected: bool) -> None:
    if not expected and state is not ProcessState.EXITED:
        raise InvalidValueError(
            f"a process is marked as having exited unexpectedly, but its state is {state.name}"
        )


def _check_exit(exit_facts: ExitFacts | None) -> None:
    if exit_facts is not None:
        check_range(exit_facts.code or 0, exit_facts.signal or 0, maximum=CODE_MAX)
        check_range(exit_facts.run_time_ms or 0, maximum=PUBLISHED_MAX)
        check_texts(exit_facts.spawn_error)
