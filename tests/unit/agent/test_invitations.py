"""Tests roster entries, invitations and `cluster join`, with a real port and a fake master."""

from __future__ import annotations

import asyncio
import os
import re
import socket
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.agent.handlers import CommandRejectedError, Deferred
from supvisors.agent.membership.invitations import JoinService
from supvisors.agent.serving.command_runner import Invocation
from supvisors.bus.invitation import (
    Invitation,
    JoinRequest,
    decode_welcome,
    encode_join,
    read_invitation,
)
from supvisors.bus.zmq.invitation_port import send_join_request
from supvisors.cli.commands.joining import join_cluster, leave_cluster
from supvisors.cli.setup.key_target import key_target_of
from supvisors.client.errors import CommandError
from supvisors.config import HostFacts, parse_settings
from supvisors.config.addresslist import AddressEntry, parse_address_list
from supvisors.core.cluster.host_names import NAME_LENGTH_MAX
from supvisors.core.operators.commands.roster import AddHost
from supvisors.core.protocol.inputs import MasterRequest
from supvisors.core.protocol.messages import RosterEntry
from supvisors.keys import KeyStore
from supvisors.keys.pairs import new_pair
from supvisors.rules import parse_rules
from tests.support.cli.harness import SERVER, write
from tests.support.cli.init import snapshot
from tests.support.disks import hanging
from tests.support.journal.harness import RecordingLog
from tests.support.ports import HOST, internal_port

KEY = new_pair()[0]


class Director:
    """The join service of alpha, with a fake master that adds every new name."""

    def __init__(self, directory: Path, has_keys: bool = True, **options: str) -> None:
        self.directory = directory
        self.port = internal_port()
        self.store = KeyStore(str(directory / "alpha"))
        self.store.init()
        self.store.add("beta", new_pair()[0])
        listed = f"<alpha>{HOST}:{self.port}, <beta>{HOST}:9"
        self.settings, _ = parse_settings(
            {"address_list": listed, "state_dir": str(directory / "alpha"), **options},
            {},
            where=lambda _option: ("", 0),
            identifier="alpha",
            host=HostFacts(("alpha",), ()),
        )
        self.roster = [
            RosterEntry(entry.name, slot, entry.host, entry.port or 0, stamp=1)
            for slot, entry in enumerate(self.settings.addresses)
        ]
        self.later_s = 0
        self.log = RecordingLog()
        self.admission = JoinService(
            lambda: self.settings,
            lambda: self.roster,
            self._order,
            lambda: self.store.load() if has_keys else None,
            self.log,
            lambda: time.time() + self.later_s,
        )

    def _order(self, call: Invocation, order: Deferred[bool]) -> None:
        asked = order.make_input(call.request)
        assert isinstance(asked, MasterRequest)
        assert isinstance(asked.wanted, AddHost)
        assert asked.wanted.scope == "new"
        if any(entry.name in asked.wanted.names for entry in self.roster):
            call.reply(fault="FAILED", text="the name is taken")
            return
        self.roster.append(replace(asked.wanted.entry, slot=len(self.roster), stamp=2))
        call.reply(result=True)

    def host(self, name: str, more: str = "") -> str:
        """Return the configuration of a host that has no Supvisors yet."""
        text = f"{SERVER}[supervisord]\nidentifier = {name}\n{more}"
        return str(write(self.directory / name, text))

    async def join(self, line: str, conf: str, name: str = "") -> str:
        """Try to join; return the error message, or '' on success."""
        before = snapshot(Path(conf).parent)
        try:
            asked = AddressEntry(name, "", internal_port())
            await asyncio.to_thread(join_cluster, line, asked, conf, example=False, reload=False)
        except CommandError as error:
            assert snapshot(Path(conf).parent) == before
            return str(error)
        return ""


def run_scenario(director: Director, scenario: Callable[[], Awaitable[None]]) -> None:
    async def main() -> None:
        try:
            await scenario()
        finally:
            director.admission.close()

    asyncio.run(main())


