"""A host that loses files in `state_dir` rejoins its cluster or waits, and never leads its own."""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, Final
from xmlrpc.client import Fault

import pytest

from supvisors.cli.commands import roster
from supvisors.cli.commands.init import init
from supvisors.client.errors import CommandError
from supvisors.core.protocol.records import VoterRecord
from supvisors.storage.table_file import TableFile
from supvisors.storage.table_format import TableFormatError
from tests.support.cli.harness import RPC
from tests.support.live.cluster import EVERY_S, HOST, QUICK, LiveCluster, cluster
from tests.support.live.harness import BASE, LiveHost, wait_for
from tests.support.live.managed import managed, programs
from tests.support.live.nats_setup import nats_options, servers
from tests.support.ports import internal_port

pytestmark = pytest.mark.slow

DB: Final = "shop:db"
RULES: Final = """<root><application name="shop"><start_sequence>1</start_sequence>
<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
<program name="db"><start_sequence>1</start_sequence></program></application></root>"""
#: With keys alone, a host has no record of the other hosts' addresses.
ALL_BUT_KEYS: Final = ("*.json", "table.bin")


def status(hosts: LiveCluster, name: str) -> dict[str, Any] | None:
    try:
        return hosts.status(name)
    except (OSError, Fault):  # the agent is starting
        return None


def wait_together(hosts: LiveCluster, *names: str) -> None:
    """Wait until these hosts list exactly each other as RUNNING, and follow one master."""

    def shown(name: str) -> tuple[str, set[tuple[str, str]]]:
        found = status(hosts, name)
        if found is None or found["supvisors"]["statename"] != "OPERATION":
            return "", set()
        return found["master"], {(a["address_name"], a["statename"]) for a in found["addresses"]}

    def is_together() -> bool:
        first, *others = map(shown, names)
        is_complete = first[0] != "" and first[1] == {(name, "RUNNING") for name in names}
        return is_complete and all(each == first for each in others)

    wait_for(is_together, lambda: f"{[*map(shown, names)]}\n{hosts.logs()}", every_s=EVERY_S)


def spawns(hosts: LiveCluster) -> list[str]:
    """Return the host of each start of the database so far."""
    logs = {name: host.log() for name, host in hosts.by_name.items()}
    return [name for name, log in logs.items() for _ in range(log.count("spawned: 'db'"))]


def run_db_on(hosts: LiveCluster, name: str) -> None:
    """Apply the rules, also as the first host's file, and start the database on a host."""
    api = hosts.by_name["alpha"].rpc().supvisors
    api.apply_rules(RULES.replace('name="db">', f'name="db"><addresses>{name}</addresses>'))
    wait_for(lambda: spawns(hosts) == [name], hosts.logs, every_s=EVERY_S)
    api.apply_rules(RULES)
    (hosts.directory / "alpha" / "supvisors-rules.xml").write_text(RULES)


def set_up(hosts: LiveCluster, name: str, *, is_first: bool, options: str = "") -> None:
    """Create a host with plain Supervisor. If `is_first`, run `init` and add the options."""
    (hosts.directory / name).mkdir()
    host = hosts.by_name[name] = LiveHost(hosts.directory / name)
    if is_first:
        (host.directory / "supvisors-rules.xml").write_text("<root/>")  # `init` then uses it
    hosts.places[name] = f"{HOST}:{internal_port()}"
    host.write(base=BASE.replace("= alpha", f"= {name}").replace(RPC, ""))
    plain = host.conf.read_text().partition("[supvisors]")[0]
    host.conf.write_text(f"{plain}{programs({'shop': ['db']})}\n")
    if is_first:
        init(host_port=hosts.places[name], yes=True, conf=str(host.conf))
        section = f"[supvisors]\n{QUICK}\n{options}\n"
        host.conf.write_text(host.conf.read_text().replace("[supvisors]\n", section))


def join(hosts: LiveCluster, name: str, at: str) -> None:
    line = hosts.by_name[at].rpc().supvisors.invite(5, name)
    roster.join(line, place=hosts.places[name], conf=str(hosts.by_name[name].conf))


@contextmanager
def joined(directory: Path, *names: str, options: str = "") -> Iterator[LiveCluster]:
    """Run `init` on alpha, and let these hosts join it.

    Args:
        options: further lines for the `[supvisors]` section of alpha.
    """
    with cluster(directory, names=()) as hosts:
        for name in ("alpha", *names):
            set_up(hosts, name, is_first=name == "alpha", options=options)
            if name != "alpha":
                join(hosts, name, at="alpha")
            hosts.by_name[name].launch()
            wait_together(hosts, *hosts.by_name)
        hosts.names = tuple(hosts.by_name)
        yield hosts


def state_dir(hosts: LiveCluster, name: str) -> Path:
    (lock,) = (hosts.directory / name).rglob("lock")
    return lock.parent


