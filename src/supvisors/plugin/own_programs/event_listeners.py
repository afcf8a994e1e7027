"""Hides the state changes of our own programs from `[eventlistener:x]` programs.

Containers often have a listener that terminates supervisord when any program becomes FATAL, EXITED
or STOPPED. A configuration error in `[supvisors]`, or a crash or restart of the agent, would then
stop every program on the host. Subscribers inside supervisord, such as the tap, still receive these
events, and `supervisorctl status` shows the real state.
"""

from __future__ import annotations

import functools

from supervisor import events
from supervisor.process import EventListenerPool

from supvisors.plugin.config.config_hook import HTTP_SECTION, PROGRAM_SECTION
from supvisors.plugin.guard import Guard
from supvisors.plugin.own_programs.agent_program import is_own_program


def hide_own_programs(guard: Guard) -> None:
    """Wrap Supervisor's `events.notify`, once per process.

    Wrapping a method of the pools would miss those that have subscribed already, which is the case
    when `supervisorctl update` loads the plugin into a running supervisord.
    """
    original = events.notify
    if hasattr(original, "supvisors"):
        return
    is_hidden = guard.wrap(_is_own_state_change, False)

    @functools.wraps(original)
    def notify(event: object) -> None:
        if not is_hidden(event):
            original(event)
            return
        for event_type, callback in events.callbacks:
            is_listener = isinstance(getattr(callback, "__self__", None), EventListenerPool)
            if isinstance(event, event_type) and not is_listener:
                callback(event)

    notify.supvisors = True  # type: ignore[attr-defined]
    events.notify = notify


def _is_own_state_change(event: object) -> bool:
    if not isinstance(event, events.ProcessStateEvent):
        return False
    # A section that the user wrote lacks our variables after a typo such as `http_prot`.
    section = f"program:{event.process.config.name}"
    return section in (PROGRAM_SECTION, HTTP_SECTION) or is_own_program(event.process)