@pytest.mark.parametrize(
    ("entry", "words"),
    [
        (("a b", "h", 0, KEY), "is not a valid name for a host"),
        (("../a", "h", 0, KEY), "is not a valid name for a host"),
        (("a" * 250, "h", 0, KEY), "is not a valid name for a host"),
        (("\N{CYRILLIC SMALL LETTER A}lpha", "h", 0, KEY), "is not a valid name for a host"),
        (("a", "", 0, KEY), "is not a valid host name"),
        (("a", "h, i", 0, KEY), "is not a valid host name"),
        (("a", "h:1", 0, KEY), "is not a valid host name"),
        (("a", "1.2.3", 0, KEY), "is not a valid host name"),
        (("a", "h", 65532, KEY), "is not a valid internal_port"),
        (("a", "h", -1, KEY), "is not a valid internal_port"),
        (("a", "h", 0, ""), "no key was given for a"),
        (("a", "h", 0, "short"), "a key must have 40 characters"),
        (("alpha", "h", 0, KEY), "alpha is this host"),
    ],
)
def test_invalid_roster_entry_is_rejected(
    tmp_path: Path, entry: tuple[str, str, int, str], words: str
) -> None:
    with pytest.raises(CommandRejectedError, match=words):
        Director(tmp_path).admission.entry(*entry)


@pytest.mark.slow
def test_arbitrary_roster_entry_is_valid_in_address_list_or_gets_a_one_line_error(
    tmp_path: Path,
) -> None:
    service = Director(tmp_path).admission
    words = st.text("a1²٣.:[]<>%,- \n\0", max_size=8) | st.text() | st.ip_addresses().map(str)
    keys = st.just(KEY) | st.text(max_size=41) | st.text("09az#%é", min_size=40, max_size=40)

    @given(st.just("new") | words, st.just("h") | words, st.just(0) | st.integers(), keys)
    def check(name: str, host: str, port: int, key: str) -> None:
        try:
            entry = service.entry(name, host, port, key)
        except CommandRejectedError as refused:
            text = refused.text
        else:
            listed = AddressEntry(name, entry.host, entry.port)
            (read,), problems = parse_address_list(str(listed), int)
            assert (read.name.lower(), read.host, read.port) == (
                name.lower(),
                entry.host,
                entry.port,
            )
            text = "".join(map(str, problems))
            assert not text
        assert "\n" not in text

    check()


def test_entry_defaults_to_the_local_port_and_the_stored_key(tmp_path: Path) -> None:
    director = Director(tmp_path)
    held = director.store.peers()["beta"]
    assert director.admission.entry("beta", "0::1", 0, "") == RosterEntry(
        "beta", 0, "::1", director.port, held
    )
    for key, owner in ((held, "beta"), (director.store.public(), "alpha")):
        with pytest.raises(CommandRejectedError, match=f"already belongs to {owner}"):
            director.admission.entry("gamma", "gamma", 0, key)


def test_cluster_without_keys_accepts_only_loopback_hosts(tmp_path: Path) -> None:
    admission = Director(tmp_path, has_keys=False).admission
    assert admission.entry("gamma", "localhost", 7, "").key == ""
    with pytest.raises(CommandRejectedError, match="not use keys"):
        admission.entry("gamma", HOST, 7, KEY)
    with pytest.raises(CommandRejectedError, match=r"far is not a loopback address.*keys init"):
        admission.entry("gamma", "far", 7, "")


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"cluster": "nats://n1", "directors": "alpha"}, "not used in NATS mode.*keys nats"),
        (
            {"directors": "beta"},
            "alpha is not a director .*. Hint: create the invitation on one of beta",
        ),
        ({"address_list": "alpha"}, "agents need keys"),
    ],
)
def test_invite_is_rejected_in_nats_mode_on_members_and_without_keys(
    tmp_path: Path, options: dict[str, str], words: str
) -> None:
    with pytest.raises(CommandRejectedError, match=words):
        Director(tmp_path, False, **options).admission.invite(60)


