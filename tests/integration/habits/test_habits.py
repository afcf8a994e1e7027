"""What works under plain Supervisor has the same result under `failover`.

Each test runs against both, and expects one result. The intended differences are in
`docs/behaviour.md`, and `test_differences.py` covers those.
"""

from __future__ import annotations

import os
import signal
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest
import supervisor

from tests.integration.habits.site import LONG_STOP_S, Site, running_site
from tests.support.live.harness import alive, wait_for, wait_program

pytestmark = pytest.mark.slow

#: By program, its command and further options.
PROGRAMS: Final = {
    "button": ("sh on_request button '$CTL restart button'", "autorestart = true"),
    "hook": ("sh on_request hook 'sh deploy'", ""),
    "wrapper": (
        "sh -c 'while sleep 1000; do :; done & exec sleep 1000'",
        f"stopsignal = QUIT\nstopwaitsecs = {LONG_STOP_S}",
    ),
    "pool": ("sh -c 'PYTHON pool.py; true'", "stopsignal = INT\nstopasgroup = true"),
    "launcher": (
        "sh -c 'nohup sleep 1000 >/dev/null 2>&1 & echo $! >> worker'",
        "startsecs = 0\nautorestart = false",
    ),
    "own_port": (
        "PYTHON -m http.server -b 127.0.0.1 %(ENV_PORT)s",
        'environment = PORT="FREE_PORT"\nreadiness = tcp=%(ENV_PORT)s',
    ),
    "unlogged": (
        "sh -c 'echo 100%% ready; exec sleep 1000'",
        "stdout_logfile = NONE\nreadiness = log='100%% ready'",
    ),
    "client": ("sleep 1000", "requires = own_port, unlogged\nrequired = Yes"),
    "queue": (
        "sh -c 'until rm restart.$SUPERVISOR_PROCESS_NAME; do sleep 0.2; done 2>&-'",
        "numprocs = 2\nprocess_name = queue_%(process_num)02d\nautorestart = true",
    ),
    "graceful": ("sh trapping TERM 'sleep 1; echo done >> job; exit'", "stopwaitsecs = 3600"),
    "reloading": ("sh trapping HUP 'echo reload >> reloads'", ""),
    "parent": ("sh parent", "killasgroup = true"),
    "console": ("sh -c 'while read line; do echo $line >> commands; done'", ""),
    "rotated": (
        "sh -c 'echo up; exec sh trapping USR1 \"echo again\"'",
        "stdout_logfile = %(here)s/rotated.log\nreadiness = log=up",
    ),
    "proxied": ("PYTHON %(here)s/proxy.py %(here)s/daemon.pid %(here)s/safe", ""),
    "plain_answers": ("sleep 1000", ""),
    "edited": ("sleep 1001", ""),
}
OTHER_SECTIONS: Final = """
[group:bench]
programs = front, back
FAILOVER
[program:front]
command = RUN sleep 1000
[program:back]
command = RUN sleep 1000

[fcgi-program:php]
command = RUN PYTHON -c "import socket; socket.socket(fileno=0).accept()[0].sendall(b'hello')"
socket = unix://%(here)s/php.sock
autorestart = true
FAILOVER

[program:missing]
command = %(here)s/venv/bin/gunicorn
FAILOVER

[eventlistener:mail]
command = PYTHON listener.py
events = PROCESS_STATE_BACKOFF, PROCESS_STATE_FATAL
"""
FILES: Final = {
    "on_request": '(until rm $1.go; do sleep 0.2; done 2>&-; sh -c "$2" >$1.out 2>&1) &\n'
    "exec sleep 1000",
    "deploy": "$CTL -s $INET_URL stop hook | cat; sleep 1; $CTL start hook | cat; echo deployed",
    "trapping": 'trap "$2" $1; touch $SUPERVISOR_PROCESS_NAME.up; while :; do sleep 0.1; done',
    "parent": "sh trapping TERM 'echo child >> stops; exit' & child=$!\n"
    "trap 'sleep 1; echo parent >> stops; kill $child; wait; exit' TERM; wait",
    "pool.py": """
import os, signal, time
signal.signal(signal.SIGINT, signal.SIG_IGN)
if not os.fork():
    while not os.path.exists("pool.stopping"):
        time.sleep(0.1)
    time.sleep(1)
    os._exit(0)
signal.signal(signal.SIGINT, lambda *_: open("pool.stopping", "w"))
print(file=open("pool.up", "w"))
print(os.wait()[1], file=open("pool.status", "w"))
""",
    "listener.py": """
import sys
while True:
    print("READY", flush=True)
    header = dict(word.split(":") for word in sys.stdin.readline().split())
    body = sys.stdin.read(int(header["len"]))
    if "processname:missing" in body:
        print(header["eventname"], file=open("heard", "a"))
    print("RESULT 2\\nOK", end="", flush=True)
""",
    "safe": "#!/bin/sh\nsleep 1000 & echo $! > daemon.pid; wait",
}


