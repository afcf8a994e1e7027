"""The Prometheus metrics.

Each host exports per-process series only for its own processes. While the agent is down, only the
HTTP server's own metrics are exported, to avoid reporting a stale state.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from types import SimpleNamespace
from typing import Any, Final

import msgspec
from starlette.requests import Request
from starlette.types import ASGIApp

from supvisors import __version__
from supvisors.api.control_socket import GET_METRICS, AgentMetrics, ClusterSummary, NatsMetrics
from supvisors.api.results import ProcessStatistics
from supvisors.daemon.clock import wall_clock_ms
from supvisors.domain.model import (
    AddressState,
    ApplicationState,
    HealthLevel,
    HealthState,
    SupvisorsState,
)
from supvisors.web.agent_link import AgentLink
from supvisors.web.feed.feed import Feed
from supvisors.web.hooks.conditions import application_of, paused_applications
from supvisors.web.routes.rest import compressed
from supvisors.wire import HEADERS
from supvisors.wire.sync.cluster import Cluster

MEDIA_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"
#: Shorter than Prometheus's default scrape timeout of 10 s.
AGENT_TIMEOUT_S: Final = 8.0
#: The warning codes whose series exist even while they are 0.
ALERTING_CODES: Final = ("supervisord_not_responding", "hook_failing", "update_failed")

#: The labels and help text of each metric, by name without the prefix `supvisors_`.
METRICS: Final = {
    "info": (
        "address version",
        "Always 1. The labels give this host's name and its Supvisors version.",
    ),
    "agent_up": ("", "1 if the agent on this host responds, otherwise 0."),
    "state": ("state", "1 for the current state of the cluster, 0 for the other states."),
    "cluster_health": ("status", "1 for the current health status of the cluster, otherwise 0."),
    "is_master": ("", "1 if this host is the master, otherwise 0."),
    "warnings": ("", "Number of warnings that 'supvisors status' shows on this host."),
    "warnings_by_code": (
        "code",
        "Number of warnings with each code, without those about paused applications.",
    ),
    "deployments": ("state", "Number of current or recent deployments in each state."),
    "application_paused": ("application", "1 if the application is paused, otherwise 0."),
    "conflicts": ("", "Number of processes that run on more hosts than their rules allow."),
    "job_failed": (
        "process",
        "1 from a failed or killed run of a scheduled job until one succeeds.",
    ),
    "job_next_timestamp_seconds": (
        "process",
        "When a scheduled job is next due, or 0 if suspended.",
    ),
    "job_last_timestamp_seconds": ("process", "When the last run of a scheduled job ended, or 0."),
    "address_state": (
        "address state",
        "1 for the current state of each host, 0 for the other states.",
    ),
    "address_off": (
        "address",
        "1 if a host is off on purpose: shut down after a drain, or marked as absent.",
    ),
    "address_loading_ratio": (
        "address",
        "Sum of expected_loading of the processes on each host, where 1 is 100%.",
    ),
    "tick_age_seconds": (
        "address",
        "Seconds since the last published heartbeat of each host. Up to 6 is normal.",
    ),
    "application_state": (
        "application state",
        "1 for the current state of each application, 0 for the other states.",
    ),
    "application_health": (
        "application status",
        "1 for the current health status of each application, otherwise 0.",
    ),
    "application_failure": (
        "application kind",
        "1 if the application has a failure of this kind (major or minor), otherwise 0.",
    ),
    "application_standbys": (
        "application",
        "Number of hosts that are ready to take over an application with failover.",
    ),
    "application_unready_host": (
        "application address reason",
        "1 for each host that is not a ready standby, with the reason; at most 20 per application.",
    ),
    "processes": ("application state", "Number of processes of each application in each state."),
    "process_up": (
        "application process",
        "1 if the process is RUNNING on this host and is not suspended, otherwise 0.",
    ),
    "process_suspended_seconds": (
        "application process address",
        "For how long a host has kept the process suspended. Only suspended processes are listed.",
    ),
    "process_restarts_total": (
        "application process",
        "Automatic restarts and retries on this host. Any other start resets the count.",
    ),
    "process_last_exit_code": (
        "application process",
        "Exit code of the last run of the process on this host.",
    ),
    "process_cpu_seconds_total": (
        "application process",
        "CPU time of the running process and its descendants, unless statistics are disabled.",
    ),
    "process_memory_bytes": (
        "application process",
        "Memory (PSS) of the running process and its descendants, unless statistics are disabled.",
    ),
    "process_health": (
        "application process state",
        "1 for the current health state of the process on this host, 0 for the other states.",
    ),
    "process_health_restarts_total": (
        "application process",
        "Restarts of the process on this host because of its liveness check or memory limit.",
    ),
    "journal_bytes": ("", "Size of the event journal in bytes."),
    "journal_records": ("", "Sequence number of the latest record in the event journal."),
    "journal_lost_total": ("", "Events that could not be written to the event journal."),
    "nats_connected": ("", "1 if this host is connected to a NATS server, otherwise 0."),
    "nats_server_info": ("server", "Always 1. The label gives the URL of the connected server."),
    "nats_disconnects_total": ("", "Connections to a NATS server that this host's agent has lost."),
    "nats_lease_age_seconds": (
        "",
        "Seconds since this director last saw a renewal of the master lease. Up to 3 is normal.",
    ),
    "nats_lease_token": ("", "Token of the master lease, which increases with each new master."),
    "nats_stream_replicas": (
        "stream",
        "NATS servers with a current copy of the lease, the table or the events.",
    ),
    "nats_stream_lag_events": ("", "Events of this host that the NATS stream has not stored yet."),
    "nats_stream_lost_total": (
        "",
        "Events of this host that left its journal before the NATS stream had stored them.",
    ),
    "events_total": ("header", "Messages that the HTTP server received from the agent, by type."),
    "gaps_total": ("", "Gaps (runs of lost messages) in the event stream from the agent."),
    "readers": ("kind", "Number of open client streams, by format."),
    "readers_ended_total": ("why", "Client streams that the HTTP server closed, by reason."),
    "http_refusals_total": (
        "fault",
        "Requests rejected because of a missing or invalid token or sign-in link.",
    ),
    "http_connections_cut_total": (
        "why",
        "Connections dropped at a connection limit or after an accept or TLS handshake error.",
    ),
    "hook_sent_total": ("hook", "Hook messages delivered."),
    "hook_failed_total": ("hook", "Failed attempts to deliver a hook message."),
    "hook_dropped_total": (
        "hook",
        "Hook messages dropped after the last retry or because the queue was full.",
    ),
}

#: The name of a metric, a value, and the values of its labels.
Sample = tuple[str, float, *tuple[str, ...]]


def exposition(samples: Iterable[Sample]) -> bytes:
    """Return samples in Prometheus's text format, plus this process's CPU and memory metrics."""
    # Imported here to save memory on hosts that are not scraped. A failure affects only one scrape.
    from prometheus_client import ProcessCollector, generate_latest
    from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

    families: dict[str, Any] = {}
    for name, (labels, text) in METRICS.items():
        kind = CounterMetricFamily if name.endswith("_total") else GaugeMetricFamily
        families[name] = kind(f"supvisors_{name}", text, labels=labels.split())
    for name, value, *values in samples:
        families[name].add_metric(values, value)
    collector = SimpleNamespace(collect=families.values)
    return generate_latest(collector) + generate_latest(ProcessCollector(registry=None))


def _standby_samples(summary: ClusterSummary) -> Iterator[Sample]:
    for name, standbys in summary.standbys.items():
        yield "application_standbys", standbys["ready_count"], name
        for host in standbys["others"]:
            yield "application_unready_host", 1, name, host["address"], host["reason"]


def _operation_samples(summary: ClusterSummary) -> Iterator[Sample]:
    """Yield the samples about pauses, warnings, suspensions and deployments."""
    paused = paused_applications(summary)
    for name in summary.application_health:
        yield "application_paused", name in paused, name

    codes = Counter(dict.fromkeys(ALERTING_CODES, 0))
    codes.update(
        each["code"] for each in summary.warning_details if application_of(each) not in paused
    )
    yield from (("warnings_by_code", count, code) for code, count in codes.items())

    for suspension in summary.suspensions:
        application, _, name = suspension["namespec"].partition(":")
        lasted_s = max(0, wall_clock_ms() - suspension["since_ms"]) / 1000
        yield "process_suspended_seconds", lasted_s, application, name, suspension["address"]

    states = Counter({"running": 0})
    states.update(each["state"] for each in summary.deployments)
    yield from (("deployments", count, state) for state, count in states.items())


def cluster_samples(cluster: Cluster, summary: ClusterSummary) -> Iterator[Sample]:
    """Yield the cluster-wide samples."""
    yield "is_master", summary.master == summary.address
    yield "warnings", len(summary.warnings)
    yield "conflicts", len(summary.conflicts)
    yield from (("cluster_health", s == summary.cluster_health, s.value) for s in HealthLevel)
    for name, level in summary.application_health.items():
        yield from (("application_health", s == level, name, s.value) for s in HealthLevel)
    for job in summary.jobs:
        yield "job_failed", job["failed"], job["namespec"]
        yield "job_next_timestamp_seconds", job["next_ms"] / 1000, job["namespec"]
        yield "job_last_timestamp_seconds", job["ended_ms"] / 1000, job["namespec"]
    yield from _standby_samples(summary)
    yield from _operation_samples(summary)
    if cluster.supvisors is not None:
        yield from (("state", s is cluster.supvisors.state, s.name) for s in SupvisorsState)
    warned = {each["subject"] for each in summary.warning_details}
    off = {name for name in summary.absent if f"host:{name}" not in warned}
    for name, address in cluster.addresses.items():
        yield "address_off", name in off, name
        yield from (("address_state", s is address.state, name, s.name) for s in AddressState)
        yield "address_loading_ratio", address.loading / 100, name
        if address.local_time_ms:
            yield "tick_age_seconds", max(0, wall_clock_ms() - address.local_time_ms) / 1000, name
    for name, status in cluster.applications.items():
        yield from (
            ("application_state", s is status.state, name, s.name) for s in ApplicationState
        )
        yield "application_failure", status.major_failure, name, "major"
        yield "application_failure", status.minor_failure, name, "minor"
    counts = Counter({(name, s): 0 for name in cluster.applications for s in ("RUNNING", "FATAL")})
    counts.update((each.application_name, each.state.name) for each in cluster.processes.values())
    yield from (("processes", count, *labels) for labels, count in counts.items())


def host_samples(measured: AgentMetrics) -> Iterator[Sample]:
    """Yield the samples of this host."""
    for application, name, is_up, restarts, exit_code in measured.processes:
        yield "process_up", is_up, application, name
        yield "process_restarts_total", restarts, application, name
        if exit_code is not None:
            yield "process_last_exit_code", exit_code, application, name
    for application, name, state, restarts in measured.health:
        for each in HealthState.__members__:
            yield "process_health", each == state, application, name, each
        yield "process_health_restarts_total", restarts, application, name
    if measured.journal is not None:
        names = ("journal_bytes", "journal_records", "journal_lost_total")
        yield from zip(names, measured.journal, strict=True)
    if measured.nats is not None:
        yield from _nats_samples(measured.nats)


def _usage_samples(usage: Iterable[ProcessStatistics]) -> Iterator[Sample]:
    for each in usage:
        application, _, name = each["namespec"].partition(":")
        yield "process_cpu_seconds_total", each["cpu_s"], application, name
        yield "process_memory_bytes", each["memory_bytes"], application, name


def _nats_samples(nats: NatsMetrics) -> Iterator[Sample]:
    yield "nats_connected", bool(nats.server)
    if nats.server:
        yield "nats_server_info", 1, nats.server
    yield "nats_disconnects_total", nats.disconnect_count
    yield "nats_stream_lag_events", nats.lag_events
    yield "nats_stream_lost_total", nats.lost_events
    for stream, count in nats.replica_counts.items():
        yield "nats_stream_replicas", count, stream
    if nats.lease is not None:
        yield from zip(("nats_lease_token", "nats_lease_age_seconds"), nats.lease, strict=True)


class MetricsRoute:
    """The handler for `/metrics`.

    Args:
        counts: returns the HTTP server's own metrics, as values by metric name and label value.
    """

    def __init__(
        self, feed: Feed, agent: AgentLink, counts: Callable[[], Mapping[str, Mapping[str, int]]]
    ) -> None:
        self._feed = feed
        self._agent = agent
        self._counts = counts
        self._one_at_a_time = asyncio.Lock()

    async def scrape(self, request: Request) -> ASGIApp:
        async with self._one_at_a_time:
            measured, usage = await asyncio.gather(self._measure(), self._measure_usage())
            samples = [*self._samples(measured), *_usage_samples(usage)]
            # Formatting 10,000 processes is slow, so use a thread to keep the streams running.
            return compressed(request, await asyncio.to_thread(exposition, samples), MEDIA_TYPE)

    async def _measure(self) -> AgentMetrics | None:
        if not self._feed.summary.agent:
            return None
        response = await self._agent.call(GET_METRICS, timeout_s=AGENT_TIMEOUT_S)
        return None if response.fault else msgspec.json.decode(response.result, type=AgentMetrics)

    async def _measure_usage(self) -> list[ProcessStatistics]:
        """Return the usage of this host's processes, or nothing if that is unavailable."""
        summary = self._feed.summary
        if not summary.agent:
            return []
        response = await self._agent.call(
            "get_process_statistics", [summary.address], timeout_s=AGENT_TIMEOUT_S
        )
        if response.fault:
            return []
        return msgspec.json.decode(response.result, type=list[ProcessStatistics])

    def _samples(self, measured: AgentMetrics | None) -> Iterator[Sample]:
        feed = self._feed
        yield "info", 1, feed.summary.address, __version__
        yield "agent_up", measured is not None
        yield "gaps_total", feed.counts["gap"]
        yield from (("events_total", feed.counts[header], header) for header in HEADERS)
        for name, counts in self._counts().items():
            yield from ((name, count, label) for label, count in counts.items())
        if measured is not None:
            yield from cluster_samples(feed.cluster, feed.summary)
            yield from host_samples(measured)
