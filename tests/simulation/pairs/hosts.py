"""Simulated hosts whose definitions and rules come from a real configuration file.

In the random simulations, the rules are fixed objects. Here they take the product's path: from the
sections of the file, through `RulesSource`, into the cluster's stored rules.
"""

from __future__ import annotations

import functools
import json
from collections.abc import Callable
from typing import Any, Final, cast

from supervisor.options import ProcessConfig, ProcessGroupConfig

from supvisors.agent.stored_rules.rules_source import RulesSource
from supvisors.config import HostFacts, Settings
from supvisors.core.protocol.inputs import LocalResult, ProcessChanged, TapRecord
from supvisors.core.protocol.outputs import Persist, PersistRules, RunLocal
from supvisors.core.rulebook import RuleBook, RulesParser, RulesRestorer
from supvisors.domain.model import HealthState, ProcessState
from supvisors.domain.process_info import ProcessInfo, Timing
from supvisors.domain.runs import Defect
from supvisors.plugin.config.config_hook import index_of, section_of
from supvisors.plugin.config.definitions import digest_of
from supvisors.plugin.config.program_kind import kind_of
from supvisors.plugin.config.rule_sections import (
    check_sections_of,
    checks_of,
    loaded_rules_of,
    sections_of,
)
from supvisors.plugin.config.start_mode import start_mode_of
from supvisors.rules import ClusterRules
from supvisors.supervision.runs.programs import ProgramFitness
from tests.simulation.pairs.files import WEB, Release, parsed
from tests.support.settings import parse
from tests.support.sim.host import Host
from tests.support.sim.releases import DeployingSupervisord, ProcessDefinition
from tests.support.sim.supervisord import Supervisord
from tests.support.sim.workload import Key

HOSTS: Final = "alpha", "beta", "gamma"


def key_of(namespec: str) -> Key:
    group, _, name = namespec.partition(":")
    return group, name


class ConfiguredSupervisord(DeployingSupervisord):
    """A supervisord that has the groups of `files.py`, and examines its programs."""

    def __init__(self, host: ConfiguredHost, **arguments: Any) -> None:
        self._host = host
        super().__init__(host.files, **arguments)
        self._note_fitness()

    # --- the file --------------------------------------------------------------------------

    def _read_files(self, **_options: object) -> None:
        groups = [self._written(name) for name in self._workload.groups]
        self.options.process_group_configs = groups
        self.options.supvisors_sections = {each.name: sections_of(each) for each in groups}
        self.options.supvisors_check_sections = {g.name: check_sections_of(g) for g in groups}

    def _written(self, group: str) -> Any:
        real = parsed(self._host.release)[group]
        processes = [_definition(each) for each in real.process_configs]
        config = cast(Any, ProcessGroupConfig)(None, group, 999, processes)
        vars(config).update(_plugin_attributes(real), version=self._host.release)
        return config

    def _new_infos(self, group: str) -> tuple[ProcessInfo, ...]:
        real = parsed(self._host.release)[group]
        return tuple(_info(real, each) for each in real.process_configs)

    def _load_group(self, name: str) -> None:
        super()._load_group(name)
        self._load_checks(name)

    def replace_processes(self, group: str, replaced: list[Key]) -> None:
        self._load_checks(group)
        super().replace_processes(group, replaced)
        self.examine()

    def _load_checks(self, group: str) -> None:
        processes = self.process_groups[group].processes
        self.runs.load_checks(group, {n: checks_of(each.config) for n, each in processes.items()})

    def _autostart(self, key: Key) -> None:
        rejection = self.runs.autostart(":".join(key), has_failover=True)
        assert rejection is not None, "only the master starts a program with `failover`"

    @property
    def loaded(self) -> Release:
        """The release of the shop that supervisord has loaded."""
        return cast(Release, self.process_groups["shop"].config.version)

    # --- examinations ----------------------------------------------------------------------

    def respond(self, request: RunLocal) -> LocalResult:
        if request.action != "examine":
            return super().respond(request)
        self.examine()
        return LocalResult(request.call_id, result=json.dumps({"is_finished": True}))

    def _reread(self) -> dict[str, Any]:
        body = super()._reread()
        defects = self._defects(self._host.release) if "shop" in body["changed"] else {}
        return {**body, "defects": defects}

    def examine(self) -> None:
        """Report the idle programs that could not start, as `plugin/control/fitness.py` does."""
        self._note_fitness()
        self._publish_reports()

    def _note_fitness(self) -> None:
        programs = self.runs.programs
        found = self._defects(self.loaded).items()
        idle = {n: ProgramFitness(each) for n, each in found if not programs.get(n).is_running}
        programs.set_fitness(idle)

    def _defects(self, release: Release) -> dict[str, Defect]:
        if release.lacks_web:
            return {**self._host.defects, WEB: Defect.EXECUTABLE}
        return dict(self._host.defects)