@pytest.fixture(scope="module", params=["plain", "failover"])
def site(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Site]:
    sections = [
        f"[program:{name}]\ncommand = RUN {command}\nFAILOVER\n{options}"
        for name, (command, options) in PROGRAMS.items()
    ]
    directory = tmp_path_factory.mktemp(request.param)
    (directory / "safe").touch(0o755)
    (directory / "proxy.py").symlink_to(Path(supervisor.__file__).with_name("pidproxy.py"))
    is_plain = request.param == "plain"
    with running_site(directory, [*sections, OTHER_SECTIONS], FILES, is_plain=is_plain) as made:
        yield made


def test_restart_button_restarts_its_own_program(site: Site) -> None:
    site.running("button")
    site.file("button.go").touch()
    assert site.lines("button.out", 2) == ["button: stopped", "button: started"]
    assert site.running("button", 2) == [False, True]


def test_deploy_hook_stops_and_starts_its_own_program(site: Site) -> None:
    site.running("hook")
    site.file("hook.go").touch()
    assert site.lines("hook.out", 3) == ["hook: stopped", "hook: started", "deployed"]
    assert site.running("hook", 2) == [False, True]


def test_background_loop_that_ignores_the_stop_signal_delays_no_restart(site: Site) -> None:
    site.running("wrapper")
    assert site.ctl("restart", "wrapper") == (0, ["wrapper: started", "wrapper: stopped"])


def test_pool_that_ignores_the_stop_signal_finishes_its_task(site: Site) -> None:
    site.running("pool")
    site.lines("pool.up")
    site.ctl("stop", "pool")
    assert site.lines("pool.status") == ["0"]


def test_worker_outlives_its_launcher(site: Site) -> None:
    site.host.wait_state("launcher", "EXITED")
    site.running("client")
    assert [alive(int(pid)) for pid in site.lines("worker")] == [True]


def test_listener_hears_of_a_missing_command(site: Site) -> None:
    wait_for(lambda: "PROCESS_STATE_FATAL" in site.lines("heard"))
    assert site.lines("heard")[0] == "PROCESS_STATE_BACKOFF"
    assert "can't find command" in site.host.wait_state("missing", "FATAL")["description"]


def test_own_port_and_missing_log_file_keep_no_client_down(site: Site) -> None:
    assert site.running("client") == [True]


def test_queue_workers_exit_to_load_new_code(site: Site) -> None:
    """Laravel's `queue:restart` and Symfony's `messenger:stop-workers` do this."""
    names = ("queue_00", "queue_01")
    for name in names:
        site.running(f"queue:{name}")
        site.file(f"restart.{name}").touch()
    assert [site.running(f"queue:{name}", 2) for name in names] == [[False, True]] * 2


def test_stop_waits_for_the_job_of_a_worker(site: Site) -> None:
    """Laravel Horizon asks for a `stopwaitsecs` above that of its longest job."""
    site.running("graceful")
    wait_for(site.file("graceful.up").exists)
    assert site.ctl("stop", "graceful") == (0, ["graceful: stopped"])
    assert site.file("job").read_text() == "done\n"


