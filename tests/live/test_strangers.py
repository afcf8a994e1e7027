"""Another user of the host at the ports between agents: they live, cut him, and say so."""

from __future__ import annotations

import resource
from pathlib import Path

import pytest

from tests.cli.harness import run
from tests.intruder import NOBODY, connected_as_nobody
from tests.live.cluster import QUICK, cluster
from tests.live.harness import Site, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.needs("root")]

#: What the agent may have open, as by default, and more than that.
FILES_MAX = 1024
MANY = 1100


def test_many_connections_end_no_agent_and_part_no_hosts(tmp_path: Path) -> None:
    with cluster(tmp_path, names=("alpha", "beta"), options=QUICK) as hosts:
        hosts.start()
        alpha = hosts.sites["alpha"]
        pid = hosts.sites["alpha"].agent_pid()
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (FILES_MAX, FILES_MAX))
        with (
            connected_as_nobody(hosts.port("alpha"), MANY),
            connected_as_nobody(hosts.port("alpha") + 2, MANY),
        ):
            said = f"connections from uid {NOBODY.pw_uid} to the agent's internal ports were closed"
            wait_for(
                lambda: any(said in warning for warning in hosts.status("alpha")["warnings"]),
                hosts.logs,
            )
            hosts.poke("beta")
        assert alpha.agent_pid() == pid
        assert (
            "no keys are configured, so the agent accepts connections only from these local users"
        ) in alpha.agent_log()


def test_the_status_says_that_agents_talk_without_keys(tmp_path: Path) -> None:
    with cluster(tmp_path, names=("alpha", "beta")) as hosts:
        hosts.start()
        done = run("status", "-c", hosts.sites["alpha"].conf)
        assert "note: agents communicate without keys" in done.stdout


def test_no_umask_opens_our_files_to_others(site: Site) -> None:
    site.prefix = ("sh", "-c", 'umask 000 && exec "$@"', "sh")
    options = f"address_list = alpha\nevent_port = {site.event_port}\nstate_dir = %(here)s/state"
    site.write(supvisors=options)
    site.start()
    site.rpc().supvisors.drain("alpha", True)
    state = site.directory / "state"
    saved = [state / "desired.json", state / "instructions.json"]
    wait_for(lambda: all(path.exists() for path in saved))
    ours = [state, *saved, *state.glob("events.db*"), *site.tmpdir.iterdir()]
    assert {
        path.name: oct(path.stat().st_mode) for path in ours if path.stat().st_mode & 0o027
    } == {}
