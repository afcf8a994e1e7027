"""Access control in NATS mode: credentials, permissions and a hostile member."""

from __future__ import annotations

import base64
import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import closing
from importlib import import_module
from pathlib import Path
from typing import Any

import msgspec
import pytest

from supvisors.bus.codec import HeartbeatEnvelope, RelayRequest
from supvisors.bus.nats.server_conf import account
from supvisors.bus.nats.subjects import api
from supvisors.cli.demo.servers import NatsServers
from supvisors.core.protocol.inputs import HeartbeatReceived
from supvisors.core.protocol.messages import Heartbeat
from supvisors.domain.model import SupvisorsState
from tests.support.bus.drivers import CODEC
from tests.support.bus.nats_hosts import DIRECTORS, NatsHost, NatsHosts
from tests.support.bus.raw_user import RawUser
from tests.support.live.nats_setup import servers

pytestmark = pytest.mark.slow  # each test has a server

NAMES = (*DIRECTORS, "m", "other")
HEARTBEAT = CODEC.encode(HeartbeatEnvelope("b1", 0, 1, Heartbeat(1, SupvisorsState.OPERATION)))
REQUEST = CODEC.encode(RelayRequest(1, msgspec.Raw(b"0")))
HINT = (
    "add the output of 'supvisors keys nats' to the NATS servers' configuration, and reload the "
    "servers"
)


@pytest.fixture
def bare(tmp_path: Path) -> Iterator[NatsServers]:
    """Give one server that does not run yet."""
    with servers(tmp_path, 1, started=False) as made:
        yield made


@pytest.fixture
def nats_servers(bare: NatsServers, hosts: NatsHosts) -> NatsServers:
    bare.configure(bare.users(hosts.subjects.cluster_name, NAMES, DIRECTORS))
    bare.start()
    return bare


@pytest.fixture
def alpha(hosts: NatsHosts, nats_servers: NatsServers) -> NatsHost:
    return hosts.up("alpha", nats_servers.urls, credentials=str(nats_servers.seed_of("alpha")))


@pytest.fixture
def member(nats_servers: NatsServers) -> Iterator[RawUser]:
    """Yield a raw connection that uses the credential of `m`, as an attacker would."""
    with closing(RawUser(nats_servers.urls[0], nats_servers.seed_of("m"))) as user:
        yield user


def assert_only_valid_messages_arrive(hosts: NatsHosts, alpha: NatsHost, member: RawUser) -> None:
    """Send a valid heartbeat and request, and check that alpha accepted nothing else."""
    member.publish(hosts.subjects.broadcast("m", "beat"), HEARTBEAT)
    hosts.until(lambda: alpha.of(HeartbeatReceived, "m"))
    member.publish(hosts.subjects.request("alpha", "m"), REQUEST)
    hosts.until(lambda: alpha.requests)
    assert [fact.address for fact in alpha.facts] == [peer for peer, *_ in alpha.requests] == ["m"]
    assert len(alpha.links) == 1


# --- a hostile member ------------------------------------------------------------------------


def test_member_can_publish_only_on_its_own_subjects(
    hosts: NatsHosts, alpha: NatsHost, member: RawUser
) -> None:
    subjects = hosts.subjects
    streams = subjects.lease_stream, subjects.event_stream
    forbidden = [
        *(subjects.broadcast(name, "beat") for name in ("beta", "other", "new")),
        *(subjects.lead(name) for name in ("alpha", "m")),
        *(subjects.request(*pair) for pair in (("alpha", "beta"), ("other", "m"))),
        subjects.response("alpha", "beta"),
        subjects.claim("alpha"),
        subjects.event("other", "b1"),
        subjects.key("master"),
        f"{subjects.inbox('alpha')}.x",
        "sv.elsewhere.say.m.beat",
        api("MSG.GET", subjects.lease_stream),
        *(
            api(operation, s)
            for s in streams
            for operation in ("INFO", "CREATE", "DELETE", "PURGE")
        ),
        *(f"$JS.API.{operation}" for operation in ("STREAM.LIST", f"DIRECT.GET.{streams[1]}")),
    ]
    for subject in forbidden:
        member.publish(subject, HEARTBEAT)
    member.settle()
    assert member.errors == [
        f"-ERR 'Permissions Violation for Publish to \"{s}\"'" for s in forbidden
    ]
    assert_only_valid_messages_arrive(hosts, alpha, member)
    assert not alpha.bus.counts


