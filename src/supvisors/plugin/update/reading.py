"""Rereads Supervisor's configuration for an update, and describes what loading it would change."""

from __future__ import annotations

import hashlib
import hmac
import json
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

import supervisor.options
from supervisor.options import ProcessConfig, ProcessGroupConfig
from supervisor.rpcinterface import SupervisorNamespaceRPCInterface
from supervisor.states import SupervisorStates
from supervisor.xmlrpc import Faults, RPCError

from supvisors.domain.runs import ProgramKind
from supvisors.plugin.config.definitions import DIGEST_LENGTH, digest_of, is_same
from supvisors.plugin.config.program_kind import kind_of
from supvisors.plugin.config.root_checks import new_root_checks
from supvisors.plugin.config.rule_sections import check_commands_of, check_sections_of, sections_of
from supvisors.plugin.config.source_files import files_of
from supvisors.plugin.config.start_mode import start_mode_of
from supvisors.plugin.control.process_hooks import ProcessHooks, find_hooks, hooks_in
from supvisors.plugin.control.run_control import RunControl
from supvisors.plugin.environment.program_environment import changed_files, environment_of
from supvisors.plugin.update.group_change import GroupChange
from supvisors.plugin.update.option_changes import option_changes
from supvisors.plugin.update.trial import condition
from supvisors.text.command_paths import command_paths
from supvisors.text.expansion import strict_expansion, without_environment

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

PROBLEM_LENGTH_MAX: Final = 800
#: The kinds of `GroupChange`, in the order in which `supervisorctl update` applies them.
KINDS: Final = ("removed", "changed", "added")


@dataclass(frozen=True)
class Reading:
    """The content of the configuration files at one moment.

    Attributes:
        configs: by name, the groups that the files define.
        changes: those that differ from the loaded groups, except the one that has the agent.
        digest: identifies `configs`. It does not depend on what is loaded, so a second command
            recognises the files of an update that is under way.
        facts: further fields for `HostMaintenance`, in the form of JSON.
    """

    configs: dict[str, ProcessGroupConfig]
    changes: list[GroupChange]
    digest: str
    facts: dict[str, Any]


def read_files(supervisord: Supervisor, runs: RunControl, *, is_preview: bool = False) -> Reading:
    """Reread the configuration, as `supervisorctl reread` does.

    Args:
        is_preview: all commands of `[supvisors_check:x]` stay as they are. Otherwise only those
            stay that a loaded program names, because they change when its group is loaded.

    Raises:
        RPCError: it is invalid, or supervisord is shutting down.
    """
    options = supervisord.options
    known_unread = {(each[0], each[3]) for each in options.supvisors_unread_options}
    commands = options.supvisors_checks
    try:
        _reload_config(supervisord)
        if not is_preview:
            in_use = _commands_in_use(supervisord) & commands.keys()
            commands = options.supvisors_checks | {name: commands[name] for name in in_use}
    finally:
        options.supvisors_checks = commands

    configs = {each.name: each for each in options.process_group_configs}
    loaded = {name: group.config for name, group in supervisord.process_groups.items()}
    found = [
        GroupChange(supervisord, runs, name, configs.get(name))
        for name in loaded | configs
        if not is_same(loaded.get(name), configs.get(name))
    ]

    # The operator may have renamed a file, or moved a section to another one.
    for name in loaded.keys() - {each.name for each in found}:
        loaded[name].supvisors_files = files_of(configs[name])

    facts = {
        "edited_out": [
            each.name
            for each in found
            if each.new is None and files_of(each.old) <= options.supvisors_files.keys()
        ],
        "is_preview": is_preview,
        "damaged": list(_damaged_files(options.supvisors_files, found)),
        "rules": json.dumps(options.supvisors_sections),
        "checks": options.supvisors_check_sections,
        "root_checks": new_root_checks(supervisord, {each.name for each in found}),
        "option_names": options.supvisors_option_names,
        "unread": options.supvisors_unread_options,
        "start_modes": {
            name: {each.name: start_mode_of(each) for each in group.process_configs}
            for name, group in configs.items()
        },
        "spared": [each.name for each in found if each.has_agent],
        "options": options.supvisors.effective,
    }

    # The operator sees the result, and may discard the files. No warning must remain of them.
    report_loaded_sections(supervisord)
    options.supvisors_unread_options = [
        each for each in options.supvisors_unread_options if (each[0], each[3]) in known_unread
    ]

    digests = sorted((name, digest_of(group)) for name, group in configs.items())
    digest = hashlib.sha256(ascii(digests).encode()).hexdigest()[:DIGEST_LENGTH]
    return Reading(configs, [each for each in found if not each.has_agent], digest, facts)


