"""The agent's ports and files are protected from other users of the same host."""

from __future__ import annotations

import resource
from pathlib import Path

import pytest

from tests.support.cli.harness import run
from tests.support.intruder import NOBODY, connected_as_nobody
from tests.support.live.cluster import QUICK, cluster
from tests.support.live.harness import LiveHost, wait_for
from tests.support.messages import assert_mentions

pytestmark = [pytest.mark.slow, pytest.mark.needs("root")]

#: The agent's default limit of open files, and a number of connections above it.
FILES_MAX = 1024
MANY = 1100


def test_connection_flood_from_another_user_is_closed_and_reported(tmp_path: Path) -> None:
    with cluster(tmp_path, names=("alpha", "beta"), options=QUICK) as hosts:
        hosts.start()
        alpha = hosts.by_name["alpha"]
        pid = hosts.by_name["alpha"].agent_pid()
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (FILES_MAX, FILES_MAX))
        with (
            connected_as_nobody(hosts.port("alpha"), MANY),
            connected_as_nobody(hosts.port("alpha") + 2, MANY),
        ):
            output = (
                f"connections from uid {NOBODY.pw_uid} to the agent's internal ports were closed"
            )
            wait_for(
                lambda: any(output in warning for warning in hosts.status("alpha")["warnings"]),
                hosts.logs,
            )
            hosts.cause_events("beta")
        assert alpha.agent_pid() == pid
        assert_mentions(alpha.agent_log(), "no keys", "local users")


def test_status_notes_that_agents_communicate_without_keys(tmp_path: Path) -> None:
    with cluster(tmp_path, names=("alpha", "beta")) as hosts:
        hosts.start()
        done = run("status", "-c", hosts.by_name["alpha"].conf)
        assert "note: agents communicate without keys" in done.stdout


def test_state_files_stay_private_with_a_permissive_umask(host: LiveHost) -> None:
    host.prefix = ("sh", "-c", 'umask 000 && exec "$@"', "sh")
    options = f"address_list = alpha\nevent_port = {host.event_port}\nstate_dir = %(here)s/state"
    host.write(supvisors=options)
    host.start()
    host.rpc().supvisors.drain("alpha", True)
    state = host.directory / "state"
    saved = [state / "desired.json", state / "instructions.json"]
    wait_for(lambda: all(path.exists() for path in saved))
    ours = [state, *saved, *state.glob("events.db*"), *host.tmpdir.iterdir()]
    assert {
        path.name: oct(path.stat().st_mode) for path in ours if path.stat().st_mode & 0o027
    } == {}