def test_modified_or_truncated_invitation_is_rejected() -> None:
    invitation = Invitation("alpha", "::1", 65004, KEY, os.urandom(16), 2**31, True)
    line = invitation.line
    assert re.fullmatch(r"[\w-]+", line)
    assert read_invitation(f" {line}\n") == invitation
    for at in range(len(line) - 1):  # the last character has unused bits
        for other in (line[:at], line[:at] + "AB"[line[at] == "A"] + line[at + 1 :]):
            with pytest.raises(ValueError, match=r"damaged|not an invitation"):
                read_invitation(other)


@pytest.mark.slow
def test_joining_host_receives_several_rules_files_as_one(tmp_path: Path) -> None:
    (tmp_path / "a.xml").write_text('<root><alias name="all">alpha, gamma, gpu</alias></root>')
    (tmp_path / "b.xml").write_text(
        '<root><application name="shop"><programs><program name="db">'
        "<identifiers>all</identifiers></program></programs></application></root>"
    )
    director = Director(tmp_path, True, rules_files=str(tmp_path / "?.xml"))
    conf = director.host("gamma")

    async def scenario() -> None:
        assert await director.join(director.admission.invite(60), conf) == ""

    run_scenario(director, scenario)
    data = Path(key_target_of(conf).settings.rules_file or "").read_bytes()
    rules = parse_rules(data, "rules.xml", None)[0]
    assert rules.process("shop", "db").addresses == ("alpha", "gamma", "@gpu")


@pytest.mark.needs("fuse")
def test_join_fails_while_the_rules_file_hangs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("supvisors.daemon.tasks.DISK_TIMEOUT_S", 0.1, raising=False)
    rules = write(tmp_path / "nfs", "<root/>", "rules.xml")
    director = Director(tmp_path, True, rules_file=str(rules))

    async def scenario() -> None:
        with hanging(rules.parent):
            error = await director.join(director.admission.invite(1), director.host("gamma"))
        assert "the disk does not respond" in error

    run_scenario(director, scenario)


@pytest.mark.slow
def test_join_copies_keys_rules_and_options_and_leave_removes_them(tmp_path: Path) -> None:
    (tmp_path / "rules.xml").write_text("<root/>")
    shared = {"quorum": "2", "auto_fence": "true", "starting_strategy": "LESS_LOADED"}
    director = Director(
        tmp_path, True, rules_file=str(tmp_path / "rules.xml"), tick_period="0.25", **shared
    )
    director.store.add_pending("beta", KEY)
    conf = director.host("gamma")
    before = Path(conf).read_bytes()

    async def scenario() -> None:
        assert await director.join(director.admission.invite(60), conf) == ""
        assert "already belongs to a cluster" in await director.join(
            director.admission.invite(60), conf
        )

    run_scenario(director, scenario)
    target = key_target_of(conf)
    state_dir = Path(target.settings.state_dir or "")
    assert target.store.public() == director.roster[-1].key
    assert target.store.peers() == {**director.store.peers(), "alpha": director.store.public()}
    assert target.store.pending_keys() == {"beta": KEY}
    assert Path(target.settings.rules_file or "").read_text() == "<root/>"
    assert target.settings.tick_period_s == 0.25
    for option in shared:
        assert getattr(target.settings, option) == getattr(director.settings, option)
    (state_dir / "roster.json").unlink()
    assert key_target_of(conf).names == ["alpha", "beta", "gamma"], "it never leads alone"
    leave_cluster(conf, force=False)
    assert Path(conf).read_bytes() == before
    assert [path.name for path in state_dir.rglob("*") if path.is_file()] == ["self"]


