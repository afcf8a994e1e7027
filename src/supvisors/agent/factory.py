"""Builds and starts the `Agent`.

Everything that can fail or has to wait happens here: reading the configuration, locking `state_dir`
and binding the ports. The constructor of `Agent` then receives adapters that are already open.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import os
import secrets

import zmq

from supvisors import __version__
from supvisors.agent.agent import EXIT_GONE, Agent, CurrentConfig
from supvisors.agent.input_trace import InputTrace
from supvisors.agent.membership.director_role import with_public_keys
from supvisors.agent.network.engines import interest_of, make_engine
from supvisors.agent.network.input_limits import input_limit
from supvisors.agent.network.liveness_monitor import LivenessMonitor
from supvisors.agent.network.peers import PeerBus
from supvisors.agent.startup import (
    StartupError,
    keys_in,
    lock_state_dir,
    open_engine,
    open_events,
    open_log,
    prepare_state_dir,
    raise_resource_limits,
    read_directors,
    read_roster,
    read_rules,
    read_settings,
)
from supvisors.agent.stored_rules.rules_source import RulesSource
from supvisors.agent.supervisord.tap_frames import CallFrame, HelloFrame
from supvisors.agent.supervisord.tap_link import TapLink
from supvisors.bus import LocalAgent, NatsFact, ResponseCallback
from supvisors.config import Settings, digests, shared_options
from supvisors.core import Core, CoreOptions, PeerLimits, Policy
from supvisors.core.protocol.inputs import (
    BusInput,
    HolderResponded,
    NatsLink,
    PeerSnapshot,
    ProbeReport,
)
from supvisors.core.protocol.messages import Digests, HostSets
from supvisors.daemon.log import Log
from supvisors.daemon.mapped_position import MappedPosition
from supvisors.daemon.receive_guard import ReceiveGuard, reserve_timer_signal
from supvisors.files.writing import write_file
from supvisors.formats.versions import WRITER_FILE, later_writer, own_writer_record
from supvisors.rules.self_fence import auto_s
from supvisors.storage.saved_records import SavedRecords
from supvisors.supervision import event_marker

#: The delay between binding the event port and publishing the first event. It lets subscribers that
#: were waiting for the port connect in time to receive the state INITIALIZATION.
FIRST_PUBLICATION_DELAY_S = 0.3


async def start_agent(
    *,
    tap_path: str,
    position: MappedPosition,
    control_socket_path: str | None,
    trace: InputTrace | None,
    log: Log,
    exit_status: asyncio.Future[int],
) -> Agent:
    """Connect to supervisord, build the agent from its options, and start it.

    Args:
        position: stores which of supervisord's events was handled last.
        control_socket_path: None if this host has no HTTP server.
        exit_status: receives the exit status of the process when the agent has to exit.

    Raises:
        TapError: supervisord does not respond.
        StartupError: the agent cannot run with these options. This was reported to supervisord.
    """
    inbox = _Inbox(log, exit_status)
    link = TapLink(
        tap_path, position, log, inbox.on_call, inbox.on_supervisord_died, exit_status.done
    )
    hello = await link.open()

    try:
        agent = await _build(hello, link, inbox, trace=trace, log=log, exit_status=exit_status)
    except StartupError as error:
        link.report_startup_error(str(error), is_temporary=error.is_temporary)
        await asyncio.sleep(0)  # let the event loop send the report before the connection closes
        link.close()
        raise

    log.use_threads()
    agent.report_ready()
    await asyncio.sleep(FIRST_PUBLICATION_DELAY_S)
    inbox.agent = agent
    await agent.start(inbox.nats_link, control_socket_path)
    return agent


class _Inbox:
    """Receives the callbacks of adapters that are opened before the agent, and forwards them.

    Attributes:
        agent: None until the agent starts.
        nats_link: the latest state of the NATS connection that was reported before the start.
    """

    def __init__(self, log: Log, exit_status: asyncio.Future[int]) -> None:
        self._log = log
        self._exit_status = exit_status
        self.agent: Agent | None = None
        self.nats_link: NatsLink | None = None

    def on_call(self, call: CallFrame) -> None:
        assert self.agent is not None, "the tap link queues calls until the agent starts"
        self.agent.handle_call(call)

    def on_supervisord_died(self) -> None:
        self._log.write("critical", "supervisord has died")
        if self.agent is not None:
            self.agent.handle_supervisord_death()
        elif not self._exit_status.done():
            self._exit_status.set_result(EXIT_GONE)

    def on_peer_input(self, fact: BusInput | ProbeReport | HolderResponded) -> None:
        # An earlier input can be dropped, because the peer's next heartbeat repeats it.
        if self.agent is not None:
            self.agent.handle(fact)

    def on_nats_input(self, fact: NatsFact) -> None:
        if self.agent is not None:
            self.agent.handle(fact)
        elif isinstance(fact, NatsLink):
            self.nats_link = fact

    def on_member_request(self, member: str, request: bytes, respond: ResponseCallback) -> None:
        if self.agent is not None:
            self.agent.serve_member(member, request, respond)


async def _build(
    hello: HelloFrame,
    link: TapLink,
    inbox: _Inbox,
    *,
    trace: InputTrace | None,
    log: Log,
    exit_status: asyncio.Future[int],
) -> Agent:
    """Read the configuration and the saved state, and open the ports; may raise `StartupError`."""
    reserve_timer_signal()  # before the first thread is started
    configured = read_settings(hello, log)
    open_log(configured, hello, log)
    records = SavedRecords(configured.state_dir, log)
    state_dir = prepare_state_dir(configured, hello)  # before any file in it is trusted
    state_lock = lock_state_dir(configured, hello)
    settings, saved_directors = read_directors(configured, records, log)
    settings, roster, missing_hosts = read_roster(settings, hello, records, state_dir.keys, log)
    config = CurrentConfig(settings, roster, saved_directors, missing_hosts)
    guard = _start_receive_guard(config)

    stored_rules = records.load_rules()
    file_rules = read_rules(settings, hello, log, is_needed=not stored_rules.timestamp)
    rules = RulesSource(lambda: config.settings, file_rules, stored_rules)

    if settings is not configured:  # the saved roster may have other hosts, which need keys too
        state_dir = prepare_state_dir(settings, hello)
    keys = keys_in(state_dir, log)
    zmq_context = zmq.Context()
    raise_resource_limits(settings, hello, zmq_context, keys)

    incarnation = secrets.token_hex(8)
    liveness = LivenessMonitor(settings, hello.probe_secret, link, inbox.on_peer_input, log)
    core = Core(
        [entry.name for entry in roster],
        settings.local.name,
        _core_options(settings, hello),
        incarnation=incarnation,
        digests=dataclasses.replace(_digests(settings), rules=file_rules.digest),
        rules=file_rules,
        parse_rules=rules.rules_for_core,
        restore_rules=rules.restore,
        why_not_hosts=rules.why_not_hosts,
        probe_secret=liveness.secret,
    )
    _mark_state_dir(settings.state_dir)
    events = await open_events(settings, hello, keys, log)
    events.hold()

    def snapshot_for_peer(address: str, had: HostSets | None = None, /) -> PeerSnapshot | None:
        snapshot = core.peer_list(address, had)
        if snapshot is not None and snapshot.roster and had is not None and had.member:
            return with_public_keys(settings.local.name, engine.host_keys(), snapshot)
        return snapshot

    local_agent = LocalAgent(
        incarnation,
        snapshot_for_peer,
        inbox.on_peer_input,
        events.recall,
        inbox.on_member_request,
        inbox.on_nats_input,
        interest_of(settings),
        settings.directors,
        core.own_name,
    )
    engine, event_store = await open_engine(
        settings, hello, lambda: make_engine(settings, zmq_context, keys, local_agent, log)
    )
    return Agent(
        hello=hello,
        link=link,
        config=config,
        core=core,
        records=records,
        rules=rules,
        events=events,
        peers=PeerBus(settings.local.name, engine, event_store, local_agent, liveness),
        event_store=event_store,
        zmq_context=zmq_context,
        guard=guard,
        state_lock=state_lock,
        trace=trace,
        log=log,
        exit_status=exit_status,
    )


def _mark_state_dir(directory: str | None) -> None:
    """Write the event marker, and the name of this version for an earlier one after a downgrade."""
    if directory is None:
        return
    with contextlib.suppress(OSError):  # the journal reports a faulty disk
        event_marker.mark_open(directory)  # in an existing directory, the plugin has opened it
        if not later_writer(directory):
            write_file(os.path.join(directory, WRITER_FILE), own_writer_record())


def _start_receive_guard(config: CurrentConfig) -> ReceiveGuard:
    """Start the thread that limits the memory used by incoming messages.

    If that thread fails, the agent exits.
    """
    loop = asyncio.get_running_loop()

    def on_failure(error: Exception) -> None:
        context = {
            "message": "the thread that limits how much memory incoming messages use failed",
            "exception": error,
        }
        loop.call_soon_threadsafe(loop.call_exception_handler, context)

    guard = ReceiveGuard(lambda *connection: input_limit(config.settings, *connection))
    guard.start(on_failure)
    return guard


def _core_options(settings: Settings, hello: HelloFrame) -> CoreOptions:
    return CoreOptions(
        PeerLimits(
            settings.tick_period_s,
            settings.inactivity_ticks,
            settings.synchro_timeout_s,
            settings.auto_fence,
        ),
        None if settings.quorum_follows else settings.quorum,
        settings.directors,
        Policy(settings.starting_strategy, settings.conciliation_strategy, settings.extra_args),
        is_batched=True,
        topology=settings.topology,
        endpoint=(settings.local.host, settings.internal_port) if settings.servers else None,
        changed_digests=_digests(settings, is_growing=True),
        consoles=settings.consoles,
        labels=settings.labels,
        core=settings.core,
        auto_fence_s=auto_s(settings),
        has_guard=bool(hello.permit_socket),
        digests_without_directors=_digests(dataclasses.replace(settings, directors=())),
    )


def _digests(settings: Settings, *, is_growing: bool = False) -> Digests:
    hashes = digests(settings, is_growing=is_growing)
    options = shared_options(settings, is_growing=is_growing)
    return Digests(*hashes, options=options, version=__version__)
