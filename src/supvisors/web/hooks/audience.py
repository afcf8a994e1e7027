"""Decides which alarms and warnings open an alert for one hook.

A hook gets what passes its filters. If it gets the warning about an unavailable host, it gets no
further alert for the effects that this warning lists, so that one cause opens one incident. An
alert that is already open is not subject to these rules: it always gets its end.
"""

from __future__ import annotations

from supvisors.api.control_socket import ClusterSummary
from supvisors.config.hooks import HookSettings
from supvisors.domain.model import application_of, filter_names
from supvisors.web.hooks.conditions import About, Condition, is_managed_and_down


def opens_alert(
    hook: HookSettings, key: str, condition: Condition, summary: ClusterSummary
) -> bool:
    """Return whether a hook needs an alert for a condition. `key` is the ID of that alert."""
    is_alarm = key.startswith("alarm:")
    if not _passes_filters(hook, condition.about, is_alarm=is_alarm):
        return False
    if not _gets_host_warnings(hook):
        return True

    # An outage of a managed application has its alarm, or else the warnings about its processes.
    if is_alarm and condition.state == "DOWN" and condition.application in summary.managed:
        return True
    if "alarm" not in hook.on and is_managed_and_down(condition.application, summary):
        return True

    # After the return of a host, its programs may need longer to start than its warning lasts.
    if not condition.caused_by:
        return not condition.is_recovering

    return not all(
        host and (not hook.address or host in hook.address) for host in condition.caused_by
    )


def _gets_host_warnings(hook: HookSettings) -> bool:
    gets_warnings = "warnings" in hook.on and (not hook.state or "RAISED" in hook.state)
    return gets_warnings and not (hook.application or hook.process)


def _passes_filters(hook: HookSettings, about: About, *, is_alarm: bool) -> bool:
    if is_alarm and (hook.process or hook.address):
        return False
    if about.is_host and (hook.application or hook.process):
        return False

    # Otherwise a filter rejects a warning only if that is known to be about something else.
    if hook.address and about.addresses and set(hook.address).isdisjoint(about.addresses):
        return False
    if not about.applications:
        return True
    if hook.application and set(hook.application).isdisjoint(about.applications):
        return False
    return not hook.process or any(_concerns(about, name) for name in hook.process)


def _concerns(about: About, name: str) -> bool:
    """Return whether a warning about applications concerns a name in the filter `process`."""
    if about.process:
        return name in filter_names(about.process)
    return application_of(name) in about.applications
