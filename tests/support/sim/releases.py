"""Gives a simulated supervisord configuration files, and lets it take part in deployments.

The host's side of a deployment is the real `plugin/update/`. This module supplies the few objects
of Supervisor on which that code works, and connects them to the simulated processes.
"""

from __future__ import annotations

import itertools
import json
from collections.abc import Callable, Iterable, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from types import SimpleNamespace
from typing import Any, Final, cast

from supervisor.options import ProcessGroupConfig
from supervisor.states import SupervisorStates
from supervisor.xmlrpc import RPCError

from supvisors.core.protocol.inputs import LocalResult, TapRecord
from supvisors.core.protocol.outputs import RunLocal
from supvisors.core.protocol.records import RulesRecord
from supvisors.domain.deployments import StepCommand, StepState
from supvisors.domain.model import ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import BY_UPDATE, Phase, ProcessCause, ProgramKind
from supvisors.plugin.control.process_health import ProcessHealth
from supvisors.plugin.update.group_update import GroupUpdate
from tests.support.checker.history import Breakdown, Ending, Load, Origin
from tests.support.sim.recorder import HostRecorder
from tests.support.sim.supervisord import Running, Supervisord
from tests.support.sim.workload import Key

S = ProcessState

#: An idle supervisord runs its loop at this interval.
LOOP_S: Final = 1.0


@dataclass(frozen=True)
class Version:
    """The content of the configuration files.

    Attributes:
        number: that of the release. Its digest is the same on all hosts.
        defect: the symptom of the first program that the release changes, or ''.
        rules: stands for the rule options. They change nothing but the digest of the rules.
    """

    number: int = 1
    defect: str = ""
    rules: str = ""


def digest_of(number: int) -> str:
    """Return the digest of a release."""
    return f"{number:016d}"


def with_options(record: RulesRecord, options: str) -> RulesRecord:
    """Return stored rules with other rule options."""
    return replace(record, sections=options, digest=options)


def restore_rules(record: RulesRecord, previous: Sequence[str]) -> RulesRecord:
    """Return the rules from before a deployment; see `RulesRestorer`."""
    return with_options(record, previous[-1])


class Files:
    """The configuration files of one host, and the effect of the release that it has loaded.

    Attributes:
        written: what the files contain now.
        load: the latest entry in the history, or None before the first boot.
    """

    def __init__(
        self, recorder: HostRecorder, symptoms: dict[Key, list[str]], released: Sequence[Key]
    ) -> None:
        self.written = Version()
        self.load: Load | None = None
        self._recorder = recorder
        self._symptoms = symptoms
        self._released = released
        self._defect: tuple[str, Breakdown] | None = None

    def note_loaded(self, version: Version, *, is_by_deployment: bool) -> None:
        """Make the deployed programs behave as a release does."""
        self.load = self._recorder.loaded(version.number, is_by_deployment=is_by_deployment)
        key = self._released[0]
        symptoms = self._symptoms.setdefault(key, [])

        if self._defect is not None:
            symptom, breakdown = self._defect
            symptoms.remove(symptom)
            self._recorder.repaired(breakdown)
            self._defect = None

        if version.defect:
            symptoms.append(version.defect)
            self._defect = version.defect, self._recorder.broken(key)


@dataclass
class ProcessDefinition:
    """Stands for Supervisor's `ProcessConfig`. Each release has its own command."""

    name: str
    command: str
    autostart: bool
    autorestart: bool
    stopwaitsecs: float
    startsecs: int = 1
    uid: None = None
    directory: None = None
    environment: dict[str, str] | None = None
    stdout_logfile: None = None
    stderr_logfile: None = None

    def create_autochildlogs(self) -> None:
        """Do nothing, because the programs have no output."""

    def make_process(self, group: _Group) -> _Process:
        return _Process(group.owner, group.name, self)


class _Process:
    """Stands both for Supervisor's `Subprocess` and for the plugin's `ProcessHooks`."""

    def __init__(self, owner: DeployingSupervisord, group: str, config: ProcessDefinition) -> None:
        self.process = self.supvisors = self
        self.config = config
        self.group = group
        self.name = config.name
        self.key = group, config.name
        self.namespec = f"{group}:{config.name}"
        self.health = ProcessHealth()
        self.logs: dict[str, object] = {}
        self.state = S.STOPPED
        self.laststart = self.laststop = 0.0
        self.causes = SimpleNamespace(attributed_to=nullcontext)
        self.spawn = partial(owner.start_for_update, self.key)
        self._serial = next(owner.serials)

    def __hash__(self) -> int:
        """Return a number that keeps the order of sets the same in each run of a seed."""
        return self._serial

    @property
    def is_stopped(self) -> bool:
        return self.state in (S.STOPPED, S.EXITED, S.FATAL)


