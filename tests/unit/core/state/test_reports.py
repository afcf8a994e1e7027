"""The reports in the core never go back in time."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core.protocol.inputs import TapRecord
from supvisors.core.state.address import Address
from supvisors.core.state.reports import Reports
from supvisors.domain.model import ProcessState
from supvisors.domain.runs import RunCommand
from tests.support.core.taps import Tap, as_received, started, tap


def test_replayed_records_do_not_overwrite_newer_process_reports_from_a_snapshot() -> None:
    source = tap(web="STOPPED")
    missed: list[TapRecord] = [
        source.change("shop", "web", ProcessState.STARTING),
        source.leaving("reload"),
    ]
    source.change("shop", "web", ProcessState.STOPPED)
    source.reset(source.known.values())
    host = Address("alpha", 0)
    reports = Reports()
    rewound = replace(source.loaded(), seq=0, reports_seq=source.seq)
    reports.load(host, rewound, is_same_incarnation=False)
    assert list(reports.take_changes()) == [("shop:web", "alpha")]
    for record in missed:
        reports.apply(host, record)
    assert reports.of("shop:web") == {"alpha": source.runs.programs.report("shop:web")}
    assert not reports.has_changes
    assert not host.is_leaving
    reports.apply(host, source.leaving("shutdown"))
    assert host.stream.leaving == "shutdown"


def test_snapshot_of_a_restarted_host_replaces_all_its_process_reports() -> None:
    host = Address("alpha", 0)
    reports = Reports()
    reports.load(host, replace(tap(web="RUNNING").loaded(), seq=9), is_same_incarnation=False)
    reports.take_changes()
    reports.load(host, Tap("alpha", "b2").loaded(), is_same_incarnation=False)
    assert reports.of("shop:web") == reports.of_host("alpha") == {}
    assert list(reports.take_changes()) == [("shop:web", "alpha")]


def test_snapshot_of_a_peer_includes_its_latest_process_reports() -> None:
    beta = tap("beta", web="STOPPED")
    core = started(tap("alpha"), beta)
    beta.command("cancel", "shop:web", RunCommand(beta.boot, 7))
    record = beta.changed_reports()
    assert record is not None
    core.handle(0.0, as_received("alpha", record))
    snapshot = core.peer_list("beta")
    assert snapshot is not None
    assert [report.highest_run_id for report in snapshot.reports] == [7]