@contextmanager
def agent_stopped(hosts: LiveCluster, name: str) -> Iterator[Path]:
    """Stop a host's agent, yield its `state_dir`, and start the agent again."""
    supervisor = hosts.by_name[name].rpc().supervisor
    supervisor.stopProcess("supvisors")
    yield state_dir(hosts, name)
    supervisor.startProcess("supvisors", False)


def lose(
    hosts: LiveCluster, name: str, patterns: Sequence[str], content: bytes | None = None
) -> None:
    """Restart a host's agent without some files, or with `content` in them."""
    with agent_stopped(hosts, name) as directory:
        for pattern in patterns:
            paths = list(directory.glob(pattern))
            assert paths, f"{name} has no {pattern}"
            for path in paths:
                path.unlink() if content is None else path.write_bytes(content)


def wait_all_vote(hosts: LiveCluster) -> None:
    """Wait until a new copy of the table counts. Before that, a second loss needs an operator."""

    def all_vote() -> bool:
        with suppress(OSError, TableFormatError):  # an agent is writing its file
            saved = {name: TableFile(str(state_dir(hosts, name))).load() for name in hosts.names}
            voters = VoterRecord.of({name: each.disk for name, each in saved.items()})
            return all(voters in each.table.records for each in saved.values())
        return False

    wait_for(all_vote, hosts.logs, every_s=EVERY_S)


def wait_for_hint(hosts: LiveCluster, name: str) -> None:
    """Wait until a host reports its lost roster, after the time for an election has passed."""

    def has_given_up() -> bool:
        found = status(hosts, name) or {"master": "", "warnings": [], "addresses": []}
        assert not found["master"], hosts.logs()
        states = {each["statename"] for each in found["addresses"]}
        is_settled = states <= {"RUNNING", "SILENT"}
        return is_settled and any("copy roster.json" in each for each in found["warnings"])

    wait_for(has_given_up, hosts.logs, every_s=EVERY_S)


def test_first_and_joined_hosts_rejoin_after_losing_state_files(tmp_path: Path) -> None:
    with joined(tmp_path, "beta", "gamma") as hosts:
        run_db_on(hosts, "gamma")
        for name, patterns, content in (
            ("alpha", ["roster.json"], None),
            ("alpha", ["*.json"], b""),
            ("alpha", ["table.bin"], b"damaged"),
            ("beta", ALL_BUT_KEYS, None),
        ):
            wait_all_vote(hosts)
            lose(hosts, name, patterns, content)
            wait_together(hosts, *hosts.names)
        assert spawns(hosts) == ["gamma"]


def test_first_host_waits_for_an_operator_if_it_has_lost_all_addresses(tmp_path: Path) -> None:
    with joined(tmp_path, "beta", "gamma") as hosts:
        run_db_on(hosts, "gamma")
        lose(hosts, "alpha", ALL_BUT_KEYS)
        wait_for_hint(hosts, "alpha")
        with agent_stopped(hosts, "alpha") as directory:
            shutil.copy(state_dir(hosts, "beta") / "roster.json", directory)
        wait_together(hosts, *hosts.names)

        alpha = hosts.by_name["alpha"]
        directory = state_dir(hosts, "alpha")
        alpha.stop()
        shutil.rmtree(directory)
        alpha.start(ready=False)
        wait_for(lambda: "join the cluster again" in alpha.agent_log(), hosts.logs)
        alpha.stop()
        with pytest.raises(CommandError, match="has lost its key"):
            init(yes=True, conf=str(alpha.conf))
        wait_for(lambda: hosts.status("beta")["master"] in ("beta", "gamma"), hosts.logs)
        roster.remove(["alpha"], conf=str(hosts.by_name["beta"].conf))
        join(hosts, "alpha", at="beta")
        alpha.launch()
        wait_together(hosts, *hosts.names)
        assert spawns(hosts) == ["gamma"]


def test_host_of_a_pair_that_has_lost_its_roster_leads_only_after_a_recovery(
    tmp_path: Path,
) -> None:
    with joined(tmp_path, "beta") as hosts:
        hosts.by_name["beta"].stop()
        lose(hosts, "alpha", ["roster.json"])
        wait_for_hint(hosts, "alpha")
        alpha = hosts.by_name["alpha"]
        wait_for(lambda: hosts.status("alpha")["addresses"][0]["statename"] == "RUNNING")
        alpha.rpc().supvisors.recover_quorum()
        alpha.wait_ready()

        # A removed host and an unused invitation are no evidence of a cluster.
        roster.remove(["beta"], conf=str(alpha.conf))
        alpha.rpc().supvisors.invite(5, "gamma")
        keys = state_dir(hosts, "alpha") / "keys" / "peers"
        wait_for((keys / "beta.removed").exists)
        lose(hosts, "alpha", ["roster.json"])
        wait_together(hosts, "alpha")


