"""Stops Supervisor 4.2 from polling file descriptors that no longer belong to a connection.

Supervisor leaves a closed descriptor in its poller until a poll reports it as invalid. If a log
file gets the same number first, every poll returns at once, and supervisord uses a whole CPU core.
The plugin's own sockets make this more likely. Supervisor 4.3 unregisters such descriptors itself.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from supervisor.options import VERSION

from supvisors.plugin.guard import Guard

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor


def unregister_stale_descriptors(guard: Guard, supervisord: Supervisor) -> None:
    """On Supervisor 4.2, make each poll unregister the ready descriptors that have no handler."""
    if not VERSION.startswith("4.2."):
        return
    poller = supervisord.options.poller
    socket_map = supervisord.options.get_socket_map()
    original = poller.poll

    def unregister(readable: list[int], writable: list[int]) -> None:
        stale = {fd for fd in (*readable, *writable) if fd not in socket_map}
        if stale:
            stale -= supervisord.get_process_map().keys()
        for fd in stale:
            if fd in poller.readables:
                poller.unregister_readable(fd)
            if fd in poller.writables:
                poller.unregister_writable(fd)

    guarded = guard.wrap(unregister, None)

    def poll(timeout: float) -> tuple[list[int], list[int]]:
        ready = original(timeout)
        guarded(*ready)
        return ready

    poller.poll = poll