def test_a_member_cannot_listen_to_others(hosts: NatsHosts, member: RawUser) -> None:
    subjects = hosts.subjects
    forbidden = [
        *(subjects.broadcast(name, "*") for name in ("*", "other", "alpha")),
        *(
            kind(name, "*")
            for kind in (subjects.request, subjects.response)
            for name in ("alpha", "*")
        ),
        *(f"{subjects.inbox('alpha')}.>", subjects.key(">"), subjects.event("*", "*")),
        *("$JS.>", ">"),
    ]
    member.subscribe(*forbidden)
    assert [error.split('"')[1] for error in member.errors] == forbidden


def test_server_rejects_a_missing_or_unknown_credential(nats_servers: NatsServers) -> None:
    for seed in (None, nats_servers.seed_of("stranger")):
        with closing(RawUser(nats_servers.urls[0], seed)) as outsider:
            assert outsider.errors == ["-ERR 'Authorization Violation'"]


def test_forged_reply_subjects_affect_neither_the_lease_nor_name_claims(
    hosts: NatsHosts, alpha: NatsHost, member: RawUser
) -> None:
    """The server sends its answers to any reply subject, with rights of its own."""
    subjects = hosts.subjects
    hosts.read(alpha)
    hosts.lease(alpha, 0)
    before = hosts.read(alpha)
    inbox = f"{subjects.inbox('m')}.x"
    hosts.until(lambda: b"seq" in member.request(subjects.event("m", "b1"), 0, inbox))
    received = [
        subjects.broadcast("beta", "beat"),
        subjects.broadcast("new", "beat"),
        subjects.request("alpha", "beta"),
    ]
    keys = [subjects.key(key) for key in ("master", "master.*", "master.>", ">", "*.*")]
    acts = [api(operation, subjects.lease_stream) for operation in ("DELETE", "PURGE")]
    for reply in (*keys, *acts, subjects.claim("alpha"), *received):
        member.publish(subjects.event("m", "b1"), b"x", reply)
        member.publish(api("MSG.GET", subjects.event_stream), b'{"seq":1}', reply)
    hosts.until(lambda: sum(alpha.bus.counts.values()) == 2 * (len(received) + 1))
    assert {peer for peer, _ in alpha.bus.counts} == {""}
    assert hosts.lease(alpha, before.revision).outcome == "done"
    assert_only_valid_messages_arrive(hosts, alpha, member)


@pytest.mark.parametrize("blank", ["\f", "\v"], ids=["form feed", "vertical tab"])
def test_whitespace_in_a_subject_cannot_forge_the_sender(
    blank: str, hosts: NatsHosts, alpha: NatsHost, member: RawUser
) -> None:
    """The library would take what follows it for the number of the subscription."""
    for number in range(1, 6):
        member.publish(hosts.subjects.broadcast("m", f"beta{blank}{number}"), REQUEST)
    assert_only_valid_messages_arrive(hosts, alpha, member)


def test_invalid_headers_and_reply_subjects_do_not_disconnect_a_director(
    hosts: NatsHosts, alpha: NatsHost, member: RawUser
) -> None:
    subject = hosts.subjects.broadcast("m", "rec")
    for headers in (b"N", b"NATS/1.0", b"NATS/1.0 \xff\xff\xff\r\n\r\n", b"x" * 5000):
        member.publish(subject, b"x", headers=headers)
    for reply in ("\xff", "a\fb", "a\vb"):
        member.publish(subject, b"x", reply)
    member.publish(hosts.subjects.broadcast("m", "\xff"), b"x")
    assert_only_valid_messages_arrive(hosts, alpha, member)
    assert alpha.bus.counts == {("m", "invalid message format"): 8}


# --- credentials -----------------------------------------------------------------------------


