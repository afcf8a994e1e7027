"""Reloads the TLS certificate when its files change.

If the new files are invalid or only one of them has been replaced, the previous certificate stays
active.
"""

from __future__ import annotations

import asyncio
import os
import ssl

from supvisors.config import ConfigError
from supvisors.config.http import HttpSettings
from supvisors.daemon.log import Log
from supvisors.daemon.tasks import in_thread
from supvisors.domain.notice import Notice
from supvisors.web.privileges import Privileges
from supvisors.web.startup import ConfSection, load_tls, read_tls


class Certificate:
    """The active TLS certificate.

    Attributes:
        context: the SSL context for new connections, or None for plain HTTP.
        warnings: the reason why the current files could not be loaded, if any.
    """

    def __init__(
        self, section: ConfSection, settings: HttpSettings, privileges: Privileges, log: Log
    ) -> None:
        self._section = section
        self._settings = settings
        self._log = log
        paths = [path for path in (settings.certificate, settings.key) if path]
        self._read = privileges.keep(lambda _: read_tls(section, settings))
        self._read_stamps = privileges.keep(lambda _: list(map(_stamp, paths)))
        self.context: ssl.SSLContext | None = None
        self.warnings: tuple[Notice, ...] = ()
        self._stamps: list[tuple[int, int] | None] = []

    def load(self) -> None:
        """Read the files; raise `ConfigError` if they are invalid."""
        self.context = load_tls(self._section, self._settings, self._read(b""))

    async def watch(self, period_s: float) -> None:
        """Read the files whenever they have changed. If their disk hangs, only this task waits."""
        while True:
            await asyncio.sleep(period_s)
            if self.context is None:
                continue

            match await in_thread(self._load_if_changed):
                case True:
                    self.warnings = ()
                    file = self._settings.certificate
                    self._log.write("info", "TLS certificate loaded", [("file", file)])
                case ConfigError() as error:
                    self._warn(error)
                case RuntimeError():  # the host has reached its limit on tasks
                    continue
                case Exception() as error:
                    raise error

    def _load_if_changed(self) -> bool:
        stamps = self._read_stamps(b"")
        if stamps == self._stamps:
            return False
        self._stamps = stamps
        self.load()
        return True

    def _warn(self, error: ConfigError) -> None:
        effect = (
            "the HTTP server cannot load the new TLS certificate and still uses the old certificate"
        )
        self.warnings = tuple(each.notice("tls_not_loaded", effect) for each in error.problems)
        self._log.write(
            "warn", "cannot load the new TLS certificate; keeping the old one", [("reason", error)]
        )


def _stamp(path: str) -> tuple[int, int] | None:
    try:
        info = os.stat(path)
    except OSError:  # `load_tls` reports the error
        return None
    return info.st_ino, info.st_ctime_ns
