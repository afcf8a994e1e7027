"""`environment_file`, `log_timestamps` and new log directories, on one real supervisord."""

from __future__ import annotations

import re

import pytest

from tests.support.cli.harness import run
from tests.support.live.harness import LiveHost, free_port, wait_for

pytestmark = pytest.mark.slow

SCOPES = """
[group:shop]
programs = web, job, broken
failover = spread
environment_file = %(here)s/group.env
[program:web]
command = sh -c 'echo "$A $B $C"; exec sleep 1000'
environment = A="option"
environment_file = %(here)s/%(program_name)s.env
readiness = exec=has_secret
[supvisors_check:has_secret]
command = sh -c 'test "$B" = program'
allow_root = true
[program:job]
command = sh -c 'echo "job $C"'
schedule = 0 0 29 2 *
startsecs = 0
[program:broken]
command = sleep 1000
environment_file = %(here)s/broken.env
startretries = 0
"""
LOGS = """
[program:web]
command = sh -c 'echo one; sleep 0.5; echo two >&2; sleep 0.5; echo ready; exec sleep 1000'
failover = together
log_timestamps = true
stdout_logfile = %(here)s/logs/web.log
readiness = log=ready
[program:never_ready]
command = sh -c 'echo line; exec sleep 1000'
log_timestamps = true
readiness = log=Z within=2
"""
HOOK = """
[supvisors_hook:pager]
environment_file = %(here)s/pager.env
command = sh -c 'echo "$(cat) $KEY" > %(here)s/sent; echo rejected $KEY >&2; exit 1'
template = %(ENV_KEY)s
state = FATAL
"""


def health_of(host: LiveHost, namespec: str) -> str:
    (facts,) = host.rpc().supvisors.get_process_facts(namespec)
    return str(facts["health"])


def test_programs_jobs_and_checks_get_the_variables_of_each_start(host: LiveHost) -> None:
    files = {"group": "A=group\nB=group\nC=group", "web": "A=program\nB=program", "broken": "A='x"}
    for name, text in files.items():
        (host.directory / f"{name}.env").write_text(text)
    host.write(SCOPES)

    checked = run("check", host.conf)
    assert checked.returncode == 1
    assert "broken.env has no valid assignment in line 1" in " ".join(checked.stdout.split())

    host.start()
    host.wait_output("shop:web", "option program group")
    wait_for(lambda: health_of(host, "shop:web") == "READY", host.log)
    wait_for(lambda: "broken.env has no valid" in host.info("shop:broken")["spawnerr"], host.log)

    (host.directory / "group.env").write_text("C=rotated")
    assert run("start", "shop:job", "-c", host.conf).returncode == 0
    host.wait_output("shop:job", "job rotated")


def test_log_gets_its_directory_and_timestamps_that_checks_do_not_see(host: LiveHost) -> None:
    host.write(LOGS)
    checked = run("check", host.conf)
    assert checked.returncode == 0
    assert "supervisord will create it" in " ".join(checked.stdout.split())
    assert not (host.directory / "logs").exists()

    host.start()
    wait_for(lambda: health_of(host, "web:web") == "READY", host.log)
    wait_for(lambda: health_of(host, "never_ready:never_ready") == "LATE", host.log)

    # On a busy host, supervisord may receive two lines at once.
    lines = re.findall(r"^(\S+Z) (\w+)$", run("tail", "web", "-c", host.conf).stdout, re.MULTILINE)
    assert {text for _, text in lines} == {"one", "two", "ready"}
    assert [time for time, _ in lines] == sorted(time for time, _ in lines)


def test_hook_gets_a_new_key_with_an_update_and_no_error_shows_it(host: LiveHost) -> None:
    def cli(line: str) -> str:
        done = run(*line.split(), "-c", host.conf)
        return " ".join((done.stdout + done.stderr).split())

    options = f"address_list = alpha\nevent_port = {host.event_port}\nhttp_port = {free_port()}"
    host.write(HOOK, options)
    host.start()
    wait_for(lambda: "hook pager is disabled" in cli("status"), lambda: cli("status"))
    assert "pager.env does not exist" in cli("check")

    for key in ("first-key", "second-key"):
        (host.directory / "pager.env").write_text(f"KEY={key}")
        updated = cli("cluster update --yes --healthy-time 0")
        assert "succeeded" in updated
        assert "KEY" in updated
        wait_for(lambda: "rejected ***" in cli("hooks test pager"), lambda: cli("hooks test pager"))
        assert (host.directory / "sent").read_text() == f"{key} {key}\n"
        assert key not in updated + cli("status") + cli("check")