def _damaged_files(files: Mapping[str, str], changes: Iterable[GroupChange]) -> Iterator[str]:
    """Describe each file that has lost its content, and so would change or remove a loaded group.

    A file that was always empty defines no group, and one with only comments was edited on purpose.
    """
    groups: dict[str, list[str]] = {}
    for change in changes:
        for path in filter(files.get, files_of(change.old)):
            groups.setdefault(path, []).append(change.name)

    for path, names in sorted(groups.items()):
        yield f"{path} {files[path]}, but it defined {', '.join(sorted(names)[:3])}"


def _commands_in_use(supervisord: Supervisor) -> set[str]:
    """Return the NAME of each `[supvisors_check:NAME]` that a loaded program's section names."""
    groups = supervisord.process_groups.values()
    configs = (config for group in groups for config in group.config.process_configs)
    return {name for config in configs for name in check_commands_of(config)}


def _reload_config(supervisord: Supervisor) -> None:
    if supervisord.options.mood < SupervisorStates.RUNNING:
        text = "supervisord is shutting down or reloading. Hint: try again later"
        raise RPCError(Faults.SHUTDOWN_STATE, text)

    try:
        with strict_expansion(supervisor.options):
            SupervisorNamespaceRPCInterface(supervisord).reloadConfig()
    except RPCError as error:
        message = without_environment(error.text.removeprefix("CANT_REREAD: "))
        message = " ".join(message.split())[:PROBLEM_LENGTH_MAX]
        hint = "correct the configuration; run 'supvisors cluster check' for details"
        raise RPCError(Faults.CANT_REREAD, f"{message}. Hint: {hint}") from error


def report_loaded_sections(supervisord: Supervisor) -> None:
    """Make the agent compare the loaded rule options with the cluster's, and not those just read.

    The deployment itself reports files that differ from the loaded definitions, once for all hosts.
    """
    loaded = [group.config for group in supervisord.process_groups.values()]
    options = supervisord.options
    options.supvisors_sections = {each.name: sections_of(each) for each in loaded}
    options.supvisors_check_sections = {each.name: check_sections_of(each) for each in loaded}


def preview(reading: Reading, runs: RunControl, key: str) -> dict[str, Any]:
    """Return the fields of a `RereadBody` that the plugin knows, and `Reading.facts`.

    Args:
        key: a secret that all hosts get for this one reading, or ''.
    """
    changes = reading.changes
    members = [hooks for each in changes for hooks in hooks_in(each.group)]
    return {
        **{kind: [each.name for each in changes if each.kind == kind] for kind in KINDS},
        "restarts": namespecs(hooks for each in changes for hooks in each.restarted),
        "stops": namespecs(
            h
            for each in changes
            for h in set(each.alive).difference(each.restarted, each.running_jobs)
        ),
        "awaits": namespecs(hooks for each in changes for hooks in each.running_jobs),
        "new": [name for each in changes for name in each.added],
        "autostarts": [name for each in changes for name in each.autostarted],
        "one_shots": [
            f"{name}:{each.name}"
            for name, group in reading.configs.items()
            for each in group.process_configs
            if kind_of(each) is ProgramKind.ONE_SHOT
        ],
        "addresses": {name: ip for each in changes for name, ip in each.new_addresses.items()},
        "dropped": namespecs(hooks for each in changes for hooks in each.removed),
        "rechecks": namespecs(hooks for each in changes for hooks in each.rechecked),
        "failing": namespecs(hooks for hooks in members if _has_failed(hooks, runs)),
        "changed_options": {
            program: phrases
            for each in changes
            for program, phrases in option_changes(each).items()
        },
        "definitions": {
            each.name: [reported_digest(each.old), reported_digest(each.new)] for each in changes
        },
        "digest": reading.digest,
        "environments": _environment_digests(reading.configs, key) if key else {},
        "rotated": {each.name: found for each in changes if (found := _rotated_files(each))},
        **reading.facts,
    }


