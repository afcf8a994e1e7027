"""Keeps the cluster's stored rules in step with the rule options in Supervisor's files.

`cluster update` changes them. Without that command, a director only adds the rules of a group that
has never had any, so that an outdated file cannot undo a change.
"""

from __future__ import annotations

import asyncio
import base64
import itertools
import time
import zlib
from collections.abc import Callable, Iterator, Mapping, Set
from typing import Final

import msgspec

from supvisors.agent.handlers import CommandRejectedError
from supvisors.agent.serving.command_runner import Reply
from supvisors.agent.supervisord.tap_frames import WarningsFrame
from supvisors.config import ConfigProblem
from supvisors.domain.notice import RULE_OPTIONS_INVALID, Notice, as_hint
from supvisors.domain.sections import GroupSections, Section, shared_values, written_values
from supvisors.rules.ignored_options import (
    ignored_options,
    unknown_requirements,
    without_unknown_requirements,
)
from supvisors.rules.section_checks import check_errors, without_invalid_checks
from supvisors.rules.table import BYTES_MAX

#: The pause before a failed adoption is repeated. A host that the rules name may join, for example.
ADOPTION_RETRY_S: Final = 3.0
WARNINGS_MAX: Final = 5


class StoredSections(msgspec.Struct, frozen=True):
    """The content of `RulesRecord.sections`.

    Attributes:
        groups: a group whose rules were removed remains here, without sections.
        retired: the sections of removed programs that do not start with their application. A host
            that still has such a program would otherwise run it as a service.
    """

    groups: GroupSections = {}
    retired: GroupSections = {}

    @property
    def effective(self) -> GroupSections:
        """The sections from which the rules are made."""
        groups = self.groups.items()
        return {name: (*each, *self.retired.get(name, ())) for name, each in groups if each}

    @classmethod
    def decode(cls, text: str) -> StoredSections:
        """Return the content of a record, or raise `ValueError` if it is damaged or too large."""
        try:
            data = zlib.decompressobj().decompress(base64.b64decode(text), BYTES_MAX)
            return msgspec.json.decode(data, type=cls) if text else cls()
        except (zlib.error, msgspec.DecodeError) as error:
            raise ValueError(str(error)) from error

    def encode(self) -> str:
        data = msgspec.json.encode(self)
        return base64.b64encode(zlib.compress(data)).decode() if self.groups else ""

    def differing(self, groups: GroupSections) -> GroupSections:
        """Return those of the given groups whose options differ from the stored ones."""
        return {
            name: sections
            for name, sections in groups.items()
            if written_values(sections) != written_values(self.groups.get(name, ()))
        }

    def with_files(
        self, hosts: Mapping[str, GroupSections], *, has_all_directors: bool
    ) -> StoredSections:
        """Return the content after a deployment, given the files of some directors.

        Raises:
            CommandRejectedError: the directors disagree.
        """
        written = _agreed(hosts, self.groups)
        undefined = dict.fromkeys(self.groups if has_all_directors else (), ())
        changed = self.differing({**undefined, **written})
        return StoredSections({**self.groups, **changed}, self._retired(written))

    def with_new_groups(self, hosts: Mapping[str, GroupSections]) -> StoredSections:
        """Return the content with those of the hosts' groups that have never had rules."""
        return StoredSections({**_agreed(hosts, self.groups), **self.groups}, self.retired)

    def with_groups(self, groups: GroupSections) -> StoredSections:
        """Return the content after a reversal has restored the sections of some groups."""
        return StoredSections({**self.groups, **groups}, self._retired(groups))

    def _retired(self, groups: GroupSections) -> GroupSections:
        """Return `retired` for the time when these groups have the given sections."""
        retired = dict(self.retired)
        before = self.effective
        for name, sections in groups.items():
            programs = before.get(name, ())[1:] if sections else ()
            gone = (each for each in programs if not any(map(each.matches, sections[0].kinds)))
            retired[name] = tuple(filter(None, map(_as_retired, gone)))
        return {name: sections for name, sections in retired.items() if sections}


