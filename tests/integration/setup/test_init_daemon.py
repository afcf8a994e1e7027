"""`init`, `join` and `check` beside a running supervisord that differs from the shell."""

from __future__ import annotations

import hashlib
import http.client
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from supvisors.cli import main
from supvisors.cli.setup import supervisor_conf
from tests.support.cli.harness import RPC, TIMEOUT_S, check_one_line, run, write
from tests.support.cli.init import PLAIN, init, snapshot
from tests.support.cli.processes import NOBODY_ID, running
from tests.support.forked import run_forked
from tests.support.intruder import common_directory
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.plain_supervisord import CLIENT, DAEMON, SOCKET, launch, place, succeeded
from tests.support.messages import phrase
from tests.support.ports import free_port, internal_port

SECRET = "Tr0ub4dor"
LOGIN = f"username = u\npassword = {SECRET}\n"
HASHED = LOGIN.replace(SECRET, "{SHA}" + hashlib.sha1(SECRET.encode()).hexdigest())


@pytest.fixture
def host(tmp_path: Path) -> Iterator[LiveHost]:
    host = LiveHost(tmp_path)
    yield host
    host.clean()


def assert_signs_in(connection: http.client.HTTPConnection, link: str) -> None:
    """Assert that the server accepts this machine's name, and requires the link's ticket."""
    headers = {"Host": socket.gethostname(), "Content-Type": "application/json"}
    with closing(connection):
        connection.request("GET", "/api/v1/processes", headers=headers)
        assert json.load(connection.getresponse())["status"] == 401
        ticket = json.dumps({"ticket": link.strip().partition("#t=")[2]})
        connection.request("POST", "/api/v1/session", ticket, headers)
        assert "token" in json.load(connection.getresponse())


def test_suggested_commands_work_if_the_installation_is_not_on_the_path(tmp_path: Path) -> None:
    conf = tmp_path / "supervisord.conf"
    path = str(tmp_path / "empty")

    def paste(command: str) -> int:
        return subprocess.call(["/bin/sh", "-c", command], env={"PATH": path}, timeout=TIMEOUT_S)

    output = succeeded(init(conf, "--web", "off", *place(), PATH=path))
    (start,) = re.findall(r"or with '(.*)'", output)
    (invite,) = re.findall(r"(.*) \| ssh HOST", output)
    assert f"'{start}'" in run("status", "-c", conf, PATH=path).stderr

    assert paste(start) == 0
    pidfile = tmp_path / "supervisord.pid"
    pid = int(wait_for(lambda: pidfile.exists() and pidfile.read_text()))
    try:
        wait_for(lambda: paste(invite) == 0)

        output = succeeded(init(conf, "--web", "loopback", PATH=path))
        update, sign_in = re.findall(r"run '(.*)'", output)
        assert paste(update) == 0
        wait_for(lambda: paste(sign_in) == 0)
    finally:
        os.kill(pid, signal.SIGTERM)
        wait_for(lambda: not pidfile.exists())


def test_commands_use_the_daemons_variables_and_directory_and_the_web_ui_works(
    host: LiveHost, tmp_path: Path
) -> None:
    program = (
        "[program:a]\ncommand = sleep 99\nstdout_logfile = more/a\nstderr_logfile = ~/more/b\n"
    )
    write(tmp_path, program, "more/a.conf")
    login = LOGIN.replace(SECRET, "%(ENV_PASS)s")
    text = f"{SOCKET}{HASHED}{CLIENT}{login}[include]\nfiles = %(ENV_PARTS)s/*.conf\n"
    launch(host, text, PASS=SECRET, PARTS="more", HOME=str(tmp_path))
    port = internal_port()
    with socket.create_server(("127.0.0.1", port + 5)):  # the first choice for the web UI
        done = init(host.conf, "--reload", "--at", f"127.0.0.1:{port}")
    assert "supvisors ui" in succeeded(done)
    page = run("ui", "--no-browser", "-c", host.conf)
    assert f"ssh -L {port + 6}:127.0.0.1:{port + 6} " in page.stderr
    assert_signs_in(http.client.HTTPConnection("127.0.0.1", port + 6), page.stdout)
    assert (tmp_path / "supvisors.log").read_text()
    for command in ("check", "status"):
        succeeded(run(command, "-c", host.conf))