@pytest.mark.slow
def test_invitation_can_be_used_once_and_expires(tmp_path: Path) -> None:
    director = Director(tmp_path)
    gamma = director.host("gamma")
    delta = director.host("delta")

    async def scenario() -> None:
        line = director.admission.invite(60)
        short = director.admission.invite(1)
        assert "the name is taken" in await director.join(line, gamma, "beta")
        assert "beta is already another host's name" in await director.join(
            line, director.host("beta"), "other"
        )
        assert "sets quorum" in await director.join(
            line, director.host("own", "[supvisors]\nquorum = 1")
        )
        assert await director.join(line, gamma) == ""
        for _ in range(2):
            assert "was already used by gamma" in await director.join(line, delta)
        for lines in (director.log.lines, list(map(str, director.admission.warnings()))):
            for words in ("the name is taken", "was already used by gamma"):
                assert sum(words in each for each in lines) == 1
        director.later_s = 61
        assert "has expired" in await director.join(short, delta)
        old = msgspec.structs.replace(read_invitation(short), expires_s=1)
        assert "has expired" in await director.join(old.line, delta)
        director.later_s = 3601
        director.admission.poll()
        assert "cannot connect to the invitation port" in await director.join(line, delta)
        director.admission.invite(60)
        assert "belongs to another cluster" in await director.join(line, delta)

    run_scenario(director, scenario)
    assert [entry.name for entry in director.roster] == ["alpha", "beta", "gamma"]


@pytest.mark.slow
@pytest.mark.parametrize("is_console", [False, True])
def test_an_invited_host_gets_a_reserved_name_only_after_approval(
    tmp_path: Path, is_console: bool
) -> None:
    options = {"cluster": "star", "directors": "alpha", "consoles": "gamma"} if is_console else {}
    director = Director(tmp_path, True, **options)
    if not is_console:
        director.store.add("gamma", KEY)
    conf = director.host("gamma")

    async def scenario() -> None:
        line = director.admission.invite(60)
        assert "the name gamma is reserved" in await director.join(line, conf)
        assert len(director.roster) == 2
        director.store.add("gamma", key_target_of(conf).store.init())
        assert await director.join(line, conf) == ""

    run_scenario(director, scenario)


def test_the_longest_name_fits_every_key_file(tmp_path: Path) -> None:
    director = Director(tmp_path)
    name = director.admission.entry("a" * NAME_LENGTH_MAX, "h", 0, KEY).name
    director.store.add(name, KEY)
    director.store.add_pending(name, new_pair()[0])
    director.store.revoke(name)
    keys = director.store.load()
    assert (name in keys.peers, keys.removed) == (False, frozenset({KEY}))
    director.store.add(name, KEY)
    assert not director.store.load().removed


@pytest.mark.slow
@pytest.mark.parametrize("has_keys", [False, True])
def test_only_an_invitation_for_its_name_admits_a_console(tmp_path: Path, has_keys: bool) -> None:
    director = Director(tmp_path, has_keys, cluster="star", directors="alpha", consoles="desk")
    conf = director.host("gamma")

    async def scenario() -> None:
        invite = director.admission.invite
        assert "the name desk is reserved" in await director.join(invite(60), conf, "desk")
        assert "only for the name gamma" in await director.join(invite(60, "gamma"), conf, "desk")
        for name, words in (("beta", "already in use"), ("a/b", "not a valid name")):
            with pytest.raises(CommandRejectedError, match=words):
                invite(60, name)
        assert await director.join(invite(60, "desk"), conf) == ""

    run_scenario(director, scenario)
    assert [entry.name for entry in director.roster] == ["alpha", "beta", "desk"]


def test_join_requires_the_secret_and_may_be_retried(tmp_path: Path) -> None:
    director = Director(tmp_path)

    async def scenario() -> None:
        invitation = read_invitation(director.admission.invite(60))

        async def refusal(data: bytes) -> str:
            return decode_welcome(
                await asyncio.to_thread(send_join_request, invitation, HOST, data)
            ).refusal

        with socket.create_connection((HOST, invitation.port)) as intruder:
            intruder.sendall(os.urandom(1000))
        asked = JoinRequest(invitation.secret, "gamma", HOST, 7001, KEY)
        for data in (b"", b"\xff", b"[" * 4000, b'{"secret": 1}'):
            assert "cannot be decoded" in await refusal(data)
        for wrong in (replace(asked, secret=b""), replace(asked, name="a b")):
            assert await refusal(encode_join(wrong))
        assert len(director.roster) == 2
        assert [await refusal(encode_join(asked)) for _ in range(2)] == ["", ""]
        assert "was already used" in await refusal(encode_join(replace(asked, key=new_pair()[0])))
        assert len(director.roster) == 3

    run_scenario(director, scenario)
