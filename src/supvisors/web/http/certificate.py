"""Reloads the TLS certificate when its files change.

If the new files are invalid or only one of them has been replaced, the previous certificate stays
active.
"""

from __future__ import annotations

import os
import ssl

from supvisors.config import ConfigError
from supvisors.config.http import HttpSettings
from supvisors.daemon.log import Log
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

    def refresh(self) -> None:
        """Read the files if they have changed."""
        stamps = self._read_stamps(b"") if self.context is not None else []
        if stamps == self._stamps:
            return
        self._stamps = stamps
        try:
            self.load()
            self.warnings = ()
        except ConfigError as error:
            effect = (
                "the HTTP server cannot load the new TLS certificate and still uses the old "
                "certificate"
                ""
            )
            self.warnings = tuple(each.notice("tls_not_loaded", effect) for each in error.problems)
            self._log.write(
                "warn",
                "cannot load the new TLS certificate; keeping the old one",
                [("reason", error)],
            )
        else:
            self._log.write(
                "info", "TLS certificate loaded", [("file", self._settings.certificate)]
            )


def _stamp(path: str) -> tuple[int, int] | None:
    try:
        info = os.stat(path)
    except OSError:  # `load_tls` reports the error
        return None
    return info.st_ino, info.st_ctime_ns