class _Group:
    """Stands for Supervisor's `ProcessGroup`."""

    def __init__(self, owner: DeployingSupervisord, config: Any) -> None:
        self.owner = owner
        self.name = config.name
        self.processes = {each.name: each.make_process(self) for each in config.process_configs}
        self._config = config
        self._known = set(self.processes.values())

    @property
    def config(self) -> Any:
        return self._config

    @config.setter
    def config(self, config: Any) -> None:
        """Complete a `GroupChange`, as the tap does at the event that follows this assignment."""
        replaced = [each.key for each in self.processes.values() if each not in self._known]
        self._config = config
        self._known = set(self.processes.values())
        self.owner.replace_processes(self.name, replaced)


@dataclass
class _Options:
    """Stands for Supervisor's `ServerOptions`."""

    process_config: Callable[..., None]
    mood: int = SupervisorStates.RUNNING
    process_group_configs: list[Any] = field(default_factory=list)
    pidhistory: dict[int, object] = field(default_factory=dict)
    supvisors: object = field(default_factory=lambda: SimpleNamespace(effective={}))
    supvisors_sections: dict[str, object] = field(default_factory=dict)
    supvisors_check_sections: dict[str, object] = field(default_factory=dict)
    supvisors_checks: dict[str, object] = field(default_factory=dict)
    supvisors_files: dict[str, str] = field(default_factory=dict)
    supvisors_option_names: tuple[str, ...] = ()
    supvisors_unread_options: tuple[object, ...] = ()


