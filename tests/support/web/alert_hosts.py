"""Three hosts that watch alarms and warnings for one hook, under a simulated clock."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from supvisors.api.control_socket import ClusterSummary
from supvisors.api.results import WarningBody
from supvisors.domain.model import AddressState, AddressStatus, AlarmState, AlarmStatus
from supvisors.domain.notice import Notice, by_id
from supvisors.web.hooks.cluster_watch import ClusterWatch
from supvisors.web.hooks.notification import Notification
from supvisors.web.hooks.queue import HookQueue
from supvisors.web.hooks.store import HookState
from supvisors.wire.sync.cluster import Cluster
from tests.support.web.hooks import Receiver


def problem(cause: Notice, *namespecs: str, address: str = "a", **fields: Any) -> dict[str, Any]:
    """Return the problem that a warning explains, and from which these processes suffer."""
    process = {"has_moved": False, "is_moving": False, "address": address}
    return {
        "id": cause.subject,
        "code": cause.code,
        "subject": cause.subject,
        "title": cause.title,
        "reason": "It exited.",
        "hint": "",
        "processes": [{"namespec": e, "reason": "it has no host", **process} for e in namespecs],
        "applications": sorted({each.partition(":")[0] for each in namespecs}),
        "actions": [],
        **fields,
    }


def _details(notices: Sequence[Notice], problems: Sequence[dict[str, Any]]) -> list[WarningBody]:
    ids = {f"process:{e['namespec']}": each["id"] for each in problems for e in each["processes"]}
    ids |= {each["subject"]: each["id"] for each in problems}

    details = []
    for key, notice in by_id(notices).items():
        details.append(WarningBody(id=key, code=notice.code, subject=notice.subject))
        if notice.subject in ids:
            details[-1]["problem"] = ids[notice.subject]
    return details


async def until_empty(queue: HookQueue) -> None:
    while queue.backlog.waiting:
        await asyncio.sleep(0.01)


class Hosts:
    """The watchers of the hosts a, b and c, and their common receiver.

    Args:
        options: those of the hook.
    """

    def __init__(self, **options: str) -> None:
        self.hook = Receiver(**{"on": "alarm, warnings", **options}).hook
        self.now_ms = 10**12
        self.sent: list[Notification] = []
        self.saved = {name: HookState() for name in "abc"}
        self.clusters = {name: Cluster() for name in "abc"}
        self.watches: dict[str, ClusterWatch] = {}
        for name in "abc":
            self.restart(name)
        self.run(5)

    def restart(self, name: str, *, was_notifier: bool = False) -> None:
        saved = msgspec.json.decode(msgspec.json.encode(self.saved[name]), type=HookState)
        self.saved[name] = saved
        self.watches[name] = ClusterWatch(
            self.clusters[name],
            {self.hook: saved.alerts.setdefault(self.hook.name, {})},
            saved.known,
            running_hosts=self.watches[name].running_hosts if name in self.watches else (),
            was_notifier=was_notifier,
        )

    def run(
        self,
        seconds: int,
        side: str = "abc",
        alarm: str = "HEALTHY",
        notices: Sequence[Notice] = (),
        only_on: str = "abc",
        plain: Mapping[str, str] = {},
        **fields: Any,
    ) -> None:
        """Let the hosts of one side see a state. The first is the master, unless it is alone.

        `alarm` is that of the managed application shop, and `plain` has those of other ones.
        """
        master = side[0] if len(side) > 1 else ""
        fields["warnings"] = tuple(map(str, notices))
        fields["warning_details"] = _details(notices, fields.get("problems", ()))
        fields.setdefault("managed", ("shop",))
        for _ in range(seconds):
            self.now_ms += 1000
            for name in side:
                cluster = self.clusters[name]
                cluster.apply(
                    AlarmStatus("shop", AlarmState[alarm if name in only_on else "HEALTHY"])
                )
                for application, state_name in plain.items():
                    cluster.apply(AlarmStatus(application, AlarmState[state_name]))
                for peer in "abc":
                    state = AddressState.RUNNING if peer in side else AddressState.SILENT
                    seen_ms = self.now_ms if peer in side else cluster.addresses[peer].local_time_ms
                    cluster.apply(AddressStatus(peer, state, seen_ms, seen_ms))
                summary = ClusterSummary(name, True, master, bool(master), **fields)
                self.sent += self.watches[name].handle_summary(self.now_ms, summary)

    @property
    def states(self) -> str:
        return " ".join(each.subject.state for each in self.sent)
