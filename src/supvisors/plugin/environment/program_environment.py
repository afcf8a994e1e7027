"""The variables that one process gets from files, and which of them it has at present.

The files are read at each start. A definition also remembers what they had when it was loaded, so
that `cluster update` can treat new values like any other change, and can revert them.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Collection, Mapping

from supervisor.options import ProcessConfig, ServerOptions

from supvisors.plugin.environment.reading import Content, read_in_child

#: The content of each file, by the header of the section that names it.
Contents = Mapping[str, Content]


class EnvironmentFile:
    """One path in one reading of the configuration. All sections that name it share the object."""

    def __init__(self, options: ServerOptions, path: str) -> None:
        self._options = options
        self.path = path

    def read(self) -> Content:
        return read_in_child(self._options, self.path)

    @functools.cached_property
    def loaded(self) -> Content:
        """The first content. At a boot, supervisord changes its user only after the parsing."""
        return self.read()


class ProgramEnvironment:
    """The environment files of one definition of a process.

    Args:
        files: by the header of the section that names each. A later one overrides an earlier one.
        own_names: the variables of the option `environment`, which override all files.

    Attributes:
        rejected: by header, the content that an update has reverted. While the file has it, the
            process starts with the previous one.
    """

    def __init__(self, files: Mapping[str, EnvironmentFile], own_names: Collection[str]) -> None:
        self.files = dict(files)
        self.rejected: dict[str, Content] = {}
        self._own_names = frozenset(own_names)
        #: The files without which the process does not start, and whose variables it gets.
        self._required = tuple(files)
        self._convert: Callable[[Contents], Mapping[str, str]] = lambda _contents: {}
        self._started: Contents | None = None

    def add_optional(
        self, files: Mapping[str, EnvironmentFile], convert: Callable[[Contents], Mapping[str, str]]
    ) -> None:
        """Add files that reach the process only through `convert`, together with their problems."""
        self.files |= files
        self._convert = convert

    @property
    def loaded(self) -> Contents:
        return {header: file.loaded for header, file in self.files.items()}

    @property
    def in_use(self) -> Contents:
        """What the files had at the last start, or else when the definition was loaded."""
        return self.loaded if self._started is None else self._started

    @property
    def required_paths(self) -> list[str]:
        return [self.files[header].path for header in self._required]

    def variables(self) -> dict[str, str]:
        """Return the variables of `in_use` that override the process's other ones."""
        contents = self.in_use
        found = (item for header in self._required for item in contents[header].values.items())
        kept = {name: value for name, value in found if name not in self._own_names}
        return {**kept, **self._convert(contents)}

    def read(self) -> Content | None:
        """Read the files for a start, and return the first whose problem prevents it, or None."""
        contents = {}
        for header, previous in self.in_use.items():
            content = self.files[header].read()
            self.release(header, content)
            contents[header] = previous if header in self.rejected else content

        failed = next((contents[each] for each in self._required if contents[each].problem), None)
        if failed is None:
            self._started = contents
        return failed

    def release(self, header: str, content: Content) -> None:
        """Use a reverted file again if it has changed since."""
        if header in self.rejected and not content.is_same(self.rejected[header]):
            del self.rejected[header]


def environment_of(config: ProcessConfig) -> ProgramEnvironment | None:
    """Return the environment files of a process, or None if it has none."""
    return getattr(config, "supvisors_environment", None)


def full_environment(config: ProcessConfig) -> dict[str, str]:
    """Return all variables that the configuration gives a process at present."""
    environment = environment_of(config)
    return {**(config.environment or {}), **(environment.variables() if environment else {})}


def changed_files(old: ProcessConfig, new: ProcessConfig) -> list[str]:
    """Return the headers of the files in which two definitions use different values."""
    before = environment_of(old)
    after = environment_of(new)
    return _differing(before.in_use, after.in_use) if before and after else []


def has_same_files(old: ProcessConfig, new: ProcessConfig) -> bool:
    """Return whether two definitions have loaded the same values, and use the same."""
    before = environment_of(old)
    after = environment_of(new)
    if before is None or after is None:
        return True  # the options differ, or neither has a file
    return not changed_files(old, new) and not _differing(before.loaded, after.loaded)


def _differing(before: Contents, after: Contents) -> list[str]:
    return [each for each in after if each in before and not after[each].is_same(before[each])]