def test_reports_a_wrong_or_unreadable_credential(
    hosts: NatsHosts, nats_servers: NatsServers, tmp_path: Path
) -> None:
    for options in ({}, {"credentials": str(nats_servers.seed_of("stranger"))}):
        hosts.wait_for_warning(
            hosts.start("m", nats_servers.urls, **options), "is wrong or revoked", HINT
        )
    hosts.wait_for_warning(
        hosts.start("m", nats_servers.urls, credentials="/no/nats.nk"), "/no/nats.nk cannot be read"
    )
    (tmp_path / "cut.nk").write_text("SU")
    cut = hosts.start("m", nats_servers.urls, credentials=str(tmp_path / "cut.nk"))
    hosts.wait_for_warning(
        cut, "cluster_credentials file contains no nkey seed", "supvisors keys nats --init"
    )


def test_server_reload_revokes_and_restores_a_credential(
    hosts: NatsHosts, nats_servers: NatsServers, alpha: NatsHost
) -> None:
    member = hosts.up("m", nats_servers.urls, credentials=str(nats_servers.seed_of("m")))
    nats_servers.configure(nats_servers.users(hosts.subjects.cluster_name, DIRECTORS, DIRECTORS))
    nats_servers.reload()
    hosts.wait_for_warning(member, "is wrong or revoked", HINT)
    assert [link.is_up for link in member.links] == [True, False]
    nats_servers.configure(nats_servers.users(hosts.subjects.cluster_name, NAMES, DIRECTORS))
    nats_servers.reload()
    hosts.until(lambda: alpha.of(HeartbeatReceived, "m"), member.tick)
    assert len(alpha.links) == 1


