"""Any text passes: names, identifiers, outputs and refusals, through both kinds of HTTP servers.

Supervisor counts the characters of a deferred answer where it sends bytes (fact 18), and XML has
no place for most control characters; neither may cut an answer, or be blamed on somebody else.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any
from xmlrpc.client import Fault, ServerProxy

import pytest

from tests.cli.harness import run
from tests.live.cluster import QUICK, cluster
from tests.live.harness import BASE, OneCallTransport, Site, wait_for
from tests.ports import free_port

#: What programs write: degrees, a colour, a NUL, latin-1, the end of a CDATA section.
WRITTEN = "21 °C\n\x1b[31mred\x1b[0m\nnul\0nul\n".encode() + "été\n".encode("latin-1") + b"a]]>&b\n"
READ = "21 °C\n␛[31mred␛[0m\nnul␀nul\n\ufffdt\ufffd\na]]>&b\n"
NAMES = ("un", "deux", "trois", "quatre", "cinq", "six", "sept", "huit")


@pytest.fixture(scope="module")
def station(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Site, str]]:
    """A host `größe` with more than eight programs, one of them `caméra`; its URL over TCP."""
    directory = tmp_path_factory.mktemp("site")
    directory.joinpath("written").write_bytes(WRITTEN)
    site = Site(directory)
    port = free_port()
    idle = "".join(f"[program:{name}]\ncommand = cat\nautostart = false\n" for name in NAMES)
    site.write(
        f"""
        [inet_http_server]
        port = 127.0.0.1:{port}
        username = me
        password = secret
        [program:caméra]
        command = sh -c 'cat written; exec sleep 1000'
        directory = %(here)s
        startsecs = 0
        stdout_logfile = %(here)s/log
        """.replace("        ", "")
        + idle,
        f"address_list = größe\nevent_port = {site.event_port}\nstate_dir = %(here)s/state\n",
        base=BASE.replace("identifier = alpha", "identifier = größe"),
    )
    try:
        site.start()
        log = directory / "log"
        wait_for(lambda: log.exists() and log.read_bytes() == WRITTEN, "it has written")
        yield site, f"http://127.0.0.1:{port}"
    finally:
        site.clean()


@pytest.fixture(params=["unix", "inet"])
def proxy(station: tuple[Site, str], request: pytest.FixtureRequest) -> Any:
    """One of its HTTP servers."""
    site, url = station
    if request.param == "unix":
        return site.rpc()
    return ServerProxy("http://127.0.0.1", transport=OneCallTransport("me", "secret", url))


def test_names(proxy: Any) -> None:
    assert proxy.supvisors.get_master_address() == "größe"
    [process] = proxy.supvisors.get_process_info("caméra")
    assert (process["process_name"], process["addresses"]) == ("caméra", ["größe"])
    assert proxy.supvisors.get_status()["master"] == "größe"


def test_outputs(proxy: Any) -> None:
    assert proxy.supvisors.tail_process("caméra") == READ


def test_refusals(proxy: Any) -> None:
    with pytest.raises(Fault) as refusal:
        proxy.supvisors.why("caméro")
    said = refusal.value.faultString
    assert said.startswith("BAD_NAME: no process is named 'caméro'; known: caméra:caméra, ")
    assert said.endswith(" …")


def test_several_calls_in_one(proxy: Any) -> None:
    methods = {"get_master_address": [], "tail_process": ["caméra"], "why": ["caméro"]}
    calls = [{"methodName": f"supvisors.{each}", "params": methods[each]} for each in methods]
    master, end, refusal = proxy.system.multicall(calls)
    assert (master, end) == ("größe", READ)
    assert "'caméro'" in refusal["faultString"]


def test_supervisors_own_deferred_answers(proxy: Any) -> None:
    """They are mended with ours: `supervisorctl stop all` is one."""
    stopped = proxy.supervisor.stopProcessGroup("caméra")
    assert [each["name"] for each in stopped] == ["caméra"]
    assert proxy.supervisor.startProcess("caméra") is True


@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("status", ["größe", "caméra:caméra"]),
        ("why caméra", ["caméra:caméra", "on größe"]),
        ("facts caméra", ["größe", "RUNNING"]),
        ("tail caméra", [READ]),
        ("restart caméra:caméra", ["caméra:caméra is restarted"]),
    ],
)
def test_commands(station: tuple[Site, str], command: str, words: list[str]) -> None:
    done = run(*command.split(), "-c", station[0].conf)
    assert (done.returncode, done.stderr) == (0, "")
    for word in words:
        assert word in done.stdout


def test_a_mistyped_name_on_a_site_of_many_names(station: tuple[Site, str]) -> None:
    done = run("why", "TYPO", "-c", station[0].conf)
    assert done.returncode == 1
    assert done.stderr.startswith("supvisors: no program or application is named 'TYPO'; known: ")


def test_from_host_to_host(tmp_path: Path) -> None:
    """What runs on one host is asked for, read and stopped on the other."""
    programs = """
    [program:caméra]
    command = sh -c "printf '21 °C \\\\033[31m'; exec sleep 1000"
    startsecs = 0
    autostart = false
    """
    with cluster(tmp_path, names=("größe", "bêta"), options=QUICK, programs=programs) as hosts:
        hosts.start()
        hosts.sites["bêta"].rpc().supervisor.startProcess("caméra")
        hosts.wait_true()
        here = hosts.sites["größe"].rpc().supvisors
        assert here.get_process_info("caméra")[0]["addresses"] == ["bêta"]
        assert wait_for(lambda: here.tail_process("caméra"), "it writes") == "21 °C ␛[31m"
        assert here.stop_process("caméra") is True
        assert hosts.sites["bêta"].info("caméra")["statename"] == "STOPPED"
