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

from tests.integration.habits.supervisord import LONG_STOP_S, Supervisord, running_supervisord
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
        print(header["eventname"], file=open("received", "a"))
    print("RESULT 2\\nOK", end="", flush=True)
""",
    "safe": "#!/bin/sh\nsleep 1000 & echo $! > daemon.pid; wait",
}


@pytest.fixture(scope="module", params=["plain", "failover"])
def supervisord(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Supervisord]:
    sections = [
        f"[program:{name}]\ncommand = RUN {command}\nFAILOVER\n{options}"
        for name, (command, options) in PROGRAMS.items()
    ]
    directory = tmp_path_factory.mktemp(request.param)
    (directory / "safe").touch(0o755)
    (directory / "proxy.py").symlink_to(Path(supervisor.__file__).with_name("pidproxy.py"))
    is_plain = request.param == "plain"
    with running_supervisord(
        directory, [*sections, OTHER_SECTIONS], FILES, is_plain=is_plain
    ) as made:
        yield made


def test_restart_button_restarts_its_own_program(supervisord: Supervisord) -> None:
    supervisord.running("button")
    supervisord.file("button.go").touch()
    assert supervisord.lines("button.out", 2) == ["button: stopped", "button: started"]
    assert supervisord.running("button", 2) == [False, True]


def test_deploy_hook_stops_and_starts_its_own_program(supervisord: Supervisord) -> None:
    supervisord.running("hook")
    supervisord.file("hook.go").touch()
    assert supervisord.lines("hook.out", 3) == ["hook: stopped", "hook: started", "deployed"]
    assert supervisord.running("hook", 2) == [False, True]


def test_background_loop_that_ignores_the_stop_signal_delays_no_restart(
    supervisord: Supervisord,
) -> None:
    supervisord.running("wrapper")
    assert supervisord.ctl("restart", "wrapper") == (0, ["wrapper: started", "wrapper: stopped"])


def test_pool_that_ignores_the_stop_signal_finishes_its_task(supervisord: Supervisord) -> None:
    supervisord.running("pool")
    supervisord.lines("pool.up")
    supervisord.ctl("stop", "pool")
    assert supervisord.lines("pool.status") == ["0"]


def test_worker_outlives_its_launcher(supervisord: Supervisord) -> None:
    supervisord.host.wait_state("launcher", "EXITED")
    supervisord.running("client")
    assert [alive(int(pid)) for pid in supervisord.lines("worker")] == [True]


def test_listener_hears_of_a_missing_command(supervisord: Supervisord) -> None:
    wait_for(lambda: "PROCESS_STATE_FATAL" in supervisord.lines("received"))
    assert supervisord.lines("received")[0] == "PROCESS_STATE_BACKOFF"
    assert "can't find command" in supervisord.host.wait_state("missing", "FATAL")["description"]


def test_own_port_and_missing_log_file_keep_no_client_down(supervisord: Supervisord) -> None:
    assert supervisord.running("client") == [True]


def test_queue_workers_exit_to_load_new_code(supervisord: Supervisord) -> None:
    """Laravel's `queue:restart` and Symfony's `messenger:stop-workers` do this."""
    names = ("queue_00", "queue_01")
    for name in names:
        supervisord.running(f"queue:{name}")
        supervisord.file(f"restart.{name}").touch()
    assert [supervisord.running(f"queue:{name}", 2) for name in names] == [[False, True]] * 2


def test_stop_waits_for_the_job_of_a_worker(supervisord: Supervisord) -> None:
    """Laravel Horizon asks for a `stopwaitsecs` above that of its longest job."""
    supervisord.running("graceful")
    wait_for(supervisord.file("graceful.up").exists)
    assert supervisord.ctl("stop", "graceful") == (0, ["graceful: stopped"])
    assert supervisord.file("job").read_text() == "done\n"


def test_hangup_reloads_a_server_in_place(supervisord: Supervisord) -> None:
    """Deployments of gunicorn use `supervisorctl signal`, or `kill` with `supervisorctl pid`."""
    supervisord.running("reloading")
    wait_for(supervisord.file("reloading.up").exists)
    assert supervisord.ctl("signal", "HUP", "reloading") == (0, ["reloading: signalled"])
    supervisord.lines("reloads")
    os.kill(int(supervisord.ctl("pid", "reloading")[1][0]), signal.SIGHUP)
    assert supervisord.lines("reloads", 2) == ["reload", "reload"]
    assert supervisord.running("reloading") == [True]


def test_parent_stops_its_children_itself(supervisord: Supervisord) -> None:
    """Celery's example has `killasgroup`, so that only the parent gets the stop signal."""
    supervisord.running("parent")
    wait_for(supervisord.file("parent.up").exists)
    supervisord.ctl("stop", "parent")
    assert supervisord.lines("stops", 2) == ["parent", "child"]


