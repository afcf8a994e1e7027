"""Finds the key store of the host that a command such as `supvisors keys` operates on."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass

from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.owner import acting_as, create_directory_for, owner_of
from supvisors.cli.setup.section import settings_of
from supvisors.client import conf_file
from supvisors.client.errors import CommandError
from supvisors.config import ConfigError, Settings
from supvisors.daemon.private_files import make_directory
from supvisors.files.writing import write_file
from supvisors.keys import KeysError, KeyStore


@dataclass(frozen=True)
class KeyTarget:
    """The settings of a host, and the key store in its `state_dir`."""

    settings: Settings
    store: KeyStore

    @property
    def names(self) -> list[str]:
        return [entry.name for entry in self.settings.addresses]

    @contextmanager
    def open(self, *, create: bool = False) -> Iterator[KeyStore]:
        """Yield the key store, with the permissions of the user who owns it.

        Args:
            create: if root runs the command, first create a missing `state_dir` for that user.

        Raises:
            CommandError: the directory cannot be created, or the block raised `KeysError`.
        """
        owner = owner_of(self.settings)
        directory = self.settings.state_dir
        if create and owner is not None and directory is not None:
            try:
                create_directory_for(owner, directory)
            except OSError as error:
                problem = f"cannot create the directory {directory} ({error.strerror})"
                raise CommandError(
                    problem, "create the directory and make the agent's user its owner"
                ) from error
        with as_command_error(), acting_as(owner):
            yield self.store

    def prepare(self, files: Mapping[str, bytes], undo: ExitStack) -> None:
        """Create `state_dir` and, unless they all exist, these private files (by path) in it.

        `undo` removes them again, together with a key that is created afterwards.

        Raises:
            CommandError: the directory or a file cannot be created.
        """
        directory = self.settings.state_dir or ""
        if not os.path.lexists(directory):
            undo.callback(shutil.rmtree, directory, ignore_errors=True)
        for path in (self.store.directory, self.store.own_path, *files):
            if not os.path.lexists(path):
                undo.callback(self._remove, path)
        try:
            with self.open(create=True):
                make_directory(directory)
                if not all(map(os.path.exists, files)):
                    for path in files:
                        write_file(path, files[path])
        except OSError as error:
            problem = f"cannot write to {directory} ({error.strerror})"
            raise CommandError(problem, "check its permissions and the free disk space") from error

    def _remove(self, path: str) -> None:
        with self.open(), suppress(OSError):
            (shutil.rmtree if os.path.isdir(path) else os.unlink)(path)


def load_settings(conf: str | None) -> tuple[str, Settings]:
    """Return the path and the settings of `conf`, or of the default configuration file.

    Raises:
        CommandError: the file is missing or invalid.
    """
    reading = supervisor_conf.read(conf_file.find(conf))
    try:
        settings, _ = settings_of(reading)
    except ConfigError as error:
        raise CommandError(" ".join(map(str, error.problems))) from error
    return reading.file, settings


def key_target_of(conf: str | None, subject: str = "keys") -> KeyTarget:
    """Return the settings and the key store of `conf`, or of the default configuration file.

    Args:
        subject: names the data that the command stores in `state_dir`, for the error message.

    Raises:
        CommandError: the configuration is missing or invalid, or has no `state_dir`.
    """
    file, settings = load_settings(conf)
    if settings.state_dir is None:
        raise CommandError(
            f"{file}: [supvisors] state_dir is none, so there is no directory to store "
            f"{subject} in",
            "set it to an absolute path, for example: state_dir = %(here)s/state",
        )
    return KeyTarget(settings, KeyStore(settings.state_dir))


@contextmanager
def as_command_error() -> Iterator[None]:
    """Convert a `KeysError` raised in the block into a `CommandError`."""
    try:
        yield
    except KeysError as error:
        raise CommandError(str(error)) from error
