"""Creates the components of the plugin and connects them to supervisord."""

from __future__ import annotations

import errno
import os
import platform
import socket
from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Any, cast

from supervisor import events
from supervisor.medusa.http_server import http_server
from supervisor.options import VERSION
from supervisor.process import Subprocess

from supvisors import __version__
from supvisors.domain.runs import ProgramReport
from supvisors.plugin.actions import SupervisorActions, failed
from supvisors.plugin.config import config_hook
from supvisors.plugin.config.own_instance import own_instance
from supvisors.plugin.config.rule_sections import sections_of
from supvisors.plugin.control.fitness import Fitness
from supvisors.plugin.control.forking import fork_stoppable
from supvisors.plugin.control.process_hooks import hooks_of, monotonic_ns
from supvisors.plugin.control.run_control import RunControl
from supvisors.plugin.guard import Guard
from supvisors.plugin.main_loop.stale_descriptors import unregister_stale_descriptors
from supvisors.plugin.main_loop.wake import Wakeups
from supvisors.plugin.own_programs.agent_program import AgentProgram, is_own_program
from supvisors.plugin.own_programs.http_program import HttpProgram
from supvisors.plugin.recovery.liveness_file import ProbeFile
from supvisors.plugin.recovery.orphans import Takeover
from supvisors.plugin.recovery.pid_table import PidTable
from supvisors.plugin.rpc.access import INET, UNIX, RpcAccess, read_access
from supvisors.plugin.rpc.callers import register_server
from supvisors.plugin.rpc.forwarding import PendingCalls
from supvisors.plugin.tap.ring import TAP_VERSION
from supvisors.plugin.tap.runtime_directory import RuntimeDirectory
from supvisors.plugin.tap.server import CommandConnection, StreamOrigin, TapListener
from supvisors.plugin.tap.tap import Tap
from supvisors.plugin.update.group_update import GroupUpdate
from supvisors.supervision import fence_guard
from supvisors.supervision.dispatcher import SocketMap
from supvisors.supervision.liveness_probe import ProbePort
from supvisors.supervision.run_json import instructions_from_json
from supvisors.text.expansion import without_environment

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: The entry for `TapListener` in supervisord's list of HTTP servers. `family` is None so that
#: Supervisor does not treat it as a unix or inet server.
SERVER_CONFIG = {"family": None, "section": config_hook.SECTION}
#: The agent counts as down after this time without a heartbeat. It may also have failed to pass
#: on the changes of this long before its last heartbeat.
AGENT_SILENCE_S = 5.0


