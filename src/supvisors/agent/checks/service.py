"""Keeps one `Monitor` for each local process that has checks."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from itertools import islice
from typing import Final

from supvisors.agent.checks.monitor import Host, Monitor
from supvisors.agent.checks.schedule import OBSERVE_PERIOD_S
from supvisors.agent.supervisord.local_actions import Supervisord
from supvisors.agent.supervisord.tap_frames import reports_in
from supvisors.core import Core
from supvisors.core.protocol.inputs import GroupsReset, Input, ProcessListLoaded
from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice
from supvisors.supervision.fence_guard import now_s

#: Further warnings are only logged, because warnings are part of every heartbeat.
WARNINGS_MAX: Final = 5


class HealthChecks:
    """Starts and ends monitors as the local processes and the rules change.

    Args:
        host: the host in `address_list`, for `%(host)s`.
    """

    def __init__(self, core: Core, supervisord: Supervisord, host: str, log: Log) -> None:
        self._core = core
        self._rules = core.rules
        name = f"[{host}]" if ":" in host else host
        self._host = Host(name, supervisord, core.has_unmet_requires, log)
        self._monitors: dict[str, Monitor] = {}
        self._timer: asyncio.TimerHandle | None = None

    def follow_rules(self) -> None:
        """Follow a change of the cluster's rules, after it was sent to the plugin."""
        if self._rules is not self._core.rules:
            self._rules = self._core.rules
            self._update(list(self._monitors))

    def observe(self, input_: Input) -> None:
        """Follow the reports in an input that the core has just handled."""
        if reports := reports_in(input_):
            self._update(report.namespec for report in reports)
        if isinstance(input_, ProcessListLoaded | GroupsReset):
            self._update(list(self._monitors))

    def trigger(self, namespec: str) -> None:
        """Evaluate the watchdog of a process that has sent more than a ping."""
        if namespec in self._monitors:
            self._monitors[namespec].trigger()

    def replace_supervisord(self, replacement: Supervisord) -> None:
        """Send all further results to `replacement`, because supervisord has died."""
        self._host.supervisord = replacement

    def warnings(self) -> list[Notice]:
        """Return warnings about the checks whose attempts cannot be made."""
        found = (warning for each in self._monitors.values() for warning in each.warnings.values())
        return list(islice(found, WARNINGS_MAX))

    def close(self) -> None:
        """End all checks."""
        while self._monitors:
            self._monitors.popitem()[1].close()
        self._host.commands.close()

    def _update(self, namespecs: Iterable[str]) -> None:
        for namespec in namespecs:
            self._update_monitor(namespec)
        if self._timer is None:
            self._detect_pauses()

    def _update_monitor(self, namespec: str) -> None:
        run = self._core.local_run(namespec)
        monitor = self._monitors.pop(namespec, None)

        # A suspended process cannot pass a check. Its next monitor begins without failures.
        if run is not None and run.health and not run.suspended_ns:
            group, _, name = namespec.partition(":")
            rule = self._core.rules.process(group, name)
            if (
                monitor is not None
                and monitor.run.execution_id == run.execution_id
                and monitor.is_valid_under(rule)
            ):
                self._monitors[namespec] = monitor
                monitor.update(run)
                return
            self._monitors[namespec] = Monitor(self._host, namespec, rule, run)

        if monitor is not None:
            monitor.close()

    def _detect_pauses(self) -> None:
        self._timer = None
        if self._monitors:
            self._host.pauses.observe(now_s())
            loop = asyncio.get_running_loop()
            self._timer = loop.call_later(OBSERVE_PERIOD_S, self._detect_pauses)
