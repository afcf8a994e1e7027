"""Converts between rules files and the cluster's stored rules; warns of an unused local file."""

from __future__ import annotations

import base64
import os
import time
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, replace

import msgspec

from supvisors.agent.handlers import CommandRejectedError
from supvisors.agent.handlers.context import CheckedRules, ProcessNames
from supvisors.agent.handlers.rules_apply import FILE_NAME_LENGTH_MAX
from supvisors.agent.stored_rules.held_placement import (
    with_previous_placement,
    with_stronger_fences,
)
from supvisors.agent.stored_rules.section_rules import (
    StoredSections,
    reject_unknown_entries,
    sections_to_adopt,
)
from supvisors.config import ConfigError, Settings
from supvisors.core.protocol.records import NO_STORED_RULES, RulesRecord
from supvisors.core.rulebook import RuleBook
from supvisors.daemon.disk_worker import DiskWorker
from supvisors.daemon.tasks import read_in_thread
from supvisors.domain.model import Topology
from supvisors.domain.name_lists import first_names
from supvisors.domain.notice import Notice
from supvisors.domain.rules import ApplicationRule, ExtraArgs, ProcessRule
from supvisors.domain.runs import GroupRule
from supvisors.domain.sections import GroupSections, StartModes, written_values
from supvisors.rules import (
    NO_XML,
    ClusterRules,
    find_files,
    parse_files,
    read_configured_files,
    read_file,
)
from supvisors.rules.changes import changes
from supvisors.rules.diagnostics import file_of
from supvisors.rules.lint import unmatched_programs
from supvisors.rules.self_fence import auto_s
from supvisors.rules.summary import describe_starts
from supvisors.rules.table import BYTES_MAX
from supvisors.rules.validation import validate_rules


def text_of(record: RulesRecord) -> bytes:
    """Return the content of the file from which stored rules were made, or b'' if it is damaged."""
    try:
        return zlib.decompressobj().decompress(base64.b64decode(record.data), BYTES_MAX + 1)
    except (zlib.error, ValueError):
        return b""


def _sections_of(record: RulesRecord) -> StoredSections:
    with suppress(ValueError):
        return StoredSections.decode(record.sections)
    return StoredSections()


@dataclass(frozen=True)
class _LimitedRules:
    """Wraps the cluster's stored rules, and restricts `extra_args` by the local rules file.

    Other hosts may add arguments to a program only if both sets of rules allow it.
    """

    stored: ClusterRules
    local: ClusterRules

    @property
    def applications(self) -> Iterable[str]:
        return self.stored.applications

    @property
    def patterns(self) -> Iterable[str]:
        return self.stored.patterns

    @property
    def labels(self) -> Iterable[str]:
        return self.stored.labels

    @property
    def group_rules(self) -> Iterable[GroupRule]:
        return self.stored.group_rules

    @property
    def has_fencing(self) -> bool:
        return self.stored.has_fencing

    def is_managed(self, application: str) -> bool:
        return self.stored.is_managed(application)

    def application(self, name: str) -> ApplicationRule:
        return self.stored.application(name)

    def process(self, application: str, name: str) -> ProcessRule:
        rule = self.stored.process(application, name)
        if rule.extra_args is not ExtraArgs.ALL:
            return rule
        is_allowed = self.local.process(application, name).extra_args is ExtraArgs.ALL
        return rule if is_allowed else replace(rule, extra_args=ExtraArgs.LOCAL)