def _environment_digests(
    groups: Mapping[str, ProcessGroupConfig], key: str
) -> dict[str, dict[str, str]]:
    """Return a keyed digest of each usable environment file, by group and section."""
    found: dict[str, dict[str, str]] = {}
    for name, group in groups.items():
        environments = filter(None, map(environment_of, group.process_configs))
        contents = {header: each for files in environments for header, each in files.loaded.items()}
        for header, content in contents.items():
            if not content.problem:
                text = json.dumps(content.values, sort_keys=True)
                digest = hmac.digest(key.encode(), text.encode(), "sha256").hex()
                found.setdefault(name, {})[header] = digest[:DIGEST_LENGTH]
    return found


def _rotated_files(change: GroupChange) -> list[str]:
    """Return the sections whose environment file has other values than the processes."""
    kept = (hooks for hooks in change.outdated if hooks.name in change.configs)
    pairs = ((hooks.process.config, change.configs[hooks.name]) for hooks in kept)
    return sorted({header for old, new in pairs for header in changed_files(old, new)})


def new_paths(
    supervisord: Supervisor, existing: Mapping[str, Collection[str]]
) -> dict[str, list[str]]:
    """Return, by group, the paths that exist and that the loaded commands do not have.

    Args:
        existing: by namespec, the `command_paths` of a new definition that exist.
    """
    found: dict[str, list[str]] = {}
    for namespec, paths in existing.items():
        if (hooks := find_hooks(supervisord, namespec)) is not None:
            loaded = command_paths(hooks.process.config.command, supervisord.options.here or "")
            found[hooks.group] = sorted({*found.get(hooks.group, ()), *paths} - loaded.keys())
    return {group: paths for group, paths in found.items() if paths}


def new_definitions(
    supervisord: Supervisor, runs: RunControl, groups: Collection[str]
) -> dict[str, ProcessConfig]:
    """Return, by namespec, what the last reread would replace or add in some groups."""
    found: dict[str, ProcessConfig] = {}
    for group in supervisord.options.process_group_configs:
        if group.name not in groups:
            continue
        change = GroupChange(supervisord, runs, group.name, group)
        kept = {hooks.name for hooks in set(hooks_in(change.group)).difference(change.outdated)}
        found |= {f"{group.name}:{n}": each for n, each in change.configs.items() if n not in kept}
    return found


def reported_digest(group: ProcessGroupConfig | None) -> str:
    """Return a group's digest as the master sees it, which is in the reports of its processes.

    A group with `numprocs = 0` has none, and looks like one that is absent.
    """
    return digest_of(group) if group is not None and group.process_configs else ""


def _has_failed(hooks: ProcessHooks, runs: RunControl) -> bool:
    tracker = runs.tracker

    # After a crash loop has moved a program, its new host has seen no failure yet.
    has_moved = bool(tracker.instruction(hooks.namespec).assigned_to)
    if has_moved and hooks.health.has_crashed_lately(tracker.now_s()):
        return True

    found = condition(tracker, hooks)
    return bool(found.failed) or found.is_recovering


def namespecs(processes: Iterable[ProcessHooks]) -> list[str]:
    """Return the sorted namespecs of some processes."""
    return sorted(hooks.namespec for hooks in processes)