def test_hangup_reloads_a_server_in_place(site: Site) -> None:
    """Deployments of gunicorn use `supervisorctl signal`, or `kill` with `supervisorctl pid`."""
    site.running("reloading")
    wait_for(site.file("reloading.up").exists)
    assert site.ctl("signal", "HUP", "reloading") == (0, ["reloading: signalled"])
    site.lines("reloads")
    os.kill(int(site.ctl("pid", "reloading")[1][0]), signal.SIGHUP)
    assert site.lines("reloads", 2) == ["reload", "reload"]
    assert site.running("reloading") == [True]


def test_parent_stops_its_children_itself(site: Site) -> None:
    """Celery's example has `killasgroup`, so that only the parent gets the stop signal."""
    site.running("parent")
    wait_for(site.file("parent.up").exists)
    site.ctl("stop", "parent")
    assert site.lines("stops", 2) == ["parent", "child"]


def test_group_restart_starts_each_program_once(site: Site) -> None:
    """Frappe's `bench restart` names a group with a trailing colon."""
    names = ("bench:back", "bench:front")
    for name in names:
        site.running(name)
    lines = [f"{name}: {what}" for name in names for what in ("started", "stopped")]
    assert site.ctl("restart", "bench:") == (0, lines)
    assert [site.running(name, 2) for name in names] == [[False, True]] * 2


def test_server_reads_commands_from_its_input(site: Site) -> None:
    """Game servers are administered through `supervisorctl fg`."""
    site.running("console")
    site.host.rpc().supervisor.sendProcessStdin("console", "save-all\n")
    assert site.lines("commands") == ["save-all"]


def test_logrotate_and_clear_leave_a_working_log(site: Site) -> None:
    """logrotate renames the file, and sends SIGUSR2 to supervisord."""
    site.running("rotated")
    wait_for(site.file("rotated.up").exists)
    site.lines("rotated.log")
    site.file("rotated.log").rename(site.file("rotated.log.1"))
    os.kill(site.host.pid, signal.SIGUSR2)
    wait_for(site.file("rotated.log").exists)
    assert site.ctl("clear", "rotated") == (0, ["rotated: cleared"])
    site.ctl("signal", "USR1", "rotated")
    assert (site.lines("rotated.log.1"), site.lines("rotated.log")) == (["up"], ["again"])


def test_pidproxy_passes_the_stop_on_to_a_daemon(site: Site) -> None:
    """Supervisor's manual runs `mysqld_safe` in this way."""
    site.running("proxied")
    daemon = int(site.lines("daemon.pid")[0])
    wait_program(daemon, "sleep")
    assert site.ctl("stop", "proxied") == (0, ["proxied: stopped"])
    wait_for(lambda: not alive(daemon))


def test_fastcgi_worker_exits_after_its_requests(site: Site) -> None:
    """`php-cgi` does so after `PHP_FCGI_MAX_REQUESTS`."""
    for count in (1, 2):
        site.running("php", count)
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(str(site.file("php.sock")))
            assert client.recv(5) == b"hello"


def test_repeated_commands_give_the_answers_that_scripts_test(site: Site) -> None:
    """The modules of Ansible, Puppet and Salt read these texts and exit statuses."""
    name = "plain_answers"
    site.running(name)
    assert site.ctl("start", name) == (0, [f"{name}: ERROR (already started)"])
    assert site.ctl("status", name)[0] == 0
    assert site.ctl("stop", name) == (0, [f"{name}: stopped"])
    assert site.ctl("stop", name) == (0, [f"{name}: ERROR (not running)"])
    assert site.ctl("status", name)[0] == 3
    assert site.ctl("restart", name)[1] == [f"{name}: ERROR (not running)", f"{name}: started"]
    assert site.running(name, 2) == [False, True]


def test_reread_and_update_restart_only_the_edited_program(site: Site) -> None:
    """Most Fabric and Capistrano recipes end with these two commands."""
    site.running("edited")
    site.running("console")
    site.write(site.sections.replace("sleep 1001", "sleep 1002"))
    assert site.ctl("reread") == (0, ["edited: changed"])
    assert site.ctl("update") == (0, ["edited: stopped", "edited: updated process group"])
    assert (site.running("edited", 2), site.running("console")) == ([False, True], [True])
