"""Checks of the values inside an envelope, beyond their types.

Invariants: a number is a count or a date, never negative, and fits 63 bits; a name is never
empty. A field may be '' here if its own docstring allows that. Texts that are stored with every
event are short.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final

from supvisors.core.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    PeerSnapshot,
    ProcessChanged,
    ReportsChanged,
    StreamRecord,
    TapRecord,
)
from supvisors.core.messages import (
    Backup,
    Batch,
    Call,
    Heartbeat,
    HostLost,
    HostRecovered,
    HostSets,
    LargeCall,
    NameClaim,
    NameMessage,
    Past,
    PastWanted,
    Request,
    RosterEntry,
    TableMessage,
    TableState,
    TableUpdate,
    Version,
    Vote,
)
from supvisors.core.plausibility import is_count, is_plausible_table_record
from supvisors.core.records import (
    Assignment,
    DesiredState,
    DirectorRecord,
    HostRecord,
    Machine,
    RulesRecord,
    TableRecord,
    VoterRecord,
)
from supvisors.model import (
    DIRECTORS_MAX,
    PID_STATES,
    TEXT_LENGTH_MAX,
    ConciliationStrategy,
    ExitFacts,
    ProcessInfo,
    ProcessState,
    StartingStrategy,
)
from supvisors.runs import (
    ACTIVE_PHASES,
    CONCLUDED_PHASES,
    REPORTS_MAX,
    SELF_FENCE_MAX_S,
    ProgramReport,
    Run,
)

NUMBER_MAX: Final = 2**63 - 1
#: The bounds of the event interface (wire/README.md): clients refuse a snapshot or a page as a
#: whole for one number above them. The second one is of process ids, exit codes and signals.
PUBLISHED_MAX: Final = 2**53 - 1
CODE_MAX: Final = 2**31 - 1
#: Longest name of anything, in characters.
NAME_LENGTH_MAX: Final = 1_000
#: Longest text about a process. Agents cut what Supervisor says at a quarter of it.
PEER_TEXT_LENGTH_MAX: Final = 4 * TEXT_LENGTH_MAX
#: A set of addresses, as `core/state/mask.py` writes it; no list has 100,000 of them.
_MASK: Final = re.compile(r"[0-9]{1,5}(,[0-9]{1,5}){0,7}|x[0-9a-f]{1,25000}")
#: The name of an address or a host, as `config/addresslist.py` takes them.
ADDRESS_NAME: Final = re.compile(r"\w[\w.-]{0,252}|[0-9a-f:.]*:[0-9a-f:.]{1,43}")
#: An IP address or a MAC address, or '' for none.
_NETWORK_ADDRESS: Final = re.compile(r"[0-9a-f:.]{0,64}")
#: The highest `internal_port`: the witness is four above it.
PORT_MAX: Final = 65_531
#: Of how many processes, applications or addresses a request is, by its verb; -1 for any number.
_NAMED: Final = {
    "start_application": 1,
    "stop_application": 1,
    "restart_application": 1,
    "start_process": -1,
    "restart_process": -1,
    "rolling_restart": -1,
    "stop_process": -1,
    "move": -1,
    "keep": -1,
    "enable": -1,
    "disable": -1,
    "promote": 1,
    "demote": 1,
    "drain": 1,
    "undrain": 1,
    "add_address": 1,
    "remove_address": -1,
    "replace_address": 1,
}


class InvalidValueError(Exception):
    """A value that no agent sends."""


def count(*numbers: int, most: int = NUMBER_MAX) -> None:
    """Refuse a number that is negative or does not fit."""
    for number in numbers:
        if not 0 <= number <= most:
            raise InvalidValueError(f"{number} is out of range")


def word(what: str, *words: str) -> None:
    """Refuse an empty name, and one that is too long."""
    for each in words:
        if not 0 < len(each) <= NAME_LENGTH_MAX:
            raise InvalidValueError(f"{what} is too long" if each else f"{what} is empty")


def text(*texts: str) -> None:
    """Refuse a text about a process that is too long."""
    if any(len(each) > PEER_TEXT_LENGTH_MAX for each in texts):
        raise InvalidValueError("a process description is too long")


def name(what: str, *names: str) -> None:
    """Refuse a name of a group or a process that no Supervisor configuration can give."""
    word(what, *names)
    if any(":" in each for each in names):
        raise InvalidValueError(f"{what} contains a colon")


def masks(*texts: str) -> None:
    """Refuse what is no set of addresses."""
    for each in texts:
        if each and _MASK.fullmatch(each) is None:
            raise InvalidValueError(f"{each[:40]!r} is not a valid set of hosts")


def check_heartbeat(heartbeat: Heartbeat) -> None:
    """Refuse a beat that no agent sends."""
    count(
        heartbeat.number,
        heartbeat.grace_s,
        heartbeat.obeyed,
        heartbeat.absences_sum,
        heartbeat.desired_version,
    )
    count(heartbeat.table_batch, *heartbeat.roster or ())
    count(heartbeat.lease_s, most=SELF_FENCE_MAX_S)
    count(heartbeat.directors_stamp)
    if heartbeat.directors is not None:
        word("the list of directors", *(heartbeat.directors.names or [""]))
        _check_directors(heartbeat.directors)
    if heartbeat.endpoint is not None:
        _check_endpoint(*heartbeat.endpoint)
    if heartbeat.machine is not None:
        _check_machine(heartbeat.machine)
    if heartbeat.heard or heartbeat.running or heartbeat.unknown:
        word("a host name in a heartbeat", *heartbeat.heard, *heartbeat.running, *heartbeat.unknown)
    if (sets := heartbeat.peers) is not None:
        masks(sets.unheard, sets.late, sets.unlisted, sets.silent, sets.unknown)
    if heartbeat.vote is not None:
        _check_vote(heartbeat.vote)
    word("the name of a removed host", *heartbeat.removed)
    for fence in heartbeat.fences:
        count(fence.generation)
        word("the name of a fenced host", fence.address)
    if heartbeat.ending is not None:
        word("the request ID of a shutdown or restart", heartbeat.ending.cause.request)
        count(heartbeat.ending.cause.timestamp, heartbeat.ending.cause.at_a_time)
    for absence in heartbeat.absences:
        count(absence.stamp)
        word(
            "the name of a host marked as absent, or of the user who marked it",
            absence.address,
            absence.by,
        )


def check_name_message(message: NameMessage) -> None:
    """Reject a claim or a verdict that no agent sends."""
    if isinstance(message, NameClaim):
        _check_machine(message.machine)
        return
    _check_machine(message.claimant)
    if message.holder is not None:
        _check_machine(message.holder)
    elif message.decision != "granted":
        raise InvalidValueError("a name without a holder cannot be denied")


def _check_machine(machine: Machine) -> None:
    word("the ID of a supervisord", machine.run)
    count(machine.port, most=PORT_MAX)
    if not _NETWORK_ADDRESS.fullmatch(machine.ip) or not _NETWORK_ADDRESS.fullmatch(
        machine.hardware
    ):
        raise InvalidValueError("the IP address or MAC address of a machine is invalid")


def check_call(call: Call) -> None:
    """Refuse a call that no agent makes."""
    word("the call ID or agent ID", call.call_id, call.agent_boot)
    if call.verb in ("start", "stop", "tail"):
        word("the process name in a remote call", call.namespec)
    if (call.verb == "request") != (call.request is not None):
        raise InvalidValueError(
            "a call with the action 'request' must carry a request, and other calls must not"
        )
    if call.verb in ("restart", "shutdown") and call.leader is None:
        raise InvalidValueError("a restart or shutdown of supervisord must come from the master")
    if call.verb in ("confirm", "renew") and call.leader is None:
        raise InvalidValueError("a call about a lease must come from the master")
    if call.request is not None:
        _check_request(call.request)
        _check_documents(call.request)
    for record in call.desired:
        check_desired(record)
    _check_run_command(call)
    count(call.heartbeat, call.timeout_s)
    if call.leader is not None:
        _check_vote(call.leader)


def _check_run_command(call: Call) -> None:
    if call.run is None:
        if call.verb == "cancel":
            raise InvalidValueError("a call with the action 'cancel' must name a run")
        return
    if call.verb not in ("start", "stop", "cancel"):
        raise InvalidValueError(f"a call with the action '{call.verb}' must not name a run")
    _check_namespec(call.namespec)  # the host repeats it in its report
    word("the incarnation of a run", call.run.incarnation)
    count(call.run.run_id, call.run.generation, call.run.round)
    count(call.run.self_fence_s, most=SELF_FENCE_MAX_S)


def _check_request(request: Request) -> None:
    """Refuse what no operator can have asked for."""
    count(request.at_a_time)
    word("a name in a request", *request.names)
    wanted = _NAMED.get(request.verb, 0)
    if len(request.names) != wanted and not (wanted < 0 and request.names):
        raise InvalidValueError(f"wrong number of names ({len(request.names)}) for {request.verb}")
    known = ConciliationStrategy if request.verb == "conciliate" else StartingStrategy
    if request.strategy not in {each.value for each in known} | {""}:
        raise InvalidValueError(f"unknown strategy for {request.verb}")
    if request.verb in ("move", "keep") and not request.address:
        raise InvalidValueError(f"{request.verb} without a host")
    if request.verb == "promote":
        word("the public key of a promoted host", request.argument or "none")
    if request.verb == "conciliate" and not request.strategy:
        raise InvalidValueError("conciliate without a strategy")
    if (request.verb == "add_address") != (request.entry is not None):
        raise InvalidValueError(
            "an 'add_address' request must carry a host list entry, and other requests must not"
        )
    if request.entry is not None:
        _check_entry(request.entry)
        if request.entry.name != request.names[0] or request.entry.removed:
            raise InvalidValueError("the host list entry does not match the host to add")


def _check_documents(request: Request) -> None:
    if (request.verb == "apply_rules") != (request.rules is not None):
        raise InvalidValueError("an 'apply_rules' request must carry rules, and others must not")
    if request.rules is not None:
        _check_table_record(request.rules)
    if (request.verb == "restore") != (request.backup is not None):
        raise InvalidValueError("a 'restore' request must carry a backup, and others must not")
    if request.backup is not None:
        check_backup(request.backup)


def check_backup(backup: Backup) -> None:
    """Reject a backup that no agent writes."""
    count(backup.cluster_id, backup.taken_ns)
    for entry in backup.roster:
        _check_entry(entry)
    for fence in backup.fences:
        count(fence.generation)
        word("the name of a fenced host", fence.address)
    for record in backup.desired:
        check_desired(record)
    for assignment in backup.completed:
        _check_table_record(assignment)
    if backup.rules is not None:
        _check_table_record(backup.rules)


def _check_entry(entry: RosterEntry) -> None:
    """Refuse what no operator can write; names become those of files, and of subjects."""
    count(entry.slot, entry.stamp)
    word(
        "the public key of a listed host, or the name of the user who listed it",
        entry.key or "none",
        entry.by or "nobody",
    )
    _check_endpoint(entry.host, entry.port)
    if ADDRESS_NAME.fullmatch(entry.name) is None:
        raise InvalidValueError(f"{entry.name[:40]!r} is not a valid name for a host")


def _check_directors(record: DirectorRecord) -> None:
    count(record.stamp)
    if len(record.names) > DIRECTORS_MAX or len(set(record.names)) < len(record.names):
        raise InvalidValueError("the list of directors is too long, or names a host twice")
    for each in record.directors:
        _check_entry(RosterEntry(each.name, 0, each.host, each.port, each.key))


def _check_endpoint(host: str, port: int) -> None:
    if ADDRESS_NAME.fullmatch(host) is None or not 0 < port <= PORT_MAX:
        raise InvalidValueError(f"{host[:40]!r} and {port} are not a valid host and port")


def check_hosts(hosts: HostSets | None) -> None:
    """Refuse sets of hosts that no agent writes."""
    if hosts is not None:
        masks(hosts.lost, hosts.silent)
        count(hosts.rules_timestamp)


def check_list(peer_list: PeerSnapshot) -> None:
    """Refuse a list that no agent sends."""
    count(peer_list.tap_seq, peer_list.tap_number, most=PUBLISHED_MAX)
    check_hosts(peer_list.left_out)
    for entry in peer_list.roster:
        _check_entry(entry)
    _check_processes(peer_list.processes)
    _check_reports(peer_list.reports)
    count(peer_list.reports_seq, most=PUBLISHED_MAX)
    for change in peer_list.recent:
        check_record(change)
    count(peer_list.timestamp)
    if peer_list.rules is not None:
        _check_table_record(peer_list.rules)
    for location in peer_list.locations:
        word("the program or host of a location", location.namespec, location.address)
        count(location.stopped_at)
    said: tuple[StreamRecord, ...] = (*peer_list.lost, *peer_list.silent, *peer_list.desired)
    for record in said:
        check_record(record)


def check_record(record: StreamRecord) -> None:
    """Refuse a record that no agent sends."""
    match record:
        case DesiredState():
            check_desired(record)
        case HostLost():
            word("the host name in a state update", record.address)
            count(record.heartbeat, record.at_ns)
            _check_processes(record.processes)
        case HostRecovered():
            word("the host name in a state update", record.address)
        case _:
            word("the host name in a state update", record.address)
            _check_tap_record(record)


def check_desired(record: DesiredState) -> None:
    """Refuse desired state that no agent writes."""
    scope = [each for each in (record.name, record.address) if each]
    word("the target of an operator's command", *(scope or [""]))
    for cause in record.causes:
        count(cause.timestamp, cause.at_a_time)


def check_wanted(wanted: PastWanted) -> None:
    """Refuse a question about the past that no agent asks."""
    word("the host name or boot ID", wanted.address, wanted.boot)
    count(wanted.number, wanted.after)


def check_past(past: Past) -> None:
    """Refuse an answer about the past that no agent gives."""
    word("the host name", past.address)
    count(past.number)
    for boot, number in past.lives:
        word("the boot ID", boot)
        count(number, most=PUBLISHED_MAX)
    before = 0
    for event in past.events:
        body = event.body
        count(
            event.number - before - 1, event.number, event.restarts, body.now_s, most=PUBLISHED_MAX
        )
        count(body.pid, most=CODE_MAX if body.state in PID_STATES else 0)
        before = event.number
        name("a group or process name", body.group, body.name)
        text(event.reason)
        _check_expected(body.state, body.expected)
        if body.address != past.address:
            raise InvalidValueError(
                f"an event of {body.address} is listed among the events of {past.address}"
            )
        _check_exit(event.exit)


def check_table_message(message: TableMessage, wall_ns: int) -> None:
    """Reject a table message that no agent sends. `wall_ns` is the current POSIX time."""
    if isinstance(message, LargeCall):
        check_call(message.call)
        return
    epoch = message.promise if isinstance(message, TableState) else message.epoch
    if epoch is not None:
        _check_vote(epoch)
        _check_version(Version(epoch.epoch), wall_ns)
    if isinstance(message, TableUpdate):
        check_batch(message.batch, wall_ns)
    elif message.version is not None:
        _check_version(message.version, wall_ns)
    if isinstance(message, TableState):
        word("the disk ID", message.disk or "none")


def check_batch(batch: Batch, wall_ns: int) -> None:
    """Reject a batch that no master writes."""
    _check_version(batch.version, wall_ns)
    for record in batch.records:
        _check_table_record(record)
        if not is_plausible_table_record(record, wall_ns):
            raise InvalidValueError("a counter or timestamp is too far in the future")


def _check_version(version: Version, wall_ns: int) -> None:
    count(version.epoch, version.number)
    if not is_count(version.epoch, wall_ns):
        raise InvalidValueError("the epoch is too high")


def _check_table_record(record: TableRecord) -> None:
    match record:
        case Assignment():
            # A stricter limit than that of reports would let one report block every commit.
            _check_namespec(record.namespec)
            for run in (record.run, *record.others):
                count(run.run_id, run.generation, run.round, run.ended_at, run.stop_wait_s)
                count(run.self_fence_s, most=SELF_FENCE_MAX_S)
        case DesiredState():
            count(record.timestamp)
        case DirectorRecord():
            _check_directors(record)
        case RulesRecord():
            count(record.timestamp, record.applied_ns)
            text(record.digest, record.file)
        case HostRecord(machine=Machine() as machine):
            _check_machine(machine)
        case VoterRecord():
            word("the list of voters", *([host for host, _ in record.voters] or [""]))


def _check_vote(vote: Vote) -> None:
    count(vote.epoch)
    word("the host name or boot ID in a vote", vote.address, vote.boot)


def _check_tap_record(record: TapRecord) -> None:
    word("the boot ID in a state update", record.boot)
    count(record.seq, most=PUBLISHED_MAX)
    match record:
        case ProcessChanged():
            count(record.wall_ns)
            count(record.number, record.restarts, most=PUBLISHED_MAX)
            count(record.pid, most=CODE_MAX)
            name("a group or process name", record.group, record.name)
            text(record.cause)
            _check_expected(record.state, record.expected)
            _check_exit(record.exit)
            if record.report is not None:
                _check_reports((record.report,))
                if record.report.namespec != f"{record.group}:{record.name}":
                    raise InvalidValueError("a process event carries another program's report")
        case ReportsChanged(reports=reports):
            _check_reports(reports)
        case GroupAdded(group=group, processes=processes):
            name("a group name", group)
            _check_processes(processes)
        case GroupRemoved(group=group):
            name("a group name", group)
            _check_reports(record.reports)
        case GroupsReset(processes=processes):
            _check_processes(processes)
            _check_reports(record.reports)
            count(record.reports_seq, most=PUBLISHED_MAX)


def _check_namespec(namespec: str) -> None:
    group, _, process = namespec.partition(":")
    name("a group or process name", group, process)


def _check_reports(reports: Sequence[ProgramReport]) -> None:
    if len(reports) > REPORTS_MAX:
        raise InvalidValueError(f"a host reports more than {REPORTS_MAX} programs")
    for report in reports:
        _check_namespec(report.namespec)
        count(report.highest_run_id)
        if report.run is not None:
            _check_run(report.run)


def _check_run(run: Run) -> None:
    word("the incarnation of a run", run.incarnation)
    count(run.run_id, run.generation, run.round, run.stopped_at)
    count(run.self_fence_s, most=SELF_FENCE_MAX_S)
    text(run.error)
    if run.phase in CONCLUDED_PHASES:
        raise InvalidValueError(f"a host reports a run as {run.phase}, which only the master may")
    if run.phase in ACTIVE_PHASES and not run.is_alive:
        raise InvalidValueError(f"a run is reported as {run.phase}, but not as alive")


def _check_processes(processes: Iterable[ProcessInfo]) -> None:
    for process in processes:
        count(process.event_ns)
        count(process.restarts, most=PUBLISHED_MAX)
        count(process.pid, most=CODE_MAX)
        timing = process.timing
        count(timing.startsecs, timing.startretries, timing.stopwaitsecs)
        name("a group or process name", process.group, process.name)
        text(process.cause)
        _check_expected(process.state, process.expected)
        _check_exit(process.exit)


def _check_expected(state: ProcessState, expected: bool) -> None:
    if not expected and state is not ProcessState.EXITED:
        raise InvalidValueError(
            f"a process is marked as having exited unexpectedly, but its state is {state.name}"
        )


def _check_exit(exit_facts: ExitFacts | None) -> None:
    if exit_facts is not None:
        count(exit_facts.code or 0, exit_facts.signal or 0, most=CODE_MAX)
        count(exit_facts.run_time_ms or 0, most=PUBLISHED_MAX)
        text(exit_facts.spawn_error)