@pytest.mark.needs("openssl")
def test_join_and_a_second_init_serve_the_web_ui_on_the_network(host: LiveHost) -> None:
    launch(host, SOCKET + CLIENT.replace("//", "//%(here)s/"))
    succeeded(init(host.conf, "--reload", "--web", "off", "--name", "a", *place()))
    assert "http_" not in host.conf.read_text().partition("[supvisors]")[2]
    output = succeeded(init(host.conf, "--web", "network"))
    assert output.index("update supvisors supvisors_http") < output.index("supvisors ui")
    assert phrase("add each further host", "cli/commands/init.py") not in output
    check_one_line(init(host.conf, "--web", "off"), 1, "http_port")
    host.ctl("update", "supvisors", "supvisors_http")
    wait_for(lambda: run("ui", "--no-browser", "-c", host.conf).stdout.startswith("https:"))
    host.wait_ready()
    other = LiveHost(host.directory / "b")
    try:
        launch(other, f"[supervisord]\nidentifier = %(ENV_WHO)s\n{SOCKET}", WHO="b")
        line = succeeded(run("cluster", "invite", "-c", host.conf)).strip()
        words = (line, "--web", "network", "--reload", *place())
        assert "needs a witness" in succeeded(run("cluster", "join", *words, "-c", other.conf))
        link = succeeded(run("ui", "--no-browser", "-c", other.conf))
        url = urlsplit(link)
        assert (url.scheme, url.hostname) == ("https", socket.gethostname().lower())
        options = supervisor_conf.read(str(other.conf)).collected.options
        server = other.info("supvisors_http")["pid"]
        assert "Uid:\t0\t" not in Path(f"/proc/{server}/status").read_text()
        assert os.stat(options["http_key"]).st_mode & 0o777 == 0o600
        context = ssl.create_default_context(cafile=options["http_certificate"])
        with socket.create_connection(("127.0.0.2", url.port or 0)) as plain:
            context.wrap_socket(plain, server_hostname=url.hostname).close()
        assert_signs_in(http.client.HTTPSConnection("127.0.0.1", url.port, context=context), link)
    finally:
        other.clean()


def test_messages_do_not_show_the_daemons_variables(host: LiveHost) -> None:
    launch(host, SOCKET, PASS=SECRET)
    text = DAEMON + SOCKET + RPC + "[supvisors]\nloglevel = %(ENV_PASS)s\n"
    for option in ("priority", "stopsignal", "autorestart", "user"):
        text += f"[program:{option}]\ncommand = a\n{option} = %(ENV_PASS)s\n"
    host.conf.write_text(text)
    for command in ("check", "check --json", "init", "keys show"):
        done = run(*command.split(), "-c", host.conf)
        output = done.stdout + done.stderr
        assert "ENV_PASS" in output
        assert phrase("not defined", "text/expansion.py") not in output
        assert SECRET.lower() not in output.lower()


def test_a_variable_in_the_shell_selects_another_instance_of_the_file(host: LiveHost) -> None:
    launch(host, "[unix_http_server]\nfile = %(here)s/%(ENV_WHICH)s.sock\n", WHICH="a")
    check_one_line(run("status", "-c", host.conf), 1, "a.sock", "plugin is not loaded")
    check_one_line(run("status", "-c", host.conf, WHICH="b"), 1, "b.sock", "cannot connect")


@pytest.mark.needs("root")
def test_root_ignores_the_process_of_a_user_who_does_not_control_the_file() -> None:
    with common_directory() as directory:
        conf = write(directory, f"{PLAIN}identifier = %(ENV_WHO)s\n")
        script = write(directory, "input()", "supervisord")
        command = ["/usr/bin/python3", str(script), "-c", str(conf)]
        with running(command, user=NOBODY_ID, group=NOBODY_ID, cwd="/", env={"WHO": "x"}) as poser:
            (directory / "pid").write_text(str(poser.pid))
            assert supervisor_conf.read(str(conf)).identifier == "supervisor"
            os.chown(conf, NOBODY_ID, NOBODY_ID)
            assert supervisor_conf.read(str(conf)).identifier == "x"


@pytest.mark.needs("root")
@pytest.mark.parametrize(
    "text",
    [
        "[include]\nfiles = %(ENV_HOME)s/*.ini",
        "[supvisors]\nstate_dir = %(ENV_HOME)s/state",
        "[supvisors]\nuser = %(ENV_WHO)s",
        "[supvisors]\nrules_file = rules.xml",
        "[supvisors]\nrules_files = /a.xml ~/b.xml",
        "[ctlplugin:a]\nsupervisor.ctl_factory = %(ENV_WHO)s:a",
        "[rpcinterface:a]\nsupervisor.rpcinterface_factory = %(ENV_WHO)s:a",
    ],
)
def test_supervisords_user_cannot_choose_what_root_imports_or_writes(text: str) -> None:
    with common_directory() as directory:
        base = f"{PLAIN}user = nobody\nidentifier = %(ENV_WHO)s\n"
        conf = write(directory, f"{base}[supvisors]\nrules_file = %(here)s/rules.xml")
        script = write(directory, "input()", "supervisord")
        command = ["/usr/bin/python3", str(script), "-c", str(conf)]
        forged = {"WHO": "x", "HOME": "/etc"}
        with running(command, user=NOBODY_ID, group=NOBODY_ID, cwd="/etc", env=forged):
            assert supervisor_conf.read(str(conf)).identifier == "x"
            conf.write_text(base + text)
            assert supervisor_conf.read(str(conf)).daemon is None