class DeployingSupervisord(Supervisord):
    """A supervisord whose groups come from files, and whose plugin executes deployments.

    It is also what the plugin's code takes for Supervisor's `Supervisor` and for `RunControl`.
    """

    def __init__(self, configuration: Files, **arguments: Any) -> None:
        self._configuration = configuration
        self.serials = itertools.count()
        self.process_groups: dict[str, _Group] = {}
        self._is_deploying = False
        self._is_iteration_due = False

        # It adopts the processes of a dead supervisord, but has the definitions from the files.
        if (known := arguments["known"]) is not None:
            self._workload = arguments["workload"]
            arguments["known"] = [self._with_digest(info) for info in known]
        super().__init__(**arguments)
        self._begin_plugin()

    def _begin_plugin(self) -> None:
        self.options = _Options(self._read_files)
        self.tracker = self.runs
        self.tick: Callable[[], None] = lambda: None

        # An exception must end the simulation, so this guard catches none.
        guard = SimpleNamespace(wrap=lambda function, _default: function, log=lambda *_: None)
        itself = cast(Any, self)
        self._update = GroupUpdate(cast(Any, guard), itself, self._iterate_soon, itself)
        self._update.comparison = itself

    # --- requests --------------------------------------------------------------------------

    def respond(self, request: RunLocal) -> LocalResult:
        """Perform an agent's `reread` or `deploy`."""
        if self.is_dead:
            return LocalResult(request.call_id, "FAILED", "supervisord has died")
        try:
            if request.action == "reread":
                result = json.dumps(self._reread())
            else:
                result = self._deploy(StepCommand.decode(request.argument))
        except RPCError as error:
            return LocalResult(request.call_id, "FAILED", error.text)
        return LocalResult(request.call_id, result=result)

    def _reread(self) -> dict[str, Any]:
        return {**self._update.reread(), "notes": [], "within": 0, "defects": {}}

    def _deploy(self, command: StepCommand) -> str:
        if not self._is_deploying:
            self._is_deploying = True
            self._iterate_regularly()

        report = self._update.perform(command)
        self._iterate_soon()
        if report.state is StepState.CONFIRMED:
            assert self._configuration.load is not None, "it has booted"
            self._recorder.confirmed(self._configuration.load)
        return report.encode()

    # --- supervisord's loop ----------------------------------------------------------------

    def _iterate_regularly(self) -> None:
        self._iterate_soon()
        self._schedule(LOOP_S, self._iterate_regularly)

    def _iterate_soon(self) -> None:
        if self._is_deploying and not self._is_iteration_due:
            self._is_iteration_due = True
            self._schedule(0.0, self._iterate)

    def _iterate(self) -> None:
        self._is_iteration_due = False
        if not self.is_dead:
            self.tick()
            self._publish_reports()

    def _append(self, record: TapRecord, before: tuple[ProcessInfo, ...]) -> None:
        if self.leaving is not None:
            self.options.mood = SupervisorStates.SHUTDOWN
        super()._append(record, before)
        self._iterate_soon()

    def change(self, key: Key, state: ProcessState, **details: Any) -> None:
        process = self.process_groups[key[0]].processes[key[1]]
        now_s = self._monotonic_s()
        facts = None
        if state is S.STARTING:
            process.laststart = now_s
        elif (exit_facts := details.get("exit_facts")) is not None:
            process.laststop = now_s
            facts = {"code": exit_facts.code, "run_time_ms": 1000 * (now_s - process.laststart)}

        process.state = state
        process.health.record(
            state,
            now_s,
            expected=details.get("expected", True),
            will_restart=details.get("again", False),
            exit_facts=facts,
        )
        super().change(key, state, **details)

    # --- what the plugin's code calls ------------------------------------------------------

    def _read_files(self, **_options: object) -> None:
        rules = self._configuration.written.rules
        self.options.process_group_configs = list(map(self._written, self._workload.groups))
        self.options.supvisors_sections = {rules: []} if rules else {}

    def diff_to_active(self) -> tuple[list[object], ...]:
        """Return nothing, because the plugin ignores the result of Supervisor's `reloadConfig`."""
        return [], [], []

    def compare(self) -> None:
        """Do nothing, because the simulated files are always valid."""

    def agrees(self, names: list[str]) -> bool:
        """Compare the files with the loaded groups, like `FileComparison` but without a child."""
        return all(self.process_groups[name].config == self._written(name) for name in names)

    def stop_for_update(self, process: _Process, cause: ProcessCause) -> bool:
        """Stop a process as the method of `RunControl` does."""
        is_restarting = self._is_restarting(process.key)
        programs = self.runs.programs
        was_active = programs.end(programs.get(process.namespec), Phase.STOPPED_BY_UPDATE)
        if is_restarting or process.state in (S.STARTING, S.RUNNING, S.BACKOFF, S.EXITED):
            self._stop_process(process.key, cause, Ending.UPDATED)
        return was_active

    def start_for_update(self, key: Key) -> None:
        """Start a process that the deployment has stopped, because no master does."""
        self._start(key, BY_UPDATE, Origin.UPDATE)

    def replace_processes(self, group: str, replaced: list[Key]) -> None:
        """Report a group's new definition, in which some processes are new."""
        config = self.process_groups[group].config
        self._configuration.note_loaded(config.version, is_by_deployment=True)

        names = [":".join(key) for key in replaced]
        self._recorder.removed(replaced)
        self.runs.remove(names)
        for name in names:
            self.runs.gone(name)
        self._publish_reports()

        before = self._infos()
        infos = []
        for fresh in self._new_infos(group):
            key = group, fresh.name
            info = fresh if key in replaced else self.tap.known[key]
            infos.append(replace(info, digest=config.supvisors_digest))

        self._programs |= {key: Running() for key in replaced}
        self._recorder.installed(replaced)
        self._append(self.tap.add(group, infos), before)
        for key in replaced:
            if self._workload.program(key).autostart:
                self._later(key, 0.0, partial(self._autostart, key))

    # --- loading the files without a deployment --------------------------------------------

    def _version_of(self, group: str) -> Version:
        is_deployed = group == self._workload.released[0][0]
        return self._configuration.written if is_deployed else Version()

    def _with_digest(self, info: ProcessInfo) -> ProcessInfo:
        return replace(info, digest=digest_of(self._version_of(info.group).number))

    def _new_infos(self, group: str) -> tuple[ProcessInfo, ...]:
        return tuple(map(self._with_digest, super()._new_infos(group)))

    def _written(self, group: str) -> Any:
        """Return Supervisor's configuration of a group, as the files define it now."""
        version = self._version_of(group)
        processes = []
        for info in self._new_infos(group):
            key = group, info.name
            program = self._workload.program(key)
            processes.append(
                ProcessDefinition(
                    info.name,
                    command=f"run {version.number if key in self._workload.released else 1}",
                    autostart=program.autostart > 0,
                    autorestart=program.kind is ProgramKind.SERVER,
                    stopwaitsecs=program.timing.stopwaitsecs,
                )
            )

        config = cast(Any, ProcessGroupConfig)(None, group, 999, processes)
        config.supvisors_digest = digest_of(version.number)
        config.version = version
        return config

    def _load_group(self, name: str) -> None:
        self.process_groups[name] = _Group(self, self._written(name))
        if name == self._workload.released[0][0]:
            self._configuration.note_loaded(self._version_of(name), is_by_deployment=False)

    def _add_processes(self, infos: Iterable[ProcessInfo]) -> None:
        infos = tuple(infos)
        super()._add_processes(infos)
        for name in dict.fromkeys(info.group for info in infos):
            self._load_group(name)

        # These may have outlived another supervisord.
        for info in infos:
            process = self.process_groups[info.group].processes[info.name]
            process.state = info.state
            if info.state is S.RUNNING:
                process.health.record(S.RUNNING, self._monotonic_s())

    def reset(self) -> None:
        for name in self._workload.groups:
            self._load_group(name)
        self._begin_plugin()
        super().reset()
