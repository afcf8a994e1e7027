"""Makes each reread of the configuration begin with supervisord's own environment, as a start does.

Supervisor keeps the variables of `[supervisord] environment` from one reading to the next. A `PATH`
that extends `%(ENV_PATH)s` would grow each time, and a removed variable would remain.
"""

from __future__ import annotations

import functools
import os
from typing import IO, Any

from supervisor.options import ServerOptions


def reread_as_at_start() -> None:
    """Patch Supervisor's reader, once per process."""
    original = ServerOptions.read_config
    if hasattr(original, "supvisors"):
        return

    @functools.wraps(original)
    def read_config(self: ServerOptions, fp: str | IO[str]) -> Any:
        if hasattr(self.configroot.supervisord, "environment"):  # an earlier reading has set it
            self.environ_expansions = {f"ENV_{name}": text for name, text in os.environ.items()}
        return original(self, fp)

    read_config.supvisors = True  # type: ignore[attr-defined]
    ServerOptions.read_config = read_config