def _as_retired(section: Section) -> Section | None:
    """Return a section with only the options that prevent an automatic start, if it has any."""
    kept = ("schedule", "timezone", "start_sequence")
    options = {name: each for name, each in section.options.items() if name in kept}
    is_automatic = "schedule" not in options and int(options.get("start_sequence", ("1",))[0]) > 0
    return None if is_automatic else section._replace(options=options)


def _agreed(hosts: Mapping[str, GroupSections], stored: GroupSections) -> GroupSections:
    """Return the sections of each group, with a host in each file name.

    Health checks may differ. The stored ones serve only hosts without their own, and stay as they
    are while any director has them.
    """
    found: dict[str, tuple[str, tuple[Section, ...]]] = {}
    for host, groups in hosts.items():
        for name, sections in groups.items():
            located = tuple(each._replace(file=f"{host}:{each.file}") for each in sections)
            first_host, first = found.setdefault(name, (host, located))
            if difference := shared_values(first).items() ^ shared_values(located).items():
                (process, option), _ = min(difference)
                one = _location(first, process, option) or f"{first_host}, where it is not in use,"
                other = _location(located, process, option) or f"{host}, where it is not in use"
                raise CommandRejectedError(
                    "INCORRECT_PARAMETERS",
                    f"the rules were not changed, because the option {option} of {name} differs "
                    f"between {one} and {other}. Hint: copy the same file to both hosts",
                )

            in_use = written_values(stored.get(name, ()))
            if written_values(located) == in_use != written_values(first):
                found[name] = host, located
    return {name: sections for name, (_, sections) in found.items()}


def _location(sections: tuple[Section, ...], process: str, option: str) -> str:
    having = (each for each in sections if each.process == process and option in each.options)
    return next((f"{each.file}:{each.options[option][1]}" for each in having), "")


def reject_unknown_entries(hosts: Mapping[str, GroupSections], elsewhere: Set[str]) -> None:
    """Raise `CommandRejectedError` if `requires` names a process that its group lacks."""
    known = set(elsewhere)
    for groups in hosts.values():
        known.update(groups)
        for name, sections in groups.items():
            known.update(f"{name}:{process}" for each in sections[:1] for process in each.kinds)

    for host, groups in hosts.items():
        for name, sections in groups.items():
            for problem in unknown_requirements(name, sections, known.__contains__):
                text = f"the rules were not changed, because they are invalid: {host}:{problem}"
                raise CommandRejectedError("INCORRECT_PARAMETERS", text)


def sections_to_adopt(
    hosts: Mapping[str, GroupSections], elsewhere: Set[str]
) -> dict[str, GroupSections]:
    """Return the sections to adopt.

    After a boot, neither `requires = :reddis` nor an invalid check must block a service.
    """
    return {
        host: {
            name: without_unknown_requirements(
                name, tuple(map(without_invalid_checks, sections)), elsewhere.__contains__
            )
            for name, sections in groups.items()
        }
        for host, groups in hosts.items()
    }