def test_reports_the_subject_of_a_missing_permission(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    subjects = hosts.subjects
    users = nats_servers.users(hosts.subjects.cluster_name, NAMES, DIRECTORS)
    alpha = hosts.up("alpha", nats_servers.urls, credentials=str(nats_servers.seed_of("alpha")))
    nats_servers.configure(users.replace(subjects.lead("alpha"), subjects.lead("nobody")))
    nats_servers.reload()
    hosts.until(lambda: alpha.shown("publish on"), alpha.tick)
    hosts.wait_for_warning(alpha, f"publish on {subjects.lead('alpha')}", HINT)


@pytest.mark.parametrize("at_first", [False, True], ids=["never given", "taken away"])
def test_director_stays_disconnected_until_it_may_subscribe(
    hosts: NatsHosts, nats_servers: NatsServers, at_first: bool
) -> None:
    """Without the subscription, the director would declare its members lost."""
    hosts.directors = [*DIRECTORS, "new"]
    cluster_name = hosts.subjects.cluster_name
    member = hosts.up("m", nats_servers.urls, credentials=str(nats_servers.seed_of("m")))

    def allow(is_director: bool) -> None:
        nats_servers.configure(
            nats_servers.users(cluster_name, (*NAMES, "new"), hosts.directors[: 2 + is_director])
        )
        nats_servers.reload()

    allow(at_first)
    new = hosts.start("new", nats_servers.urls, credentials=str(nats_servers.seed_of("new")))
    if at_first:
        hosts.until(lambda: new.engine.server)
        allow(False)
    denied = "subscribe to"
    hosts.until(lambda: new.shown(f"{denied} sv.{cluster_name}.say."))
    assert HINT in new.shown(denied)[0]
    assert [link.is_up for link in new.links] == [True, False] * at_first
    allow(True)
    hosts.until(lambda: new.of(HeartbeatReceived, "m"), member.tick)
    hosts.until(lambda: not new.shown(denied))


def test_host_cannot_connect_with_the_credential_of_another_host(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    host = hosts.start("m", nats_servers.urls, credentials=str(nats_servers.seed_of("other")))
    hosts.wait_for_warning(host, f"publish on {hosts.subjects.claim('m')}", HINT)
    assert host.links == []


def test_host_can_authenticate_with_a_creds_file(
    hosts: NatsHosts, bare: NatsServers, tmp_path: Path
) -> None:
    nkeys = import_module("nkeys")
    kinds = nkeys.PREFIX_BYTE_OPERATOR, nkeys.PREFIX_BYTE_ACCOUNT, nkeys.PREFIX_BYTE_USER
    operator, account, user = (nkeys.from_seed(nkeys.encode_seed(os.urandom(32), k)) for k in kinds)
    free = dict.fromkeys(("subs", "data", "payload"), -1)
    account_jwt = jwt(operator, account, type="account", limits={**free, "conn": -1})
    known = f"resolver: MEMORY\nresolver_preload: {{{account.public_key.decode()}: {account_jwt}}}"
    bare.configure(
        f"operator: {jwt(operator, operator, type='operator')}\n{known}", has_jetstream=False
    )
    bare.start()
    parts = {
        "NATS USER JWT": jwt(account, user, type="user", **free),
        "USER NKEY SEED": user.seed.decode(),
    }
    text = "".join(f"-----BEGIN {k}-----\n{v}\n------END {k}------\n\n" for k, v in parts.items())
    (tmp_path / "m.creds").write_text(text)
    hosts.up("m", bare.urls, credentials=str(tmp_path / "m.creds"))
    hosts.wait_for_warning(hosts.start("other", bare.urls), "is wrong or revoked")


def jwt(issuer: Any, subject: Any, **claims: object) -> str:
    """Return a token as `nsc` makes them."""

    def encoded(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    names = {"iss": issuer.public_key.decode(), "sub": subject.public_key.decode()}
    parts = {"typ": "JWT", "alg": "ed25519-nkey"}, {**names, "nats": {**claims, "version": 2}}
    signed = ".".join(encoded(json.dumps(part).encode()) for part in parts)
    return f"{signed}.{encoded(issuer.sign(signed.encode()))}"


# --- TLS -------------------------------------------------------------------------------------


def test_reports_a_tls_url_for_a_server_without_tls(hosts: NatsHosts, nats_url: str) -> None:
    host = hosts.start("m", [nats_url.replace("nats:", "tls:")])
    hosts.wait_for_warning(
        host, "the server does not offer TLS", "use nats:// in the 'cluster' option"
    )


@pytest.mark.needs("openssl")
def test_host_can_authenticate_with_a_client_certificate(
    hosts: NatsHosts, bare: NatsServers, tmp_path: Path
) -> None:
    def made(name: str, *more: str) -> dict[str, str]:
        cert, key = (str(tmp_path / f"{name}.{end}") for end in ("pem", "key"))
        words = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256".split()
        words += ["-subj", f"/CN={name}", "-out", cert, "-keyout", key, *more]
        subprocess.run(words, check=True, capture_output=True)
        return {"cert": cert, "key": key}

    authority = made("ca", "-addext", "keyUsage=keyCertSign")
    signed: tuple[str, ...] = ("-CA", authority["cert"], "-CAkey", authority["key"])
    signed += ("-addext", "basicConstraints=CA:FALSE")
    ca = authority["cert"]
    server = made("server", *signed, "-addext", "subjectAltName=IP:127.0.0.1")
    tls = {"cert_file": server["cert"], "key_file": server["key"], "ca_file": ca}
    users = account(hosts.subjects.cluster_name, {"alpha": "CN=alpha", "m": "CN=m"}, DIRECTORS)
    bare.configure(f"tls: {json.dumps({**tls, 'verify_and_map': True})}\n{users}")
    bare.start()
    urls = [bare.urls[0].replace("nats:", "tls:")]
    alpha, member = (hosts.up(name, urls, ca=ca, **made(name, *signed)) for name in ("alpha", "m"))
    hosts.until(lambda: alpha.of(HeartbeatReceived, "m"), member.tick)
    assert member.shown("") == []
    hosts.wait_for_warning(hosts.start("x", bare.urls), "the server requires TLS", "set cluster_ca")
    hosts.wait_for_warning(
        hosts.start("x", urls, ca=ca), "the TLS handshake failed", "cluster_cert"
    )
    hosts.wait_for_warning(
        hosts.start("x", urls, ca=ca, **made("x", *signed)), "is wrong or revoked", HINT
    )
    forger = hosts.start("beta", urls, ca=ca, **made("m", *signed))
    hosts.wait_for_warning(forger, f"publish on {hosts.subjects.claim('beta')}", HINT)
