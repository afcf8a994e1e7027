"""Keeps the previous values of the environment files that a failed update has changed."""

from __future__ import annotations

import functools
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from supervisor.options import ProcessGroupConfig

from supvisors.domain.notice import Notice
from supvisors.plugin.environment.program_environment import (
    EnvironmentFile,
    ProgramEnvironment,
    environment_of,
)

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor


class RevertedFiles:
    """The files whose content this supervisord ignores, until they change again or it reloads.

    Attributes:
        warnings: one for each such file that a loaded program has.
    """

    def __init__(self, supervisord: Supervisor) -> None:
        self.warnings: list[Notice] = []
        self._supervisord = supervisord
        self._has_rejected = False

    def reject(self, groups: Iterable[ProcessGroupConfig]) -> None:
        """Make the definitions to which a reversal returns ignore the changes in their files."""
        read = functools.cache(EnvironmentFile.read)
        for environment in _environments(groups):
            for header, previous in environment.in_use.items():
                content = read(environment.files[header])
                if not previous.problem and not content.is_same(previous):
                    environment.rejected[header] = content
                    self._has_rejected = True

    def poll(self) -> None:
        """Find out which of the files have changed again, and update the warnings."""
        if not self._has_rejected:
            return  # visiting hundreds of programs in each tick would show in the idle CPU time

        read = functools.cache(EnvironmentFile.read)
        paths: set[str] = set()
        for environment in _environments(
            g.config for g in self._supervisord.process_groups.values()
        ):
            for header in list(environment.rejected):
                environment.release(header, read(environment.files[header]))
            paths.update(environment.files[header].path for header in environment.rejected)
        self.warnings = [_warning(path) for path in sorted(paths)]


def _environments(groups: Iterable[ProcessGroupConfig]) -> Iterator[ProgramEnvironment]:
    return filter(
        None, (environment_of(each) for group in groups for each in group.process_configs)
    )


def _warning(path: str) -> Notice:
    return Notice(
        "environment_reverted",
        f"programs start with the previous values of {path}, because an update with its new values "
        "has failed. A restart of supervisord would load the new ones",
        "correct or restore the file, and run 'supvisors cluster update'",
        path,
    )
