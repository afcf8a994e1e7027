"""Routes notifications to the queues of the hooks whose filters they match.

Each host reports only the process events of its own supervisord, so one crash produces one message.
A slow receiver delays neither other hooks nor event streams.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterable, Iterator
from contextlib import aclosing
from dataclasses import replace
from typing import Final

from supvisors.api.control_socket import ClusterSummary
from supvisors.api.results import HookBody
from supvisors.config.hooks import HOOK_OPTIONS, HookSettings
from supvisors.config.mistyped_filters import unknown_names
from supvisors.daemon.clock import wall_clock_ms
from supvisors.daemon.log import Log
from supvisors.domain.model import AddressState, Body
from supvisors.domain.notice import Notice
from supvisors.web.feed.feed import Feed
from supvisors.web.feed.messages import NO_ID, StreamMessage, Subject
from supvisors.web.feed.reader import FeedReader, StreamClosedError
from supvisors.web.feed.selection import ReaderRequest, StreamFilter
from supvisors.web.hooks.cluster_watch import ClusterWatch
from supvisors.web.hooks.conditions import sees_cluster
from supvisors.web.hooks.damping import Damper, RecentFailures
from supvisors.web.hooks.delivery import sender
from supvisors.web.hooks.notification import Notification, id_of, notification_from_event
from supvisors.web.hooks.queue import HookBacklog, HookQueue
from supvisors.web.hooks.store import HookStore
from supvisors.web.privileges import Privileges
from supvisors.web.problems import HttpError
from supvisors.web.startup import HookConfigs

#: On its first start, the server replays this much, because programs can fail while it starts.
FIRST_LOOK_BACK_MS: Final = 10_000
#: Gaps within this interval are treated as the same loss and reported once.
SAME_GAP_MS: Final = 5_000
_PLAIN_OPTIONS: Final = {option.name for option in HOOK_OPTIONS} - {"url", "command", "template"}


class HookDispatcher:
    """Passes cluster notifications to the configured hooks (webhook URLs and commands)."""

    def __init__(
        self,
        hooks: HookConfigs,
        feed: Feed,
        state_dir: str | None,
        log: Log,
        privileges: Privileges,
    ) -> None:
        self._feed = feed
        self._log = log
        store = HookStore(state_dir, log, privileges)
        self._store = store
        self._since_ms = wall_clock_ms() - FIRST_LOOK_BACK_MS
        state = store.state
        self._forget_removed(hooks)
        self._cluster_watch = ClusterWatch(
            feed.cluster,
            {hook: state.alerts[hook.name] for hook, _ in hooks.valid},
            state.known,
            running_hosts=state.running_hosts,
            # A different PID means that supervisord was down as well.
            was_notifier=state.speaker_pid == os.getppid(),
        )

        self._queues: dict[str, HookQueue] = {}
        self._failures = RecentFailures()
        self._dampers: dict[str, Damper] = {}
        for hook, secret in hooks.valid:
            backlog = state.backlogs.setdefault(hook.name, HookBacklog())
            send = sender(hook, secret, privileges)
            must_wait = self._cluster_watch.alerts[hook.name].may_be_outdated
            self._queues[hook.name] = HookQueue(hook, backlog, send, store.changed, log, must_wait)
            self._dampers[hook.name] = Damper(hook, backlog.repeats, self._failures)

        # Omit URLs and commands, which may contain secrets, because the `view` role can read the
        # log. Only `supvisors check` shows them.
        self._broken = {
            name: " ".join(f"{each.option}: {each.problem}. {each.hint}." for each in problems)
            for name, problems in hooks.broken.items()
        }
        for problem in (each for problems in hooks.broken.values() for each in problems):
            is_plain = problem.option in _PLAIN_OPTIONS
            shown = problem if is_plain else replace(problem, value="")
            log.write("error", "hook disabled by a configuration error", [("reason", shown)])
        self._gap_ms = 0

    async def run(self) -> None:
        """Deliver notifications until the task is cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._store.run())
            for queue in self._queues.values():
                tasks.create_task(queue.run())
            while self._queues:
                try:
                    await self._follow()
                except (StreamClosedError, HttpError) as error:
                    self._log.write(
                        "warn",
                        "event stream for hooks interrupted; resuming from the event journal",
                        [("reason", error)],
                    )

    def observe(self, change: Body | ClusterSummary) -> None:
        """Queue the notifications that result from a status or a cluster summary."""
        if not self._queues:
            return
        before = self._saved_parts()
        if isinstance(change, ClusterSummary):
            is_following = sees_cluster(change) and change.master != change.address
            for name, queue in self._queues.items():
                queue.set_role(is_following=is_following)
                self._cluster_watch.alerts[name].has_backlog = bool(queue.backlog.waiting)
            self._enqueue(self._cluster_watch.handle_summary(wall_clock_ms(), change))
            for name, damper in self._dampers.items():
                for notification in damper.settled(wall_clock_ms()):
                    self._queues[name].add(notification)
        else:
            self._failures.observe(wall_clock_ms(), change)
            self._enqueue(self._cluster_watch.handle_status(wall_clock_ms(), change))

        state = self._store.state
        state.speaker_pid = os.getppid() if self._cluster_watch.was_notifier else 0
        state.running_hosts = self._cluster_watch.running_hosts
        if self._saved_parts() != before:
            self._store.changed()

    def _saved_parts(self) -> tuple[object, ...]:
        """Return values that change whenever `observe` has changed the saved state."""
        state = self._store.state
        revisions = [watch.revision for watch in self._cluster_watch.alerts.values()]
        return len(state.known), state.speaker_pid, state.running_hosts, revisions

    def describe(self) -> list[HookBody]:
        """Return the state of all hooks, including those disabled by a configuration error."""
        valid = (
            HookBody(
                name=name,
                on=list(queue.hook.on),
                target=queue.hook.target,
                waiting=len(queue.backlog.waiting),
                sent=queue.counts["sent"],
                failed=queue.counts["failed"],
                dropped=queue.counts["dropped"],
                problem=queue.problem,
            )
            for name, queue in self._queues.items()
        )
        disabled = (
            HookBody(
                name=name, on=[], target="", waiting=0, sent=0, failed=0, dropped=0, problem=why
            )
            for name, why in self._broken.items()
        )
        return sorted([*valid, *disabled], key=lambda each: each["name"])

    def counts(self, what: str) -> dict[str, int]:
        """Return the `sent`, `failed` or `dropped` counter of each hook."""
        return {name: queue.counts[what] for name, queue in self._queues.items()}

    def warnings(self) -> Iterator[Notice]:
        """Yield the warnings to show in `supvisors status`."""
        yield from self._store.warnings
        yield from (
            Notice(
                "hook_invalid",
                f"hook {name} is disabled by a configuration error",
                "run 'supvisors check' for details",
                name,
            )
            for name in self._broken
        )
        for name, queue in self._queues.items():
            yield from self._filter_warnings(queue.hook)
            if queue.problem and (queue.backlog.waiting or queue.backlog.dropped):
                yield Notice(
                    "hook_failing",
                    f"hook {name} cannot deliver its messages",
                    "run 'supvisors hooks list' on that host for details",
                    name,
                )

    def _filter_warnings(self, hook: HookSettings) -> Iterator[Notice]:
        """Yield a warning about a mistyped name, or about a filter that has no known name."""
        if self._feed.is_stale or not self._feed.is_joined:
            return

        cluster = self._feed.cluster
        # A host that has not reported yet may be the only one with the application.
        is_complete = all(each.state is AddressState.RUNNING for each in cluster.addresses.values())
        for option in ("application", "process", "address"):
            names = getattr(hook, option)
            unknown = list(unknown_names({option: names}, cluster.processes, cluster.addresses))
            is_void = is_complete and len(unknown) == len(names)
            for each in [each for each in unknown if each.is_mistyped or is_void][:1]:
                yield Notice(
                    "hook_filter_unknown",
                    f"hook {hook.name} may miss its messages ({each.text})",
                    f"correct {option} in its section, with commas between names and without "
                    "quotes, and run 'supervisorctl update'",
                    f"{hook.name} {option}",
                )

    async def test(self, name: str) -> None:
        """Send a test message, bypassing filters and queue. Raise `HttpError` if it fails."""
        if name in self._broken:
            raise HttpError(
                "FAILED", f"hook {name} is disabled by a configuration error: {self._broken[name]}"
            )
        if name not in self._queues:
            known = ", ".join(self._queues) or "none"
            raise HttpError("BAD_NAME", f"unknown hook '{name}'; configured hooks: {known}")
        queue = self._queues[name]
        local = self._feed.summary.address
        subject = Subject("test", addresses=(local,))
        text = f"test message from hook {name} on {local}"
        now_ms = wall_clock_ms()
        test = Notification(id_of("test", now_ms), now_ms, subject, text)
        if problem := await queue.try_once(test.with_ip(self._feed.ips)):
            raise HttpError("FAILED", f"delivery to {queue.hook.target} failed: {problem}")

    def _forget_removed(self, hooks: HookConfigs) -> None:
        """Drop the state of removed hooks, so that adding one again does not report old changes."""
        state = self._store.state
        headers = {header for hook, _ in hooks.valid for header in hook.on}
        state.known = {k: text for k, text in state.known.items() if k.partition(" ")[0] in headers}
        for hook, _ in hooks.valid:
            alerts = state.alerts.get(hook.name, {}).items()
            state.alerts[hook.name] = {k: v for k, v in alerts if k.partition(":")[0] in hook.on}

        names = {hook.name for hook, _ in hooks.valid} | hooks.broken.keys()
        state.alerts = {name: alerts for name, alerts in state.alerts.items() if name in names}
        for name in state.backlogs.keys() - names:
            facts = [("hook", name), ("waiting", len(state.backlogs.pop(name).waiting))]
            self._log.write(
                "info", "hook removed from the configuration; discarding its queue", facts
            )
        if not names:
            state.after = None
        self._store.changed()

    async def _follow(self) -> None:
        feed = self._feed
        after = self._store.state.after
        while not feed.is_joined:
            await feed.ring.wait()
        ours = StreamFilter(frozenset({"event"}), addresses=frozenset({feed.summary.address}))
        since_ms = self._since_ms if feed.ring.head.journal != NO_ID else None
        reader = FeedReader(
            feed, "hook delivery", ReaderRequest(ours, after, since_ms, snapshot=False)
        )
        async with aclosing(reader.batches()) as batches:
            async for batch in batches:
                for message in batch:
                    self._handle_message(message)

    def _handle_message(self, message: StreamMessage) -> None:
        is_new_gap = message.event == "gap" and abs(wall_clock_ms() - self._gap_ms) > SAME_GAP_MS
        if message.event == "event" or is_new_gap:
            self._gap_ms = wall_clock_ms() if is_new_gap else 0
            notification = notification_from_event(message, self._feed.summary.address)
            if notification.subject.application not in self._cluster_watch.paused:
                self._enqueue([notification])
        # Omit the ring buffer position, so that the file is not rewritten while no events occur.
        if message.id is not None:
            self._store.state.after = message.id._replace(stream=NO_ID, number=0)
        if message.event == "beat":
            self._store.changed()

    def _enqueue(self, notifications: Iterable[Notification]) -> None:
        for notification in notifications:
            if notification.subject.header != "event":
                self._store.changed()
            for name, damper in self._dampers.items():
                if selected := damper.select(wall_clock_ms(), notification.with_ip(self._feed.ips)):
                    self._queues[name].add(selected)