class RulesSource:
    """Parses and validates rules, and tracks the stored rules and the local rules file.

    Args:
        settings: returns the current settings, whose hosts follow the roster.
        file_rules: the rules that the agent has read from its file at start-up.
        stored: the stored rules that the previous agent has saved. `set_stored` replaces them.
    """

    def __init__(
        self, settings: Callable[[], Settings], file_rules: ClusterRules, stored: RulesRecord
    ) -> None:
        self._settings = settings
        self._file_rules = file_rules
        self.stored = stored
        self.sections = _sections_of(stored)
        self._edited_after_ns = stored.applied_ns
        self._parsed: tuple[RulesRecord, ClusterRules | None] = (NO_STORED_RULES, None)
        #: The inodes and change times of the local files, and their digest or None if invalid.
        self._file_digest: tuple[list[tuple[int, int]], str | None] = ([], None)
        self._edited_paths: Sequence[str] = ()
        self._worker = DiskWorker("rules") if settings().has_rules_files else None

    def set_stored(self, stored: RulesRecord) -> None:
        """Record the cluster-wide rules that are now active on this host."""
        self.stored = stored
        self.sections = _sections_of(stored)
        self._file_digest = [], self._file_digest[1]  # it depends on the sections
        # The local clock may be behind that of the host on which the rules were applied.
        self._edited_after_ns = min(stored.applied_ns, time.time_ns())

    def parse(self, record: RulesRecord) -> ClusterRules | None:
        """Parse the rules file that is stored in `record`; return None if it is invalid."""
        if (record.data, record.sections) != (self._parsed[0].data, self._parsed[0].sections):
            files = {record.file: text_of(record)}
            rules = _parse_or_none(files, None, None, _sections_of(record).effective)
            self._parsed = record, rules and replace(rules, auto_fence_s=auto_s(self._settings()))
        return self._parsed[1]

    def rules_for_core(self, record: RulesRecord) -> RuleBook | None:
        """Return the cluster's rules with this host's limits on `extra_args`, or None if invalid.

        Without the option `directors`, any host can store rules. It must not be able to allow
        itself to add arguments here, because arguments can often run arbitrary code.
        """
        rules = self.parse(record)
        if rules is None or not self._settings().is_open:
            return rules
        return _LimitedRules(rules, self._file_rules)

    def restore(self, record: RulesRecord, previous: Sequence[str]) -> RulesRecord | None:
        """Return stored rules with the sections from before a deployment, or None if invalid.

        Args:
            previous: see `Deployment.previous_rules`.
        """
        sections = _sections_of(record)
        try:
            for text in previous:
                sections = sections.with_groups(StoredSections.decode(text).groups)
        except ValueError:
            return None

        restored = replace(record, sections=sections.encode())
        rules = self.parse(restored)
        return replace(restored, digest=rules.digest) if rules is not None else None

    def stored_text(self) -> bytes | None:
        """Return the stored XML rules, or None if all stored rules come from options."""
        has_xml = self.stored.timestamp and self.stored.file not in NO_XML
        return text_of(self.stored) if has_xml else None

    def _active(self) -> ClusterRules:
        return (self.parse(self.stored) if self.stored.timestamp else None) or self._file_rules

    def _host_names(self) -> list[str]:
        settings = self._settings()
        return [*(entry.name for entry in settings.addresses), *settings.removed]

    # --- for commands ----------------------------------------------------------------------

    def check(self, text: bytes, file: str, processes: ProcessNames) -> CheckedRules:
        """Validate a rules file for this cluster, and compare it with the active rules."""
        checked = self._check({file: text}, self.sections, processes)
        self._reject_new_overrides(checked)
        return checked

    def check_sections(
        self,
        hosts: Mapping[str, GroupSections],
        processes: ProcessNames,
        elsewhere: Set[str],
        *,
        is_adoption: bool,
    ) -> CheckedRules | None:
        """Validate the rules with the hosts' rule options; return None if nothing changes.

        Args:
            elsewhere: the namespecs of the processes on the hosts that are not in `hosts`.
            is_adoption: only the groups that have never had rules are added.
        """
        written = {host: groups for host, groups in hosts.items() if self.is_director(host)}
        known = {*elsewhere, *processes, *self._active().applications}
        if is_adoption:
            sections = self.sections.with_new_groups(sections_to_adopt(written, known))
        else:
            reject_unknown_entries(written, known)
            directors = filter(self.is_director, (each.name for each in self._settings().addresses))
            has_all_directors = {*directors} <= {*written}
            sections = self.sections.with_files(written, has_all_directors=has_all_directors)
        if sections == self.sections:
            return None

        differing = self.sections.differing(sections.groups)
        previous = {name: self.sections.groups.get(name, ()) for name in differing}
        changed = {name: each[0].kinds for name, each in differing.items() if each}
        active = self._active()
        files = {active.file: active.text} if active.text else NO_XML
        future = {**processes, **{name: [*changed[name]] for name in changed}}
        checked = self._check(files, sections, future)
        if is_adoption:
            self._reject_new_overrides(checked)

        checked = replace(
            checked,
            record=replace(checked.record, applied_ns=self.stored.applied_ns),
            kinds={f"{g}:{name}": kind for g in changed for name, kind in changed[g].items()},
            deleted=frozenset(sections.groups).difference(*written.values()),
            changed_groups=tuple(sorted(differing)),
            previous_sections=StoredSections(previous).encode(),
        )

        held = self._held_sections(differing, processes, checked.rules)
        if not held:
            return checked

        try:
            interim = self._check(files, sections.with_groups(held), future)
        except CommandRejectedError as error:
            text = (
                f"nothing was updated, because the new options of {min(held)} are invalid together "
                "with its present placement, which applies until an update has succeeded. Hint: "
                "change 'addresses', 'instances', 'expected_loading' or 'self_fence' in an update "
                "of their own"
            )
            raise CommandRejectedError("INCORRECT_PARAMETERS", text) from error

        return replace(
            checked,
            interim=replace(interim.record, applied_ns=self.stored.applied_ns),
            final_sections=StoredSections({name: differing[name] for name in held}).encode(),
        )

    def _held_sections(
        self, differing: GroupSections, processes: ProcessNames, new: RuleBook
    ) -> GroupSections:
        """Return the sections that apply during an update, for the groups that get a new placement.

        With another `failover`, the update restarts nothing, so its rules can apply at once.
        """
        old = self._active()
        held = {}
        for name, written in differing.items():
            stored = self.sections.groups.get(name)
            if not (written and stored and name in processes):
                continue
            if old.application(name).failover != new.application(name).failover:
                continue

            sections = with_previous_placement(written, stored, processes[name])
            sections = with_stronger_fences(name, sections, processes[name], old, new)
            if written_values(sections) != written_values(written):
                held[name] = sections
        return held

    def _reject_new_overrides(self, checked: CheckedRules) -> None:
        """Let only a deployment replace XML rules with options, because only that is tested."""
        assert isinstance(checked.rules, ClusterRules), "`_check` has parsed them"
        if names := checked.rules.overridden - self._active().overridden:
            raise CommandRejectedError(
                "INCORRECT_PARAMETERS",
                f"the rules were not changed, because {min(names)} would have rules both in "
                f"{checked.record.file} and as options in Supervisor's files. Hint: remove one of "
                "them, or run 'supvisors cluster update' to change from XML to options",
            )

    def describe_starts(
        self, written: GroupSections, modes: StartModes, changed: set[str]
    ) -> list[str]:
        """Return the lines of this host's preview that say which programs will start.

        Args:
            written, modes: the content of this host's files.
            changed: the groups with new definitions. Those with new rules are described too.
        """
        rules: ClusterRules | None = self._active()
        differing = self.sections.differing(written)
        if differing and self.is_director(self._settings().local.name):
            active = self._active()
            files = {active.file: active.text} if active.text else NO_XML
            rules = _parse_or_none(files, None, None, {**self.sections.effective, **differing})
            changed = changed.union(differing)

        if rules is None:
            return []  # the preview of the rules reports the error
        return describe_starts(rules, {name: modes[name] for name in changed if name in modes})

    def has_removed(self, group: str) -> bool:
        """Return whether an update has removed the rule options of a group."""
        return self.sections.groups.get(group) == ()

    def source_of(self, application: str) -> str:
        """Return the file and line of an application's rules, or '' if it has none."""
        rules = self._active()
        managed = rules.application_of(application)
        return f"{file_of(managed.line, rules.file)}:{managed.line:d}" if managed else ""

    def is_director(self, host: str) -> bool:
        """Return whether a host's files may change the rules."""
        directors = self._settings().directors
        return not directors or host in directors

    def _check(
        self, files: Mapping[str, bytes], sections: StoredSections, processes: ProcessNames
    ) -> CheckedRules:
        try:
            rules, warnings = parse_files(
                files, self._host_names(), self._settings(), sections=sections.effective
            )
            found = validate_rules(rules, self._settings(), processes)
            from_xml = {n: each for n, each in processes.items() if not sections.groups.get(n)}
            warnings += (*found.warnings, *unmatched_programs(rules, from_xml))
            if found.problems:
                raise ConfigError(tuple(found.problems))
        except ConfigError as error:
            problem = f"the rules were not changed, because they are invalid: {error}"
            raise CommandRejectedError("INCORRECT_PARAMETERS", problem) from error

        if sections.groups and len(rules.text) + len(msgspec.json.encode(sections)) > BYTES_MAX:
            problem = f"the rules are larger than {BYTES_MAX} bytes. Hint: use patterns in XML"
            raise CommandRejectedError("INCORRECT_PARAMETERS", problem)

        data = base64.b64encode(zlib.compress(rules.text)).decode()
        name = rules.file[-FILE_NAME_LENGTH_MAX:]
        record = RulesRecord(0, data, rules.digest, name, time.time_ns(), sections.encode())
        active = self._active()
        return CheckedRules(
            record,
            rules,
            active.digest,
            list(changes(active, rules)),
            list(map(str, warnings)),
            self.stored.timestamp,
        )

    async def check_local_file(self, processes: ProcessNames) -> CheckedRules:
        """Validate this host's rules files, which must not be older than the active rules."""
        settings = self._settings()
        host = settings.local.name
        if not settings.has_rules_files:
            problem = (
                f"the rules were not changed, because rules_file is not set on {host}. "
                "Hint: run 'supvisors rules apply FILE'"
            )
            raise CommandRejectedError("FAILED", problem)

        try:
            files, changed_ns = await read_in_thread(lambda: _read_local_files(settings))
        except (ConfigError, OSError) as error:
            problem = f"the rules were not changed, because {host} cannot read them: {error}"
            raise CommandRejectedError("FAILED", problem) from error

        checked = self._check(files, self.sections, processes)
        self._reject_new_overrides(checked)
        if checked.record.digest != checked.previous_digest and changed_ns < self._edited_after_ns:
            problem = (
                f"the rules were not changed, because {' '.join(files)} on {host} is older than "
                f"the active rules. It would undo later changes: {'; '.join(checked.changes)}. "
                f"Hint: edit and apply {self.stored.file} on the host from which it was applied"
            )
            raise CommandRejectedError("FAILED", problem)
        return checked

    def why_not_hosts(self, count: int) -> str:
        """Return the error that the active rules would newly have with `count` hosts, or ''."""
        settings = self._settings()
        now = validate_rules(self._active(), settings, None).problems
        then = validate_rules(self._active(), settings, None, count).problems
        if len(then) <= len(now):
            return ""
        return (
            f"the rules would be invalid with {count} hosts: {then[-1]} Hint: change the quorum, "
            "the rules or the other hosts first"
        )

    # --- warnings --------------------------------------------------------------------------

    def file_warnings(self) -> Iterator[Notice]:
        """Yield a warning if the local rules files differ from the stored rules, which are used.

        Files that have not changed since `supvisors rules apply` cause no warning.
        """
        settings = self._settings()
        stored = self.stored
        if self._worker is None or not stored.timestamp:
            return

        self._worker.refresh(self._read_edited_files)
        file = " ".join(self._edited_paths)
        # The stored digest can be from a release with other defaults.
        if file and self._file_digest[1] != (self.parse(stored) or stored).digest:
            yield Notice(
                "rules_file_not_applied",
                f"the rules file {file} is not in use, and differs from the rules that the cluster "
                "has stored",
                f"run 'supvisors rules apply' on {settings.local.name} to see the differences and "
                "apply your edits. If the file is merely outdated, delete it",
            )

    def _read_edited_files(self) -> None:
        settings = self._settings()
        paths = find_files(settings)
        try:
            version = [(status.st_ino, status.st_ctime_ns) for status in map(os.stat, paths)]
            is_edited = any(ns >= self._edited_after_ns for _, ns in version)
            if is_edited and version != self._file_digest[0]:
                files = {path: read_file(path) for path in paths}
                rules = _parse_or_none(
                    files, settings.rule_names, settings, self.sections.effective
                )
                self._file_digest = version, rules.digest if rules is not None else None
        except OSError:
            is_edited = False  # deleting the file is a valid way to use only the stored rules
        self._edited_paths = paths if is_edited else ()

    def host_warnings(self) -> Iterator[Notice]:
        """Yield warnings if the active rules do not fit the cluster's current options or hosts.

        Only directors in NATS mode report unknown hosts, which are elsewhere a start-up error.
        """
        settings = self._settings()
        for problem in validate_rules(self._active(), settings, None).problems[:1]:
            yield problem.notice("rules_invalid", "the active rules are invalid in this cluster")
        if settings.topology is not Topology.NATS or settings.is_member:
            return
        unknown = sorted(self._active().host_names.difference(self._host_names()))
        if unknown:
            yield Notice(
                "rules_host_unknown",
                "the rules name hosts that have not joined the cluster: "
                + first_names(unknown, 10),
                "start these hosts, or correct the names and run 'supvisors rules apply FILE'",
            )


def _read_local_files(settings: Settings) -> tuple[dict[str, bytes], int]:
    """Return the content of each rules file, and the time of the latest change in ns."""
    files = read_configured_files(settings, lambda _option: (settings.local.name, None))
    # The removal of a file that a glob matched changes only its directory.
    directories = map(os.path.dirname, files) if settings.rules_files else ()
    return files, max(os.stat(path).st_ctime_ns for path in (*files, *directories))


def _parse_or_none(
    files: Mapping[str, bytes],
    addresses: Sequence[str] | None,
    settings: Settings | None,
    sections: GroupSections,
) -> ClusterRules | None:
    try:
        return parse_files(files, addresses, settings, sections=sections)[0]
    except ConfigError:
        return None