class SectionWatch:
    """Compares this host's sections with the stored ones, and submits those of new groups.

    Args:
        store: asks the master to store the sections of new groups, and passes on its reply.
        exists: returns whether the cluster has a process or an application with a name.
    """

    def __init__(
        self, store: Callable[[GroupSections, Reply], None], exists: Callable[[str], bool]
    ) -> None:
        self._exists = exists
        #: The plugin's last report, and the warnings that depend only on it.
        self._local: tuple[WarningsFrame | None, list[Notice]] = None, []
        self._store = store
        self._is_waiting = False
        self._new: list[str] = []
        #: By group, when its last adoption ended on `time.monotonic`, and its validation error.
        self._attempts: dict[str, tuple[float, str]] = {}

    def adopt(self, loaded: GroupSections, stored: StoredSections) -> None:
        """Submit the new groups together, because every host evaluates all rules after a change."""
        self._new = new = [name for name in loaded if name not in stored.groups]
        self._attempts = {name: each for name, each in self._attempts.items() if name in new}
        if self._is_waiting:
            return

        since_s = time.monotonic() - ADOPTION_RETRY_S
        due = [name for name in new if self._attempts.get(name, (since_s,))[0] <= since_s]

        # A group that was rejected before would only make the others' batch fail again.
        invalid = {name for name, (_, error) in self._attempts.items() if error}
        batches = [[name] for name in due if name in invalid]
        if others := [name for name in due if name not in invalid]:
            batches.append(others)
        self._submit(batches, loaded)

    def _submit(self, batches: list[list[str]], loaded: GroupSections) -> None:
        """Submit the last batch. A rejected one is halved, so that an error affects one group."""
        self._is_waiting = bool(batches)
        if not batches:
            return
        names = batches.pop()

        def record(*, result: object = None, fault: str = "", text: str = "") -> None:
            error = text if fault == "INCORRECT_PARAMETERS" else ""
            if error and (half := len(names) // 2):
                batches.extend((names[:half], names[half:]))
            else:
                self._attempts |= dict.fromkeys(names, (time.monotonic(), error))
            asyncio.get_running_loop().call_soon(self._submit, batches, loaded)

        self._store({name: loaded[name] for name in names}, record)

    def warnings(
        self, report: WarningsFrame, stored: StoredSections, *, is_director: bool
    ) -> Iterator[Notice]:
        """Yield warnings about the options in this host's files that are not in use."""
        if report is not self._local[0]:
            ignored = map(_ignored_notice, ignored_options(report.unread, report.written))
            found = itertools.chain(ignored, _check_notices(report))
            self._local = report, list(itertools.islice(found, WARNINGS_MAX))
        yield from self._local[1]

        differing = [
            (name, sections)
            for name, sections in report.written.items()
            if shared_values(sections) != shared_values(stored.groups.get(name, ()))
        ]
        for name, sections in differing[:WARNINGS_MAX]:
            _, error = self._attempts.get(name, (0, ""))
            if name in self._new and not error:
                continue  # it is being adopted
            if error:
                title = f"{name} is not started: {error.removesuffix('.')}"
                hint = "correct the file, and run 'supvisors cluster update'"
                yield Notice(RULE_OPTIONS_INVALID, title, hint, name)
                continue

            # A member does not know the processes of other hosts.
            unknown = next(unknown_requirements(name, sections, self._exists), None)
            if unknown is not None and is_director:
                yield _ignored_notice(unknown)
                continue

            yield _not_applied_notice(name, sections, stored, is_director=is_director)


def _check_notices(report: WarningsFrame) -> Iterator[Notice]:
    """Yield warnings about loaded checks that are invalid, or that differ from the files."""
    for group, written in report.written_checks.items():
        by_process = report.loaded_checks.get(group, {})
        loaded = {each.section.header: each.section for each in by_process.values()}.values()

        for error in check_errors(loaded):
            title = f"an invalid check of {group} does not run: {error.title}"
            hint = f"{as_hint(error.hint)}, and run 'supvisors cluster update'"
            yield Notice("check_invalid", title, hint, f"{error.file}:{error.line}")

        if written_values(written) != written_values(loaded):
            file = next(each.file for each in (*written, *loaded) if each.options)
            yield Notice(
                "checks_not_applied",
                f"the health checks for {group} in {file} differ from those in use",
                "run 'supvisors cluster update', or replace the file if it is outdated",
                group,
            )


def _ignored_notice(problem: ConfigProblem) -> Notice:
    hint = f"{as_hint(problem.hint)}, and run 'supvisors cluster update'"
    return Notice("rule_option_ignored", problem.title, hint, f"{problem.file}:{problem.line}")


def _not_applied_notice(
    name: str, sections: tuple[Section, ...], stored: StoredSections, *, is_director: bool
) -> Notice:
    file = sections[0].file if sections else "this host's configuration"
    title = f"the rules for {name} in {file} differ from those in use"

    in_use = written_values(stored.groups.get(name, ()))
    for section in sections:
        if "schedule" in section.options and (section.process, "schedule") not in in_use:
            title += f", so the schedule of [{section.header}] has no effect"
            break

    hint = "run 'supvisors cluster update', or replace the file if it is outdated"
    if not is_director:
        hint = f"rules come from the directors, so give one of them the same file and {hint}"
    return Notice("rule_options_not_applied", title, hint, name)