def test_commands_find_a_daemon_that_has_left_its_start_directory(tmp_path: Path) -> None:
    text = DAEMON.replace("nodaemon = true", "directory = /\nidentifier = %(ENV_WHO)s")
    conf = write(tmp_path, text + SOCKET + CLIENT)
    command = [sys.executable, "-m", "supervisor.supervisord", "-c", conf.name]
    subprocess.run(command, cwd=tmp_path, env={"PWD": str(tmp_path), "WHO": "a"}, check=True)
    pidfile = tmp_path / "supervisord.pid"
    wait_for(lambda: pidfile.exists() and pidfile.read_text())
    try:
        check_one_line(init(conf), 1, "would exit on a reload", "absolute path")
        check_one_line(run("status", "-c", conf), 1, "plugin is not loaded")
    finally:
        os.kill(int(pidfile.read_text()), signal.SIGTERM)
        wait_for(lambda: not pidfile.exists())


def test_check_looks_for_a_check_command_in_the_daemons_directory(host: LiveHost) -> None:
    launch(host, SOCKET)
    write(host.directory, "", "app/ping").chmod(0o755)
    rule = '<program name="a"><liveness exec="ping"/></program>'
    write(host.directory, f'<root><application name="a">{rule}</application></root>', "r.xml")
    text = "[supvisors]\nrules_file = r.xml\n[supvisors_check:ping]\ncommand = ./ping\n"
    host.conf.write_text(f"{DAEMON}{SOCKET}{RPC}{text}[program:a]\ncommand = a\ndirectory = app")
    missing = phrase("command is missing", "cli/setup/health_checks.py")
    assert missing not in succeeded(run("check", "-c", host.conf))


def test_ordinary_values_of_the_daemons_variables_do_not_garble_messages(host: LiveHost) -> None:
    launch(host, SOCKET, A="supervisord", B="--log level --valid option", C="supv")
    text = "[program:a]\ncommand = a %(ENV_A)s %(ENV_B)s %(ENV_C)s\n[supvisors]\nlog_level = 1\n"
    host.conf.write_text(DAEMON + SOCKET + RPC + text)
    output = run("check", "-c", host.conf).stdout
    assert "unknown option" in output
    assert "ENV_" not in output


@pytest.mark.needs("root")
def test_an_unprivileged_supervisord_gets_a_socket_and_a_log_that_it_can_write() -> None:
    with common_directory() as directory:
        directory.chmod(0o755)
        (own := directory / "run").mkdir()
        os.chown(own, NOBODY_ID, NOBODY_ID)
        text = f"[supervisord]\nuser = nobody\npidfile = {own}/pid\nlogfile = {directory}/log\n"
        shown = succeeded(init(write(directory, text), "--dry-run"))
    assert f"file = {own}/supervisor.sock" in shown
    assert f"logfile = {shown.partition('state_dir = ')[2].split()[0]}/supvisors.log" in shown


def test_init_changes_nothing_if_supvisors_would_not_work_after_the_reload(host: LiveHost) -> None:
    def assert_rejected(text: str, fact: str, *words: str) -> None:
        host.conf.write_text(DAEMON + text)
        before = snapshot(host.directory)  # it includes supervisord's log, which shows a reload
        check_one_line(init(host.conf, "--reload", *words, PATH="/none"), 1, fact)
        assert snapshot(host.directory) == before

    port = free_port()
    inet = f"[inet_http_server]\nport = 127.0.0.1:{port}\n{LOGIN}"
    inet += f"[supervisorctl]\nserverurl = http://localhost:{port}\n"
    launch(host, SOCKET + LOGIN + inet)
    assert_rejected(SOCKET + LOGIN + CLIENT, "password")
    assert_rejected(SOCKET + HASHED, "plain text")
    assert_rejected(inet + LOGIN.lower(), "[inet_http_server]")
    assert_rejected(SOCKET + CLIENT.replace("supervisor.sock", "other"), "serverurl")
    assert_rejected(inet + LOGIN, "openssl", "--web", "network")
    with socket.create_server(("127.0.0.1", taken := internal_port())):
        assert_rejected(inet + LOGIN, str(taken), "--at", f"127.0.0.1:{taken}")
    rule = '<program name="a"><addresses>elsewhere</addresses></program>'
    rules = f'<root><application name="a">{rule}</application></root>'
    file = write(host.directory, rules, "supvisors-rules.xml")
    assert_rejected(inet + LOGIN, "elsewhere", *place())
    file.unlink()
    assert "tokens add" in succeeded(init(host.conf, "--reload", *place()))


def _main_without_uvicorn() -> None:
    sys.modules["uvicorn"] = None  # type: ignore[assignment]
    main()


def test_the_web_ui_stays_disabled_without_the_http_extra(tmp_path: Path) -> None:
    conf = write(tmp_path, PLAIN)
    argv = ["supvisors", "init", "--yes", "-c", str(conf)]
    asked = run_forked(_main_without_uvicorn, [*argv, "--web", "loopback"], timeout_s=TIMEOUT_S)
    check_one_line(asked, 1, "uvicorn", "no file was changed")
    done = run_forked(_main_without_uvicorn, argv, timeout_s=TIMEOUT_S)
    assert (done.returncode, "http_port" in conf.read_text()) == (0, False)
    assert "--web loopback" in done.stderr
