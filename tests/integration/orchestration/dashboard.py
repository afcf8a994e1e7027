"""A Supervisor plugin that updates a group from inside supervisord, without an HTTP request.

It updates the group GROUP when the file `GROUP.update` appears in supervisord's working directory,
and removes that file when it has finished.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from supervisor.http import NOT_DONE_YET
from supervisor.rpcinterface import SupervisorNamespaceRPCInterface


def install(supervisord: Any) -> object:
    """Take one step in each main loop iteration. Return an RPC interface without methods."""
    steps = _updates(SupervisorNamespaceRPCInterface(supervisord))
    tick = supervisord.tick

    def step_and_tick() -> None:
        next(steps)
        tick()

    supervisord.tick = step_and_tick
    return object()


def _updates(rpc: Any) -> Iterator[None]:
    while True:
        for request in Path().glob("*.update"):
            rpc.reloadConfig()
            stop = rpc.stopProcessGroup(request.stem)
            while stop() is NOT_DONE_YET:
                yield
            rpc.removeProcessGroup(request.stem)
            rpc.addProcessGroup(request.stem)
            request.unlink()
        yield