class Assembly:
    """Owns all components of the plugin for one supervisord, across its reloads."""

    def __init__(self, guard: Guard) -> None:
        self._guard = guard
        self._program = AgentProgram(guard)
        self._http_program = HttpProgram(guard)
        self._directory = RuntimeDirectory(guard, self._program.uid)
        self._pid_table = PidTable(guard)
        self._probe_file = ProbeFile(guard, lambda: self._pid_table.secret_path)

        self.runs = RunControl(
            guard,
            config_hook.BOOT,
            lambda: self._commands() is not None,
            self._read_renewals,
            self._pid_table.usable_directory,
            self._forward_trigger,
        )
        self._fitness = Fitness(guard, self.runs.tracker, fence_guard.now_s)
        self._orphans = Takeover(guard, self._pid_table, self.runs.tracker)
        self._tap = Tap(
            guard, self.runs, self._admit_spawn, self._orphans.changed, self._send_newest
        )

        why_absent = guard.wrap(
            self._why_absent, "internal error in the Supvisors plugin. Hint: see supervisord's log"
        )
        self._listener: TapListener | None = None
        self._socket_map: SocketMap = {}
        self.calls = PendingCalls(why_absent, self._commands, lambda: self._socket_map)
        self._probe_port = ProbePort(
            guard,
            config_hook.BOOT,
            guard.wrap(self._program.status_for_peers, ("runs", "")),
            guard.wrap(self._ended_runs, []),
        )

        self._heartbeat_s = 0.0
        self._spawning: Subprocess | None = None
        self._supervisord: Supervisor  # set by `attach`
        self._accesses: list[RpcAccess] = []
        self._actions: SupervisorActions | None = None
        self._update: GroupUpdate | None = None

    def attach(self, supervisord: Supervisor) -> None:
        """Subscribe to the events of a supervisord that is starting or reloading.

        Further calls with the same `Supervisor` object do nothing.
        """
        if getattr(self, "_supervisord", None) is supervisord:
            return
        self._supervisord = supervisord
        self._accesses = []
        events.subscribe(events.SupervisorRunningEvent, self._guard.wrap(self._on_running, None))
        events.subscribe(events.Tick5Event, self._guard.wrap(self._on_tick, None))
        self._program.subscribe(supervisord)
        self._http_program.subscribe(supervisord)
        self._tap.subscribe(supervisord)

    def next_access(self, xmlrpc_commands: str) -> RpcAccess:
        """Return the access policy of the next HTTP server.

        Supervisor calls the factory once for each server, in the order of `server_configs`, but
        does not pass the server to it.
        """
        configs = self._supervisord.options.server_configs
        config = configs[len(self._accesses) % len(configs)]
        family = UNIX if config["family"] == socket.AF_UNIX else INET
        access = read_access(xmlrpc_commands, family, bool(config["username"]))
        access = replace(access, is_unix=family == UNIX)
        self._accesses.append(access)
        if access.is_invalid:
            self._guard.log("error", access.why)
        return access

    def _on_running(self, _event: events.SupervisorRunningEvent) -> None:
        supervisord = self._supervisord
        self._guard.wrap(self._register_servers, None)()
        self._guard.wrap(self._forward_log_reopening, None)()
        self._guard.wrap(self._hook_fork_and_reap, None)()

        socket_map = supervisord.options.get_socket_map()
        wakeups = Wakeups(self._guard, self._has_stopped_group)
        self._update = GroupUpdate(self._guard, supervisord, wakeups.soon, self.runs)
        self._actions = SupervisorActions(
            supervisord,
            wakeups.soon,
            self._configure_probes,
            self._update,
            self.runs,
            self._fitness.refresh,
        )

        self._guard.wrap(self.runs.begin, None)(supervisord, wakeups)
        is_reload = self._listener is not None
        if not is_reload and not self._guard.wrap(self.runs.files.open_event_marker, False)():
            self._tap.ring.skip_event()
        self._guard.wrap(self._orphans.adopt, None)(supervisord)
        self._guard.wrap(self._inherit_probe_endpoint, None)()
        self._tap.begin(wakeups)
        self._guard.wrap(self._fitness.begin, None)(supervisord)
        wakeups.soon()  # Otherwise the first poll delays all starts by a second.
        self._guard.wrap(self._orphans.watch, None)(socket_map, self._probe_port.poll)
        self._guard.wrap(self.runs.suspension.adopt, None)(supervisord)

        listener = TapListener(
            self._guard,
            config_hook.PATHS.directory,
            lambda pid: pid == self._program.pid(),
            StreamOrigin(config_hook.BOOT, self._hello, self._tap, self._directory.resume_cursor),
            self._handle_agent_message,
            lambda: self._on_close(wakeups),
        )
        # From here on supervisord closes the listener, even if a later step fails.
        supervisord.options.httpservers.append((SERVER_CONFIG, listener))
        self._guard.wrap(unregister_stale_descriptors, None)(self._guard, supervisord)
        self._guard.wrap(wakeups.open, None)(supervisord.options.poller, socket_map)
        self._listener = listener
        self._socket_map = socket_map
        self._guard.wrap(self._probe_port.begin, None)(socket_map)
        self._directory.open(listener, socket_map)

    def _ended_runs(self) -> list[ProgramReport]:
        if monotonic_ns() / 1e9 < self._heartbeat_s + AGENT_SILENCE_S:
            return []
        ended = self.runs.tracker.final_runs(self._heartbeat_s - AGENT_SILENCE_S)
        for report in ended:
            self.runs.tracker.failover.release(report.namespec)
        return ended

    def _hook_fork_and_reap(self) -> None:
        """Apply the stops that the agent has left during a stall, wherever supervisord resumes.

        An exit that the agent has caused is no crash, and the spawn of such a run must fail. An
        earlier check would not do, because Supervisor opens the log files just before it forks.
        """
        options = self._supervisord.options
        fork = options.fork
        reap = self._supervisord.reap
        fence = self._guard.wrap(self.runs.fence, None)
        left_stops = self._guard.wrap(self._left_stops, dict[str, Any]())

        def fork_unless_stopped() -> int:
            hooks = hooks_of(self._spawning)
            if hooks is None:
                return fork()
            if hooks.namespec in left_stops():
                raise OSError(errno.ECANCELED, os.strerror(errno.ECANCELED))
            return fork_stoppable(fork, hooks.process.config.stopsignal)

        def stop_and_reap(*arguments: Any, **keywords: Any) -> None:
            fence()  # a process that its guard has killed must not count as crashed
            if self._actions is not None:
                for stop in left_stops().values():
                    self._guard.wrap(self._actions.perform, None)(stop)
            reap(*arguments, **keywords)

        options.fork = fork_unless_stopped
        self._supervisord.reap = stop_and_reap

    def _left_stops(self) -> dict[str, dict[str, Any]]:
        """Return the unread stops of `TapLink.leave_stop`, which have the ID 0, by namespec."""
        commands = self._commands()
        stops = commands.peek("stop") if commands is not None else ()
        return {line["namespec"]: line for line in stops if line.get("id") == 0}

    def _why_absent(self) -> str:
        return str(self._directory.problem or self._program.why_absent())

    def _warnings(self) -> list[dict[str, str]]:
        problems = [self._directory.problem, self._pid_table.problem, self.runs.files.problem]
        problems += self.runs.families.warnings()
        if self._update is not None:
            problems += [self._update.comparison.problem, *self._update.reverted_files.warnings]
        return [asdict(problem) for problem in problems if problem]

    def _rule_sections(self) -> dict[str, Any]:
        """Return the fields of a `WarningsFrame` that describe the rule options."""
        groups = self._supervisord.process_groups
        written = self._supervisord.options.supvisors_sections
        checks = self._supervisord.options.supvisors_check_sections
        return {
            "written": {name: each for name, each in written.items() if name in groups},
            "loaded": [name for name, group in groups.items() if sections_of(group.config)],
            "unread": self._supervisord.options.supvisors_unread_options,
            "written_checks": {name: each for name, each in checks.items() if name in groups},
            "loaded_checks": dict(self.runs.tracker.conditions.loaded_checks),
        }

    def _forward_log_reopening(self) -> None:
        """Make the agent reopen its log whenever supervisord does.

        logrotate signals only the process in supervisord's pid file. The request is not forwarded
        as a signal, because SIGUSR2 would kill an agent that is still starting.
        """
        options = self._supervisord.options
        reopen_own_logs = options.reopenlogs
        notify_agent = self._guard.wrap(self._request_log_reopening, None)

        def reopenlogs() -> None:
            reopen_own_logs()
            notify_agent()

        options.reopenlogs = reopenlogs

    def _request_log_reopening(self) -> None:
        if (commands := self._commands()) is not None:
            commands.send({"type": "reopen_log"})

    def _forward_trigger(self, namespec: str) -> None:
        if (commands := self._commands()) is not None:
            commands.send({"type": "trigger", "namespec": namespec})

    def _inherit_probe_endpoint(self) -> None:
        if self._orphans.has_survivors and (endpoint := self._probe_file.read()) is not None:
            self._probe_port.inherit(*endpoint)

    def _configure_probes(self, secret: str, host: str, port: int) -> str:
        self._probe_file.write((secret, host, port))
        return self._probe_port.configure(secret, host, port)

    def _commands(self) -> CommandConnection | None:
        return self._listener.commands if self._listener is not None else None

    def _read_renewals(self) -> None:
        """Apply the unread renewals early. Other commands could take long and delay a fence."""
        if (commands := self._commands()) is not None and self._actions is not None:
            for line in commands.peek("renew"):
                self._actions.perform(line)

    def _send_newest(self) -> None:
        if self._listener is not None:
            self._listener.send_newest()

    def _register_servers(self) -> None:
        """Attach the access policy to each HTTP server, before it accepts requests."""
        options = self._supervisord.options
        for (_, server), access in zip(options.httpservers, self._accesses, strict=False):
            register_server(cast(http_server, server), access, options.identifier)

    def _on_tick(self, _event: events.Tick5Event) -> None:
        self._probe_port.poll()
        self._repair_files()
        self._fitness.poll()
        if self._update is not None:
            self._update.comparison.poll()
            self._update.reverted_files.poll()

    def _repair_files(self) -> None:
        for part in (self._directory, self._pid_table, self._probe_file):
            self._guard.wrap(part.repair, None)()

    def _on_close(self, wakeups: Wakeups) -> None:
        is_last = self._supervisord.options.mood < 0
        self._guard.wrap(self._probe_port.close, None)(reloads=not is_last)
        self._guard.wrap(wakeups.close, None)()
        self._tap.end()
        self._guard.wrap(self._fitness.end, None)()
        if self._update is not None:
            self._guard.wrap(self._update.comparison.close, None)()
        self._guard.wrap(self.runs.end, None)(is_last=is_last)
        self._guard.wrap(self._orphans.close, None)(is_last=is_last)
        self._guard.wrap(self._directory.close, None)(is_last=is_last)
        self._guard.detach_logger()  # The log is closed now, and a reload creates a new one.

    def _admit_spawn(self, process: Subprocess) -> bool:
        self._spawning = process
        if is_own_program(process):
            self._guard.wrap(self._directory.repair, None)()
        return all(
            part.admit_spawn(process) for part in (self._orphans, self._program, self._http_program)
        )

    def _hello(self) -> dict[str, Any]:
        supervisor_options = self._supervisord.options
        collected = supervisor_options.supvisors
        conf: object = supervisor_options.configfile
        return {
            "type": "hello",
            "v": TAP_VERSION,
            "boot": config_hook.BOOT,
            "supervisord_pid": os.getpid(),
            "identifier": without_environment(supervisor_options.identifier),
            "probe_secret": self._probe_port.secret,
            "file": collected.file,
            "options": collected.effective,
            "problems": collected.problems,
            "classic": collected.classic,
            "pid_table_path": self._pid_table.path,
            "permit_socket": self.runs.suspension.permit_guard.address,
            "is_guard_started": self.runs.suspension.permit_guard.is_started,
            "takes_changes": True,
            "instance": own_instance(supervisor_options).to_json(),
            "conf": os.path.abspath(conf) if isinstance(conf, str) else "",
            "plugin": __version__,
            "supervisor": VERSION,
            "python": platform.python_version(),
        }

    def _handle_agent_message(self, commands: CommandConnection, line: dict[str, Any]) -> None:
        self._program.heartbeat()
        if "do" in line:
            assert self._actions is not None
            done = self._guard.wrap(self._actions.perform, None)(line)
            commands.send(done or failed(line))
            return

        match line.get("type"):
            case "beat":
                self._heartbeat_s = monotonic_ns() / 1e9
                self._repair_files()
                commands.send_warnings(self._warnings(), self._rule_sections())
            case "answer":
                self.calls.handle_response(line)
            case "refused":
                self._program.mark_refused(str(line.get("text")))
                self.calls.wake_channels()
            case "waits":
                self._program.mark_waiting(str(line.get("text")))
            case "serves":
                self._program.mark_serving()
            case "instructions":
                self.runs.instruct(instructions_from_json(line["instructions"]))
                self._fitness.follow_rules()
            case "changes":
                changes = instructions_from_json(line["instructions"])
                self.runs.instruct(self.runs.tracker.conditions.instructions.with_changes(changes))

    def _has_stopped_group(self) -> bool:
        """Return whether a shutdown or reload can advance to the next group without waiting.

        supervisord handles one group per loop iteration, so fifteen groups that have already
        stopped would otherwise take fifteen seconds.
        """
        groups = self._supervisord.stop_groups
        if not groups:
            return False
        return not groups[-1].get_unstopped_processes()
