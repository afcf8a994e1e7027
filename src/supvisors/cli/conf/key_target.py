"""Which store of keys a command of `supvisors keys` means."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from supvisors.cli.conf import conf_file, supervisor_conf
from supvisors.cli.conf.owner import acting_as, make_for, owner_of
from supvisors.cli.conf.section import settings_of
from supvisors.cli.errors import CommandError
from supvisors.config import ConfigError, Settings
from supvisors.keys import KeysError, KeyStore


@dataclass(frozen=True)
class KeyTarget:
    """What a configuration says of its keys."""

    settings: Settings
    store: KeyStore

    @property
    def names(self) -> list[str]:
        return [entry.name for entry in self.settings.addresses]

    @contextmanager
    def open(self, *, makes: bool = False) -> Iterator[KeyStore]:
        """Give the store, with the rights of the user to whom it belongs.

        Args:
            makes: `state_dir`, if need be.

        Raises:
            CommandError: with what is wrong with the keys.
        """
        owner = owner_of(self.settings)
        directory = self.settings.state_dir
        if makes and owner is not None and directory is not None:
            try:
                make_for(owner, directory)
            except OSError as error:
                problem = f"cannot create the directory {directory} ({error.strerror})"
                raise CommandError(
                    problem, "create the directory and make the agent's user its owner"
                ) from error
        with as_command_error(), acting_as(owner):
            yield self.store


def settings_in(conf: str | None) -> tuple[str, Settings]:
    """Return the path and the settings of the configuration that the user means.

    Raises:
        CommandError: it has a mistake.
    """
    reading = supervisor_conf.read(conf_file.find(conf))
    try:
        settings, _ = settings_of(reading)
    except ConfigError as error:
        raise CommandError(" ".join(map(str, error.mistakes))) from error
    return reading.file, settings


def key_target_of(conf: str | None, kept: str = "keys") -> KeyTarget:
    """Return the settings and the store of the configuration that the user means.

    Args:
        kept: the things in `state_dir` that the command is about.

    Raises:
        CommandError: it has a mistake, or no `state_dir`.
    """
    file, settings = settings_in(conf)
    if settings.state_dir is None:
        raise CommandError(
            f"{file}: [supvisors] state_dir is none, so there is no directory to store {kept} in",
            "set it to an absolute path, for example: state_dir = %(here)s/state",
        )
    return KeyTarget(settings, KeyStore(settings.state_dir))


@contextmanager
def as_command_error() -> Iterator[None]:
    """Tell what is wrong with the keys as a command does."""
    try:
        yield
    except KeysError as error:
        raise CommandError(str(error)) from error


def tell(text: str) -> None:
    """Say what to do next, beside the output."""
    print(f"supvisors: {text}", file=sys.stderr)