def test_group_restart_starts_each_program_once(supervisord: Supervisord) -> None:
    """Frappe's `bench restart` names a group with a trailing colon."""
    names = ("bench:back", "bench:front")
    for name in names:
        supervisord.running(name)
    lines = [f"{name}: {what}" for name in names for what in ("started", "stopped")]
    assert supervisord.ctl("restart", "bench:") == (0, lines)
    assert [supervisord.running(name, 2) for name in names] == [[False, True]] * 2


def test_server_reads_commands_from_its_input(supervisord: Supervisord) -> None:
    """Game servers are administered through `supervisorctl fg`."""
    supervisord.running("console")
    supervisord.host.rpc().supervisor.sendProcessStdin("console", "save-all\n")
    assert supervisord.lines("commands") == ["save-all"]


def test_logrotate_and_clear_leave_a_working_log(supervisord: Supervisord) -> None:
    """logrotate renames the file, and sends SIGUSR2 to supervisord."""
    supervisord.running("rotated")
    wait_for(supervisord.file("rotated.up").exists)
    supervisord.lines("rotated.log")
    supervisord.file("rotated.log").rename(supervisord.file("rotated.log.1"))
    os.kill(supervisord.host.pid, signal.SIGUSR2)
    wait_for(supervisord.file("rotated.log").exists)
    assert supervisord.ctl("clear", "rotated") == (0, ["rotated: cleared"])
    supervisord.ctl("signal", "USR1", "rotated")
    assert (supervisord.lines("rotated.log.1"), supervisord.lines("rotated.log")) == (
        ["up"],
        ["again"],
    )


def test_pidproxy_passes_the_stop_on_to_a_daemon(supervisord: Supervisord) -> None:
    """Supervisor's manual runs `mysqld_safe` in this way."""
    supervisord.running("proxied")
    daemon = int(supervisord.lines("daemon.pid")[0])
    wait_program(daemon, "sleep")
    assert supervisord.ctl("stop", "proxied") == (0, ["proxied: stopped"])
    wait_for(lambda: not alive(daemon))


def test_fastcgi_worker_exits_after_its_requests(supervisord: Supervisord) -> None:
    """`php-cgi` does so after `PHP_FCGI_MAX_REQUESTS`."""
    for count in (1, 2):
        supervisord.running("php", count)
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(str(supervisord.file("php.sock")))
            assert client.recv(5) == b"hello"


def test_repeated_commands_give_the_answers_that_scripts_test(supervisord: Supervisord) -> None:
    """The modules of Ansible, Puppet and Salt read these texts and exit statuses."""
    name = "plain_answers"
    supervisord.running(name)
    assert supervisord.ctl("start", name) == (0, [f"{name}: ERROR (already started)"])
    assert supervisord.ctl("status", name)[0] == 0
    assert supervisord.ctl("stop", name) == (0, [f"{name}: stopped"])
    assert supervisord.ctl("stop", name) == (0, [f"{name}: ERROR (not running)"])
    assert supervisord.ctl("status", name)[0] == 3
    assert supervisord.ctl("restart", name)[1] == [
        f"{name}: ERROR (not running)",
        f"{name}: started",
    ]
    assert supervisord.running(name, 2) == [False, True]


def test_reread_and_update_restart_only_the_edited_program(supervisord: Supervisord) -> None:
    """Most Fabric and Capistrano recipes end with these two commands."""
    supervisord.running("edited")
    supervisord.running("console")
    supervisord.write(supervisord.sections.replace("sleep 1001", "sleep 1002"))
    assert supervisord.ctl("reread") == (0, ["edited: changed"])
    assert supervisord.ctl("update") == (0, ["edited: stopped", "edited: updated process group"])
    assert (supervisord.running("edited", 2), supervisord.running("console")) == (
        [False, True],
        [True],
    )
