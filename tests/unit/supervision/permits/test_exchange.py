"""The two sides of the permit guard, which `tests/simulation/test_suspension.py` joins."""

from __future__ import annotations

import math
import os
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pytest

from supvisors.domain.permits import PermitConfig, needed_of
from supvisors.supervision.permits.holder import PermitHolder
from supvisors.supervision.permits.issuer import PermitIssuer, StandingPermit
from supvisors.supervision.permits.messages import Answer, Farewell, Request, decode, encode
from supvisors.supervision.permits.standing_file import StandingFile

ALPHA = PermitConfig("alpha", 3.5, 2, True, ("beta", "gamma"))
BETA = PermitConfig("beta", 3.5, 2, True, secrets={"alpha": "secret"})


def holder(config: PermitConfig = ALPHA) -> PermitHolder:
    new = PermitHolder()
    new.configure(config, 0.0)
    return new


def ack(director: str, sent_s: float, needed: int = 1, *, is_leaving: bool = False) -> Answer:
    return Answer("alpha", director, sent_s, True, needed, is_leaving, False)


def issuer(disk: dict[str, StandingPermit], config: PermitConfig = BETA) -> PermitIssuer:
    def store(permits: Mapping[str, StandingPermit]) -> bool:
        disk.clear()
        disk.update(permits)
        return True

    new = PermitIssuer(0.0, dict(disk), store)
    new.configure(config)
    return new


def request(sent_s: float, standing_s: float = 0.0) -> Request:
    return Request("alpha", "beta", sent_s, 3.5, standing_s, bool(standing_s))


@pytest.mark.parametrize("voters", range(1, 8))
def test_the_voters_that_a_permit_lacks_are_never_a_majority(voters: int) -> None:
    majority = voters // 2 + 1
    assert voters - needed_of(voters) == majority - 1


def test_nothing_is_suspended_until_the_exchange_has_worked() -> None:
    host = holder()
    assert host.expires_s() == math.inf
    host.receive(ack("beta", 100.0), 100.1)
    assert host.expires_s() == 103.5


def test_a_delayed_or_replayed_acknowledgement_renews_nothing() -> None:
    host = holder()
    host.receive(ack("beta", 10.0), 10.0)
    for answer in ack("beta", 10.0), ack("gamma", 9.0), ack("beta", 99.0), ack("delta", 20.0):
        host.receive(answer, 20.0)
    assert host.expires_s() == 13.5


def test_a_member_needs_as_many_directors_as_they_say() -> None:
    member = holder(replace(ALPHA, needed=None, is_voter=False))
    member.receive(ack("beta", 1.0, needed=2), 1.0)
    assert not member.is_armed
    member.receive(ack("gamma", 2.0, needed=2), 2.0)
    assert member.expires_s() == 4.5

    member.receive(ack("beta", 60.0, needed=0), 60.0)  # after `cluster recover`
    assert member.expires_s() == math.inf


def test_a_promoted_host_counts_for_itself_only_once_the_directors_know_it_as_a_voter() -> None:
    answer = issuer({}, replace(BETA, directors=("gamma", "delta"))).answer(request(1.0), 1.0)
    assert answer is not None
    host = holder()
    host.receive(answer, 1.0)
    assert not host.is_armed


def test_a_recovery_ends_the_suspension() -> None:
    host = holder()
    host.receive(ack("beta", 1.0), 1.0)
    host.configure(replace(ALPHA, needed=0, directors=()), 60.0)
    assert host.expires_s() == math.inf


def test_a_blocked_director_counts_only_until_it_answers() -> None:
    host = holder()
    host.receive(ack("beta", 1.0), 1.0)
    host.configure(replace(ALPHA, blocked=("gamma",)), 20.0)
    host.configure(ALPHA, 21.0)  # its host has gone down since
    assert host.expires_s() == math.inf

    host.receive(ack("gamma", 30.0)._replace(is_acknowledged=False), 30.0)
    assert host.expires_s() == 4.5


def test_an_acknowledgement_of_another_host_renews_nothing() -> None:
    host = holder()
    host.receive(ack("beta", 1.0)._replace(host="delta"), 1.0)
    assert not host.is_armed


def test_a_silent_director_is_asked_through_another_rarely_unless_too_few_answer() -> None:
    member = holder(replace(ALPHA, needed=None, directors=("beta", "gamma", "delta")))
    for name in "beta", "gamma":
        member.receive(ack(name, 9.0, needed=2), 9.0)
    assert {each.director for each in member.requests(9.5) if each.relay} == {"delta"}
    assert not any(each.relay for each in member.requests(10.0))

    member.receive(ack("beta", 11.0, needed=2), 11.0)
    relayed = [each for each in member.requests(11.5) if each.relay]
    assert [(each.director, each.relay) for each in relayed] == [
        ("gamma", "beta"),
        ("delta", "beta"),
    ]


def test_a_director_whose_direct_answers_get_lost_also_answers_the_relayed_request() -> None:
    member = holder(replace(ALPHA, needed=None))
    member.receive(ack("gamma", 9.0, needed=2), 9.0)
    director = issuer({})
    _lost, answer = (director.answer(r, 9.5) for r in member.requests(9.5) if r.director == "beta")
    assert answer is not None

    member.receive(answer._replace(is_relayed=True), 9.6)
    assert (member.expires_s(), member.relayed(9.6)) == (12.5, ["beta"])


def test_a_director_that_answers_through_another_is_not_taken_for_blocked() -> None:
    host = holder()
    host.receive(ack("beta", 20.0)._replace(is_relayed=True), 20.0)
    host.configure(replace(ALPHA, blocked=("beta",)), 20.5)
    assert (host.exempt, host.expires_s()) == (set(), 23.5)
    assert not host.relayed(30.0)  # it has gone down since


