"""The exact texts of the manual's recipes, with Debian's programs on three private Debian hosts.

The recipes share one cluster and go through each fault at the same time, because most of the time
is spent waiting. The tests therefore depend on their order.
"""

from __future__ import annotations

import io
import re
import tarfile
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

import psutil
import pytest

from tests.release.drill.events import freeze
from tests.release.drill.observer import status_of, supervised_pids
from tests.support.debian.checkout import form_cluster, recipes_root
from tests.support.debian.hosts import Host, debian_hosts
from tests.support.debian.pages import run_page, sections
from tests.support.docs.pages import chapter
from tests.support.live.harness import alive, wait_for

pytestmark = [
    pytest.mark.needs("netns", "mmdebstrap", "debian-12"),
    pytest.mark.timeout(1800),
    pytest.mark.long("live-long"),
]

T = TypeVar("T")
Hosts = Mapping[str, Host]

PAGE = chapter("recipes-and-secrets.md", "Recipes")
INTRODUCTION, *RECIPES = sections(PAGE).values()
FILE_BLOCK = re.compile(r"^```(?!sh)\w+\n(.*?)^```$", re.M | re.S)
#: The slowest recovery, that of a hung Celery worker, takes about four minutes.
RECOVERY_S = 600.0

PSQL = "runuser -u postgres -- psql -Atq"
LIST_PROGRAMS = "ps -o args= -u postgres,redis,www-data,tomcat"
CURL = "curl --silent --show-error --fail"
#: For each program, the command of a client and a text in the correct response.
CLIENTS = {
    "postgresql": (f"{PSQL} -c 'select 6 * 7'", "42"),
    "redis": ("redis-cli -e set order 1", "OK"),
    "nginx": (f"{CURL} http://$HOSTNAME/", "Welcome to nginx"),
    "gunicorn": (f"{CURL} -H 'Host: shop.example.com' $HOSTNAME:8000/admin/login/", "Django"),
    "celery": ("python3 -c 'from shop.celery import add; print(add.delay(40, 2).get())'", "42"),
    "tomcat": (f"{CURL} http://$HOSTNAME:8080/", "It works"),
}

#: The reader's project. The worker and Redis always get the same host, the first that is running.
PROJECT = """
cd /srv
django-admin startproject shop
echo 'DEBUG = False; ALLOWED_HOSTS = ["shop.example.com"]' >>shop/shop/settings.py
cat >shop/shop/celery.py <<END
from celery import Celery
app = Celery("shop", broker="redis://127.0.0.1", backend="redis://127.0.0.1")
@app.task
def add(one, other):
    return one + other
END
"""
#: The reader's data. Redis responds with LOADING for ten seconds after each start.
DATA = """
install -d -o postgres /srv/shared/postgresql
runuser -u postgres -- /usr/lib/postgresql/15/bin/initdb --no-sync /srv/shared/postgresql
redis-cli -e config set rdbcompression no
seq -f 'setrange key%g 1024 x' 100 | redis-cli -e
cat >>/etc/redis/redis.conf <<END
rdbcompression no
key-load-delay 100000
loading-process-events-interval-bytes 1024
END
"""


def concurrently(function: Callable[[T], object], items: Iterable[T]) -> None:
    """Call a function for all items at the same time, and report every failure."""
    with ThreadPoolExecutor(len(CLIENTS)) as pool:
        calls = [pool.submit(function, item) for item in items]
    if errors := [error for call in calls if (error := call.exception())]:
        raise BaseExceptionGroup(f"{len(errors)} of {len(calls)} failed", errors)


def follow_recipes(host: Host) -> None:
    """Run the shell blocks, and append each other block to the file that its first line names."""
    host.run(PROJECT)
    for recipe in RECIPES:
        run_page(host, recipe)
        for text in FILE_BLOCK.findall(recipe):
            (path,) = re.findall(r"/\S+", text.splitlines()[0])
            host.run(f"mkdir -p $(dirname {path}); cat >>{path}", stdin=text.encode())


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hosts]:
    directory = tmp_path_factory.mktemp("recipes")
    with debian_hosts(directory, ("alpha", "beta", "gamma"), root=recipes_root()) as hosts:
        alpha = hosts["alpha"]
        form_cluster(hosts)
        alpha.run(DATA)
        concurrently(follow_recipes, hosts.values())
        run_page(alpha, INTRODUCTION)
        yield hosts


def wait_until(condition: Callable[[], object], what: str, host: Host, program: str) -> None:
    logs = f"/var/log/supervisor/{{supervisord,supvisors,{program}}}*"
    script = f"set +e; supvisors why {program}; ps -eHo pid,stat,user,args; tail -n 40 {logs}"
    wait_for(condition, lambda: f"{program}: {what}\n{host.attempt(script)[1]}", RECOVERY_S, 1.0)


def processes(host: Host, program: str) -> list[psutil.Process]:
    """Return the main process of a running program, followed by its descendants."""
    inner_pid = host.run(f"supervisorctl pid {program}")
    for pid in supervised_pids(host):
        with suppress(OSError):  # the process has exited
            status = Path(f"/proc/{pid}/status").read_text()
            if re.search(rf"^NSpid:.*\s{inner_pid}$", status, re.M):
                main = psutil.Process(pid)
                return [main, *main.children(recursive=True)]
    raise AssertionError(f"{program} does not run on {host.name}")