@pytest.mark.long("live-long")
def test_first_director_of_a_star_rejoins_after_losing_the_promotions(tmp_path: Path) -> None:
    with joined(tmp_path, "beta", "gamma", options="cluster = star\ndirectors = alpha") as hosts:
        run_db_on(hosts, "gamma")
        lose(hosts, "alpha", ["roster.json"])
        wait_together(hosts, *hosts.names)
        for name in ("beta", "gamma"):
            hosts.by_name["alpha"].rpc().supvisors.promote(name)
        wait_together(hosts, *hosts.names)
        for patterns in (["directors.json"], ["*.json"]):
            lose(hosts, "alpha", patterns)
            wait_together(hosts, *hosts.names)
            assert sorted(hosts.status("alpha")["cluster"]["directors"]) == [*hosts.names]
        assert spawns(hosts) == ["gamma"]


@pytest.mark.parametrize(
    "patterns", [pytest.param(["roster.json"], marks=pytest.mark.long("live-long")), ALL_BUT_KEYS]
)
def test_only_director_in_nats_mode_finds_its_members_after_losing_the_roster(
    tmp_path: Path, patterns: Sequence[str]
) -> None:
    with ExitStack() as stack:
        nats = nats_options(stack.enter_context(servers(tmp_path, 1)), "alpha")
        options = f"{QUICK}\n{nats}\nstate_dir = %(here)s/state"
        written = programs({"shop": ["db"]})
        hosts = stack.enter_context(
            cluster(
                tmp_path,
                names=("alpha", "beta"),
                options=options,
                programs=written,
                orders={"alpha": ["alpha"]},
            )
        )
        hosts.start()
        wait_together(hosts, *hosts.names)
        run_db_on(hosts, "beta")
        lose(hosts, "alpha", patterns)
        wait_together(hosts, *hosts.names)
        hosts.by_name["alpha"].wait_ready()
        assert spawns(hosts) == ["beta"]


def test_rules_from_before_a_host_joined_do_not_replace_those_of_the_cluster(
    tmp_path: Path,
) -> None:
    with joined(tmp_path) as hosts:
        digest = hosts.by_name["alpha"].rpc().supvisors.apply_rules(RULES)["digest"]
        set_up(hosts, "beta", is_first=True)
        beta = hosts.by_name["beta"]
        beta.start()
        beta.rpc().supvisors.apply_rules("<root/>")
        beta.stop()
        join(hosts, "beta", at="alpha")
        beta.launch()
        wait_together(hosts, "alpha", "beta")
        wait_for(lambda: len(set(hosts.status("beta")["rules"].values())) == 1, hosts.logs)
        assert hosts.status("beta")["rules"] == {"alpha": digest, "beta": digest}


def test_majority_that_was_removed_after_a_recovery_starts_nothing(tmp_path: Path) -> None:
    with joined(tmp_path, "beta", "gamma") as hosts:
        run_db_on(hosts, "gamma")
        api = hosts.by_name["alpha"].rpc().supvisors
        hosts.kill_host("beta", "gamma")
        wait_for(lambda: "cluster recover" in str(hosts.status("alpha")["warnings"]), hosts.logs)
        api.recover_quorum()
        wait_for(lambda: spawns(hosts) == ["alpha", "gamma"], hosts.logs, every_s=EVERY_S)
        for name in ("beta", "gamma"):
            api.remove_address(name)

        # The master keeps its links for a moment. Afterwards it only rejects their keys.
        wait_for(lambda: "reloaded peers=0" in hosts.by_name["alpha"].agent_log(), hosts.logs)

        def reports_removal(name: str) -> bool:
            found = status(hosts, name) or {"warnings": [], "addresses": []}
            states = sorted(each["statename"] for each in found["addresses"])
            is_settled = states == ["RUNNING", "RUNNING", "SILENT"] and not found["master"]
            return is_settled and any("was removed" in each for each in found["warnings"])

        for name in ("beta", "gamma"):
            hosts.by_name[name].launch()
        wait_for(lambda: all(map(reports_removal, ("beta", "gamma"))), hosts.logs, every_s=EVERY_S)
        assert spawns(hosts) == ["alpha", "gamma"]


def test_host_that_was_always_alone_leads_after_it_is_renamed(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, written=programs({"shop": ["db"]}), names=("alpha",)) as hosts:
        hosts.start()
        host = hosts.by_name["alpha"]
        for old, new in ("alpha", "delta"), ("delta", "omega"):
            host.wait_state(DB, "RUNNING")
            host.stop()
            text = host.conf.read_text().replace(f"<{old}>", f"<{new}>")
            host.conf.write_text(text.replace(f"identifier = {old}", f"identifier = {new}"))
            host.launch()
            found = wait_for(lambda: status(hosts, "alpha") or {}, hosts.logs)
            assert [each["address_name"] for each in found["addresses"]] == [new]
        host.wait_state(DB, "RUNNING")
