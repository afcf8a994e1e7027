"""The rules by which a host runs self-fenced programs under its permit."""

from __future__ import annotations

from supvisors.domain.runs import Instruction, Instructions, Phase, RunCommand
from supvisors.supervision.runs.conditions import Rejection
from supvisors.supervision.runs.tracker import RunTracker

DB = "shop:db"


class Host:
    """A tracker with a clock, and a rule with a `self_fence` of 20 s."""

    def __init__(self) -> None:
        self.now_s = 100.0
        self.runs = RunTracker("now", lambda: 5, monotonic_s=lambda: self.now_s)
        self.runs.instruct(Instructions(programs=(Instruction(DB, self_fence_s=20),)))

    def command(self, self_fence_s: int = 20) -> RunCommand:
        """Return the master's next start command."""
        return RunCommand(
            "now", self.runs.programs.report(DB).highest_run_id + 1, 1, 0, self_fence_s
        )

    def running(self) -> Host:
        self.runs.permit.renew(99.0)
        assert self.runs.start_by_command(DB, self.command()) is None
        self.runs.running(DB)
        return self

    @property
    def phase(self) -> Phase | None:
        run = self.runs.run(DB)
        return run.phase if run is not None else None


def test_self_fenced_program_is_started_only_by_the_master_and_only_with_a_permit() -> None:
    host = Host()
    assert host.runs.start_by_command(DB, host.command()) is Rejection.NO_PERMIT
    host.runs.permit.renew(80.0)
    assert host.runs.start_by_command(DB, host.command()) is Rejection.NO_PERMIT
    host.runs.permit.renew(99.0)
    assert host.runs.autostart(DB) is Rejection.SELF_FENCED
    assert host.runs.start_manually(DB) is Rejection.SELF_FENCED
    assert host.runs.start_by_command(DB, host.command(30)) is Rejection.OTHER_RULES
    assert host.runs.start_by_command(DB, host.command()) is None


def test_permit_duration_is_measured_from_the_latest_acknowledged_heartbeat() -> None:
    host = Host().running()
    host.now_s = 110.0
    host.runs.permit.renew(105.0)
    host.runs.permit.renew(102.0)
    host.now_s = 124.9
    assert host.runs.permit.take_fenced() == []
    host.now_s = 125.0
    assert host.runs.permit.take_fenced() == [DB]
    assert (host.phase, host.runs.permit.take_fenced(), host.runs.permit.fence_due_s) == (
        Phase.FENCED,
        [],
        None,
    )


def test_program_is_still_self_fenced_if_the_permit_is_renewed_after_it_expired() -> None:
    host = Host().running()
    host.now_s = 200.0
    host.runs.permit.renew(199.0)
    assert host.runs.permit.take_fenced() == [DB]


def test_renewals_that_waited_for_a_busy_supervisord_count_from_their_arrival() -> None:
    host = Host().running()
    host.now_s = 145.0
    host.runs.permit.renew(114.0, arrived_s=115.0)
    host.runs.permit.renew(129.0, arrived_s=130.0)
    assert host.runs.permit.take_fenced() == []
    host.now_s = 160.0
    host.runs.permit.renew(148.0, arrived_s=149.0)  # the permit ended at that moment
    assert host.runs.permit.take_fenced() == [DB]


def test_autorestart_of_another_program_does_not_fence_before_the_renewals_are_read() -> None:
    host = Host().running()
    assert host.runs.autostart("shop:web") is None
    host.runs.running("shop:web")
    assert host.runs.exited("shop:web", is_expected=False, autorestarts=True)
    host.now_s = 125.0
    assert host.runs.respawn("shop:web")
    host.runs.permit.renew(114.0, arrived_s=115.0)
    assert host.runs.permit.take_fenced() == []


def test_start_command_sent_before_the_permit_expired_is_rejected_under_the_next_permit() -> None:
    host = Host()
    host.runs.permit.renew(99.0)
    delayed = host.command()
    host.now_s = 200.0
    host.runs.permit.renew(199.0)
    assert host.runs.start_by_command(DB, delayed) is Rejection.STALE
    current = host.command()
    host.runs.permit.renew(200.0)
    assert host.runs.start_by_command(DB, current) is None


def test_autorestart_needs_the_permit() -> None:
    host = Host().running()
    assert host.runs.exited(DB, is_expected=False, autorestarts=True)
    assert host.runs.respawn(DB)
    assert host.runs.exited(DB, is_expected=False, autorestarts=True)
    host.now_s = 119.0
    assert not host.runs.respawn(DB)
    assert host.phase is Phase.FENCED


def test_running_program_keeps_its_self_fence_deadline_when_the_rule_is_removed() -> None:
    host = Host().running()
    host.runs.instruct(Instructions())
    assert host.runs.permit.fence_due_s == 119.0


def test_next_supervisord_fences_an_adopted_run() -> None:
    successor = Host()
    successor.runs.adopt(DB, Host().running().runs.run(DB))
    assert successor.runs.permit.take_fenced() == [DB]


def change(host: Host, self_fence_s: int, number: int) -> bool:
    """Give the host new rules and the master's command; return whether it accepts that."""
    host.runs.instruct(Instructions(programs=(Instruction(DB, self_fence_s=self_fence_s),)))
    run = host.runs.run(DB)
    assert run is not None
    command = RunCommand("now", run.run_id, self_fence_s=self_fence_s, fence_change=number)
    if is_accepted := host.runs.permit.may_change(DB, command):
        host.runs.permit.change(DB, command)
    return is_accepted


def test_delayed_command_does_not_lengthen_a_permit_again() -> None:
    host = Host().running()
    assert change(host, 10, number=2)
    assert not change(host, 60, number=1)
    assert host.runs.permit.fence_due_s == 109


def test_shorter_time_waits_for_a_fresh_renewal_and_fences_nothing() -> None:
    host = Host().running()
    host.now_s = 110.0
    assert not change(host, 10, number=1)
    host.runs.permit.renew(109.0)
    assert change(host, 10, number=1)
    assert host.runs.permit.take_fenced() == []


def test_expired_permit_cannot_be_lengthened_or_removed() -> None:
    host = Host().running()
    host.now_s = 119.0
    assert not change(host, 600, number=1)
    assert not change(host, 0, number=2)