def is_ready(host: Host, program: str) -> bool:
    return any(
        (each["process_name"], each["address"], each["statename"]) == (program, host.name, "READY")
        for each in status_of(host).get("health", ())
    )


def expect_service(host: Host, program: str) -> None:
    """Wait until the program is shown as READY. The client's first attempt must then succeed."""
    wait_until(lambda: is_ready(host, program), f"READY on {host.name}", host, program)
    command, response = CLIENTS[program]
    assert response in host.run(f"cd /srv/shop; timeout 120 {command}")


def expect_exit(host: Host, program: str, old: list[psutil.Process]) -> None:
    def have_exited() -> bool:
        return not any(process.is_running() and alive(process.pid) for process in old)

    wait_until(have_exited, "the exit of all old processes", host, program)


def expect_replacement(host: Host, program: str, old: list[psutil.Process]) -> None:
    expect_exit(host, program, old)
    # Until then, READY could still refer to the old process.
    host.wait_for(f"supervisorctl status {program} | grep RUNNING", RECOVERY_S)
    expect_service(host, program)


def test_programs_serve_clients_as_soon_as_they_are_ready(hosts: Hosts) -> None:
    assert re.findall(r"^\[program:(\w+)\]", PAGE, re.M) == list(CLIENTS)
    concurrently(lambda program: expect_service(hosts["alpha"], program), CLIENTS)


def test_recipes_cause_no_warning(hosts: Hosts) -> None:
    alpha = hosts["alpha"]
    assert "warning" not in alpha.run("supvisors check")
    wait_for(lambda: status_of(alpha).get("warnings") == [], lambda: str(status_of(alpha)))


def test_only_the_main_process_of_nginx_runs_as_root(hosts: Hosts) -> None:
    for program in CLIENTS:
        main, *children = processes(hosts["alpha"], program)
        assert (main.uids().real == 0) == (program == "nginx")
        for child in children:
            with suppress(psutil.NoSuchProcess):
                assert child.uids().real != 0


def test_hung_programs_are_replaced_with_all_their_processes(hosts: Hosts) -> None:
    alpha = hosts["alpha"]

    def hang(program: str) -> None:
        old = processes(alpha, program)
        # Unlike gunicorn and Celery, nginx does not replace hung workers by itself.
        freeze(alpha, old[1:] if program == "nginx" else old)
        expect_replacement(alpha, program, old)

    concurrently(hang, CLIENTS)


def test_crashed_programs_are_replaced_with_all_their_processes(hosts: Hosts) -> None:
    alpha = hosts["alpha"]
    old = {program: processes(alpha, program) for program in CLIENTS}
    for main, *_ in old.values():
        main.kill()
    concurrently(lambda program: expect_replacement(alpha, program, old[program]), CLIENTS)


def test_programs_move_after_a_power_cut_and_only_shared_data_survives(hosts: Hosts) -> None:
    alpha, beta, gamma = hosts.values()
    alpha.run(f"{PSQL} -c 'create table orders as select 42'")
    assert alpha.run("redis-cli exists key1") == "1"
    for host in beta, gamma:
        assert not host.attempt(LIST_PROGRAMS)[1]
    alpha.power_off()
    # The shared storage: beta gets the files as the power cut has left them.
    disk = io.BytesIO()
    with tarfile.open(fileobj=disk, mode="w") as tar:
        tar.add(alpha.written_files / "srv/shared", "shared")
    beta.run("tar -x --numeric-owner; mv shared /srv", stdin=disk.getvalue())

    concurrently(lambda program: expect_service(beta, program), CLIENTS)
    assert beta.run(f"cd /; {PSQL} -c 'table orders'") == "42"
    assert beta.run("redis-cli exists key1") == "0"
    assert not gamma.attempt(LIST_PROGRAMS)[1]


def test_programs_stop_without_sigkill_while_a_query_runs(hosts: Hosts) -> None:
    beta = hosts["beta"]
    beta.run(f"systemd-run {PSQL} -c 'select pg_sleep(3600)'")
    beta.wait_for(f"{PSQL} -c 'select wait_event from pg_stat_activity' | grep PgSleep")
    old = {program: processes(beta, program) for program in CLIENTS}
    beta.run("supvisors stop --all --yes")
    for program in CLIENTS:
        expect_exit(beta, program, old[program])
    assert "SIGKILL" not in beta.run("cat /var/log/supervisor/supervisord.log")


def test_busy_backend_is_killed_before_crashed_postgresql_starts_again(hosts: Hosts) -> None:
    host = next(host for host in hosts.values() if host.is_on)
    host.run("supvisors start postgresql")
    expect_service(host, "postgresql")
    # A backend has its own session, and notices the crash only when it waits.
    host.write("/srv/busy.sql", "do 'begin loop end loop; end'")
    host.run(f"systemd-run {PSQL} -f /srv/busy.sql")
    host.wait_for(f"{PSQL} -c 'select query from pg_stat_activity' | grep 'end loop'")
    old = processes(host, "postgresql")
    count_spawns = "grep -c 'spawned: .postgresql' /var/log/supervisor/supervisord.log"
    spawns = host.run(count_spawns)
    old[0].kill()
    host.wait_for(f"test $({count_spawns}) -gt {spawns}")
    assert not [process for process in old if alive(process.pid)]
    expect_replacement(host, "postgresql", old)
