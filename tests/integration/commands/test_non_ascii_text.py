"""Non-ASCII names, output and errors pass through both kinds of HTTP server.

Supervisor counts characters instead of bytes for the length of a deferred response (fact 18), and
XML cannot represent most control characters. Neither may truncate a response or cause a misleading
error.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any
from xmlrpc.client import Fault, ServerProxy

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK, cluster
from tests.support.live.harness import BASE, LiveHost, OneCallTransport, wait_for
from tests.support.messages import assert_mentions
from tests.support.ports import free_port

#: Program output with a degree sign, a colour, a NUL, Latin-1 and the end of a CDATA section.
WRITTEN = "21 °C\n\x1b[31mred\x1b[0m\nnul\0nul\n".encode() + "été\n".encode("latin-1") + b"a]]>&b\n"
READ = "21 °C\n␛[31mred␛[0m\nnul␀nul\n\ufffdt\ufffd\na]]>&b\n"
NAMES = ("un", "deux", "trois", "quatre", "cinq", "six", "sept", "huit")


@pytest.fixture(scope="module")
def station(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[LiveHost, str]]:
    """A host `größe` with more than eight programs, one of them `caméra`; its URL over TCP."""
    directory = tmp_path_factory.mktemp("host")
    directory.joinpath("written").write_bytes(WRITTEN)
    host = LiveHost(directory)
    port = free_port()
    idle = "".join(f"[program:{name}]\ncommand = cat\nautostart = false\n" for name in NAMES)
    host.write(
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
        f"address_list = größe\nevent_port = {host.event_port}\nstate_dir = %(here)s/state\n",
        base=BASE.replace("identifier = alpha", "identifier = größe"),
    )
    try:
        host.start()
        log = directory / "log"
        wait_for(lambda: log.exists() and log.read_bytes() == WRITTEN, "it has written")
        yield host, f"http://127.0.0.1:{port}"
    finally:
        host.clean()


@pytest.fixture(params=["unix", "inet"])
def proxy(station: tuple[LiveHost, str], request: pytest.FixtureRequest) -> Any:
    """One of its HTTP servers."""
    host, url = station
    if request.param == "unix":
        return host.rpc()
    return ServerProxy("http://127.0.0.1", transport=OneCallTransport("me", "secret", url))


def test_non_ascii_host_and_program_names_pass_through_xml_rpc(proxy: Any) -> None:
    assert proxy.supvisors.get_master_address() == "größe"
    [process] = proxy.supvisors.get_process_info("caméra")
    assert (process["process_name"], process["addresses"]) == ("caméra", ["größe"])
    assert proxy.supvisors.get_status()["master"] == "größe"


def test_tail_replaces_control_characters_and_invalid_utf8(proxy: Any) -> None:
    assert proxy.supvisors.tail_process("caméra") == READ


def test_fault_text_keeps_non_ascii_names(proxy: Any) -> None:
    with pytest.raises(Fault) as error:
        proxy.supvisors.why("caméro")
    output = error.value.faultString
    assert output.startswith("BAD_NAME: ")
    assert "'caméro'" in output
    assert output.endswith("'caméra'?")


def test_multicall_returns_non_ascii_results_and_faults(proxy: Any) -> None:
    methods = {"get_master_address": [], "tail_process": ["caméra"], "why": ["caméro"]}
    calls = [{"methodName": f"supvisors.{each}", "params": methods[each]} for each in methods]
    master, end, error = proxy.system.multicall(calls)
    assert (master, end) == ("größe", READ)
    assert "'caméro'" in error["faultString"]


def test_supervisors_deferred_responses_keep_non_ascii_names(proxy: Any) -> None:
    """The plugin's fix also applies to Supervisor's own calls, such as `stop all`."""
    stopped = proxy.supervisor.stopProcessGroup("caméra")
    assert [each["name"] for each in stopped] == ["caméra"]
    assert proxy.supervisor.startProcess("caméra") is True


@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("status", ["größe", "caméra:caméra"]),
        ("why caméra", ["caméra:caméra", "on größe"]),
        ("why caméra", ["größe", "RUNNING"]),
        ("tail caméra", [READ]),
        ("restart caméra:caméra", ["caméra:caméra is restarted"]),
    ],
)
def test_command_line_handles_non_ascii_names_and_output(
    station: tuple[LiveHost, str], command: str, words: list[str]
) -> None:
    done = run(*command.split(), "-c", station[0].conf)
    assert (done.returncode, done.stderr) == (0, "")
    for word in words:
        assert word in done.stdout


def test_unknown_name_error_lists_known_names_on_a_host_with_many_programs(
    station: tuple[LiveHost, str],
) -> None:
    done = run("why", "TYPO", "-c", station[0].conf)
    assert done.returncode == 1
    assert done.stderr.startswith("supvisors: ")
    assert_mentions(done.stderr, "'TYPO'", "known: ")


def test_non_ascii_names_and_output_pass_between_hosts(tmp_path: Path) -> None:
    """One host queries, tails and stops a process of the other host."""
    programs = """
    [program:caméra]
    command = sh -c "printf '21 °C \\\\033[31m'; exec sleep 1000"
    startsecs = 0
    autostart = false
    """
    with cluster(tmp_path, names=("größe", "bêta"), options=QUICK, programs=programs) as hosts:
        hosts.start()
        hosts.by_name["bêta"].rpc().supervisor.startProcess("caméra")
        hosts.wait_consistent()
        here = hosts.by_name["größe"].rpc().supvisors
        assert here.get_process_info("caméra")[0]["addresses"] == ["bêta"]
        assert wait_for(lambda: here.tail_process("caméra"), "it writes") == "21 °C ␛[31m"
        assert here.stop_process("caméra") is True
        assert hosts.by_name["bêta"].info("caméra")["statename"] == "STOPPED"