def test_only_the_shutdown_that_breaks_the_quorum_is_asked_for_a_standing_permit() -> None:
    host = holder()
    host.receive(ack("gamma", 1.0), 1.0)
    host.receive(ack("beta", 1.0, is_leaving=True), 1.0)
    assert {each.standing_s for each in host.requests(1.1)} == {0.0}

    host.receive(ack("gamma", 1.1, is_leaving=True), 1.1)
    assert {each.standing_s for each in host.requests(1.2)} == {math.inf}
    host.receive(ack("gamma", 1.2, is_leaving=True)._replace(is_standing=True), 1.2)
    assert host.expires_s() == math.inf

    host.shut_down(60.0, 100.0)
    host.requests(100.0)
    assert host.expires_s() == 163.5


def test_a_standing_permit_is_withdrawn_as_soon_as_a_director_is_back() -> None:
    host = holder()
    host.receive(ack("gamma", 1.0, is_leaving=True), 1.0)
    host.receive(ack("gamma", 1.1, is_leaving=True)._replace(is_standing=True), 1.1)
    assert {each.standing_s for each in host.requests(60.0)} == {math.inf}

    host.receive(ack("beta", 60.0), 60.0)
    assert {each.standing_s for each in host.requests(60.01)} == {0.0}


def test_a_promise_needs_the_revocation_and_covers_the_permit_that_the_host_has_asked_for() -> None:
    director = issuer({})
    director.answer(request(1.0)._replace(permit_s=10.0), 5.0)
    assert director.promise("alpha") is None

    director.configure(replace(BETA, refused=("alpha",)))
    refusal = director.answer(request(2.0), 6.0)
    assert refusal is not None
    assert not refusal.is_acknowledged
    assert director.promise("alpha") == pytest.approx(16.0)


def test_a_replayed_request_withdraws_no_standing_permit() -> None:
    disk: dict[str, StandingPermit] = {}
    director = issuer(disk)
    director.answer(request(1.0), 1.0)
    director.shut_down(2.0)
    director.answer(request(2.0, math.inf), 2.0)
    assert director.answer(request(1.0), 3.0) is None
    assert disk.keys() == {"alpha"}


@pytest.mark.parametrize(
    ("standing_s", "secret", "expected_s"),
    [(math.inf, "secret", math.inf), (60.0, "secret", 63.85), (math.inf, "rebooted", 3.85)],
)
def test_a_standing_permit_binds_the_director_after_its_reboot(
    tmp_path: Path, standing_s: float, secret: str, expected_s: float
) -> None:
    file = StandingFile(str(tmp_path), os.geteuid())
    director = PermitIssuer(0.0, {}, file.store)
    director.configure(BETA)
    director.shut_down(1.0)
    director.answer(request(1.0, standing_s), 1.0)

    rebooted = issuer(file.load(), replace(BETA, secrets={"alpha": secret}, refused=("alpha",)))
    assert rebooted.promise("alpha") == pytest.approx(expected_s)


def test_a_standing_permit_that_cannot_be_stored_is_not_granted(tmp_path: Path) -> None:
    director = PermitIssuer(0.0, {}, StandingFile(str(tmp_path / "missing"), os.geteuid()).store)
    director.configure(BETA)
    director.shut_down(1.0)
    answer = director.answer(request(1.0, math.inf), 1.0)
    assert answer is not None
    assert not answer.is_standing


@pytest.mark.parametrize("message", [request(1.0, math.inf), ack("beta", 1.0), Farewell("a", "b")])
def test_a_datagram_is_accepted_only_whole_and_with_the_secret(message: Request) -> None:
    datagram = encode(message, "secret")
    assert decode(datagram, lambda _: "secret") == message
    assert decode(datagram, lambda _: "other") is None
    assert decode(encode(message, ""), lambda _: "") is None
    assert not any(decode(datagram[:end], lambda _: "secret") for end in range(len(datagram)))


@pytest.mark.parametrize(
    "body", [b"7", b"[]", b"[[]]", b'["Farewell", [], 1]', b"\xff", b"[" * 4000]
)
def test_a_malformed_datagram_is_ignored(body: bytes) -> None:
    assert decode(bytes(32) + body, {"alpha": "secret"}.get) is None


def test_a_host_that_gives_up_its_standing_permit_has_relied_on_it_until_then() -> None:
    disk: dict[str, StandingPermit] = {}
    leaving = issuer(disk)
    leaving.shut_down(1.0)
    leaving.answer(request(1.0, math.inf), 1.0)

    rebooted = issuer(disk, replace(BETA, refused=("alpha",)))
    rebooted.answer(request(50.0), 50.0)
    assert rebooted.promise("alpha") == pytest.approx(50.0 + 1.1 * 3.5)


def test_no_stopped_program_is_renewed_under_a_master_that_may_not_revoke() -> None:
    for renews_stops, expected_s in (True, 100.0), (False, -math.inf):
        host = holder(replace(ALPHA, renews_stops=renews_stops))
        host.receive(ack("beta", 100.0), 100.1)
        assert host.renewal_s(100.2, has_agent=False) == expected_s


def test_a_director_waits_longer_for_a_host_that_shuts_down_too() -> None:
    disk: dict[str, StandingPermit] = {}
    director = issuer(disk)
    director.shut_down(1.0)
    director.answer(request(1.1, 80.0), 1.1)
    assert director.may_exit_s == 6.0

    director.answer(request(2.0), 2.0)
    assert (director.may_exit_s, disk) == (-math.inf, {})
