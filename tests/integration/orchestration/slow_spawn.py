"""A Supervisor plugin that blocks supervisord just before it spawns a program.

It imitates a busy supervisord, which has received a start command but has not yet reported it.
supervisord blocks while the file `NAMESPEC.hold-spawn` exists in its working directory, and
creates `NAMESPEC.spawning` to show that it has reached this point.
"""

import time
from pathlib import Path
from typing import Any

from supervisor.process import Subprocess

POLL_S = 0.05


def install(_supervisord: Any) -> object:
    """Wrap `Subprocess.spawn`. Return an RPC interface without methods."""
    spawn = Subprocess.spawn

    def spawn_when_released(process: Any) -> Any:
        namespec = f"{process.group.config.name}:{process.config.name}"
        while Path(f"{namespec}.hold-spawn").exists():
            Path(f"{namespec}.spawning").touch()
            time.sleep(POLL_S)
        return spawn(process)

    Subprocess.spawn = spawn_when_released  # type: ignore[method-assign, assignment]
    return object()