class ConfiguredHost(Host):
    """A host with a `ConfiguredSupervisord`, whose agents use the real `RulesSource`.

    Attributes:
        defects: by namespec, what an examination finds here in any release.
        on_change: receives each state change of a process.
    """

    rules_source: RulesSource

    def __init__(
        self, *arguments: Any, on_change: Callable[[ConfiguredHost, ProcessChanged], None]
    ) -> None:
        super().__init__(*arguments)
        self.defects: dict[str, Defect] = {}
        self.on_change = on_change
        self.secret = "secret"
        self.rules_file = ClusterRules().digest

    @property
    def release(self) -> Release:
        """The content of its files."""
        return cast(Release, self.files.written)

    @property
    def configured(self) -> ConfiguredSupervisord:
        """Its supervisord, which must be running."""
        assert isinstance(self.supervisord, ConfiguredSupervisord)
        return self.supervisord

    def working(self) -> dict[str, int]:
        """Return the PIDs of the processes that run, are ready and will not crash, by namespec."""
        if self.supervisord is None:
            return {}

        found = {}
        for key, info in self.supervisord.tap.known.items():
            run = self.supervisord.runs.run(info.namespec)
            is_ready = run is not None and run.health in (HealthState.NONE, HealthState.READY)
            if info.state is ProcessState.RUNNING and is_ready and not self.symptoms.get(key):
                found[info.namespec] = info.pid
        return found

    def read_rules(self) -> tuple[RuleBook, RulesParser, RulesRestorer]:
        settings = _settings(self.address)
        self.rules_source = RulesSource(lambda: settings, ClusterRules(), self.stored_rules)
        return ClusterRules(), self.rules_source.rules_for_core, self.rules_source.restore

    def save(self, output: Persist) -> None:
        super().save(output)
        if isinstance(output, PersistRules):
            self.rules_source.set_stored(output.record)

    def _make_supervisord(self, **arguments: Any) -> Supervisord:
        return ConfiguredSupervisord(self, **arguments)

    def _record_states(self, supervisord: Supervisord) -> None:
        """Do nothing, because only the checker needs these copies."""

    def _on_tap_record(self, record: TapRecord) -> None:
        if isinstance(record, ProcessChanged):
            self.on_change(self, record)
        super()._on_tap_record(record)


@functools.cache
def _settings(host: str) -> Settings:
    options = {"address_list": ", ".join(HOSTS)}
    return parse(options, identifier=host, host=HostFacts((host,), ()))[0]


def _plugin_attributes(config: object) -> dict[str, object]:
    return {name: value for name, value in vars(config).items() if name.startswith("supvisors")}


def _definition(config: ProcessConfig) -> ProcessDefinition:
    definition = ProcessDefinition(
        config.name,
        command=config.command,
        autostart=config.autostart,
        autorestart=bool(config.autorestart),
        stopwaitsecs=config.stopwaitsecs,
        startsecs=config.startsecs,
        environment=config.environment,
    )
    vars(definition).update(_plugin_attributes(config))
    return definition


def _info(group: ProcessGroupConfig, config: ProcessConfig) -> ProcessInfo:
    """Return what the tap reports about a process that has just been loaded."""
    return ProcessInfo(
        group.name,
        config.name,
        ProcessState.STOPPED,
        timing=Timing(config.startsecs, config.startretries, config.stopwaitsecs, config.priority),
        index=index_of(config),
        program=section_of(config).partition(":")[2],
        kind=kind_of(config),
        start_mode=start_mode_of(config),
        digest=digest_of(group),
        rules=loaded_rules_of(config),
    )
