"""`supvisors stats`: shows the resource usage of hosts and of their programs.

If the statistics of a host are unavailable, the error is reported and the other hosts are still
shown.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final, TypedDict

import click
from rich.filesize import decimal

from supvisors.api.results import HostStatistics, ProcessStatistics
from supvisors.cli.command_table import top_level
from supvisors.cli.errors import FAILURE, SUCCESS, print_error, suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.remote.names import (
    check_names,
    expand,
    filter_argument,
    json_option,
    matches_name,
    namespec_of,
)
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.tables import date_text, open_console, print_table
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.text.plain_text import json_text, printable

HOSTS_AT_A_TIME: Final = 16
_HOST_TITLES: Final = ("CPU", "MEMORY", "LOAD", "FULLEST DISK", "READ, WRITTEN", "RECEIVED, SENT")


class _Usage(TypedDict, total=False):
    host: HostStatistics
    processes: list[ProcessStatistics]
    history: list[HostStatistics]
    error: str


@top_level("Monitor", 50)
@filter_argument
@click.option(
    "--history",
    is_flag=True,
    help="Show the last ten minutes for each host. This needs the HTTP server.",
)
@json_option
@conf_option
def stats(
    names: Sequence[str] = (), history: bool = False, as_json: bool = False, conf: str | None = None
) -> int:
    """Show the CPU, memory, disk and network usage.

    By default, all RUNNING hosts and their programs are shown. The figures of a program include its
    child processes. CPU usage is a percentage of one processor for a program, and of all
    processors for a host.
    """
    agent = server.connect(conf)
    names = expand(agent, names)
    hosts = _hosts(agent, names)

    def is_selected(host: str, namespec: str) -> bool:
        return not names or host in names or any(matches_name(name, namespec) for name in names)

    def measure(name: str) -> _Usage:
        try:
            if history:
                return {"history": agent.get_statistics_history(name)["host"]}
            return {
                "host": agent.get_host_statistics(name),
                "processes": [
                    each
                    for each in agent.get_process_statistics(name)
                    if is_selected(name, each["namespec"])
                ],
            }
        except CommandError as error:
            return {"error": str(error)}

    with ThreadPoolExecutor(HOSTS_AT_A_TIME) as pool:
        found = dict(zip(hosts, pool.map(measure, hosts), strict=True))
    with suppress_broken_pipe():
        if as_json:
            print(json_text(found, indent=2))
        elif names and not hosts:
            print(printable(f"not running on any host: {', '.join(names)}"))
        else:
            _print_tables(found)
    errors = dict.fromkeys(each["error"] for each in found.values() if "error" in each)
    for text in errors:
        print_error(text)
    return FAILURE if errors else SUCCESS


def _hosts(agent: AgentClient, names: list[str]) -> list[str]:
    """Return the named hosts and those that run the named programs; by default, all RUNNING."""
    known = agent.get_all_addresses_info()
    if not names:
        return [body["address_name"] for body in known if body["statename"] == "RUNNING"]
    all_hosts = {body["address_name"] for body in known}
    hosts = [name for name in names if name in all_hosts]
    if programs := [name for name in names if name not in all_hosts]:
        status = agent.get_status()
        check_names(status, either=programs)
        for body in status["processes"]:
            if any(matches_name(name, namespec_of(body)) for name in programs):
                hosts += body["addresses"]
    return list(dict.fromkeys(hosts))


def _print_tables(found: Mapping[str, _Usage]) -> None:
    console = open_console()
    history_rows = (
        (name, date_text(sample["date_ms"]), *_cells(sample))
        for name, each in found.items()
        for sample in each.get("history", ())
    )
    print_table(console, ("HOST", "TIME", *_HOST_TITLES), history_rows, is_first=True)
    hosts = ((name, *_cells(each["host"])) for name, each in found.items() if "host" in each)
    print_table(console, ("HOST", *_HOST_TITLES), hosts, is_first=True)
    processes = (
        (
            p["namespec"],
            name,
            str(p["pid"]),
            f"{p['cpu_percent']:.1f} %",
            decimal(p["memory_bytes"]),
            str(p["children"]),
        )
        for name, each in found.items()
        for p in each.get("processes", ())
    )
    print_table(console, ("PROCESS", "HOST", "PID", "CPU", "MEMORY", "CHILDREN"), processes)


def _cells(host: HostStatistics) -> Iterator[str]:
    def cell(key: str, text: str) -> str:
        return "?" if key in host["unavailable"] else text

    yield cell("cpu_percent", f"{host['cpu_percent']:.1f} %")
    memory = f"{decimal(host['memory_used_bytes'])} of {decimal(host['memory_total_bytes'])}"
    yield cell("memory_used_bytes", memory)
    yield cell("load", " ".join(f"{load:.2f}" for load in host["load"]))
    disks = [(100 * d["used_bytes"] / (d["total_bytes"] or 1), d["path"]) for d in host["disks"]]
    yield "{:.0f} % of {}".format(*max(disks)) if disks else ""
    disk = _rates(host["disk_read_bytes_per_s"], host["disk_written_bytes_per_s"])
    yield cell("disk_read_bytes_per_s", disk)
    network = _rates(host["network_received_bytes_per_s"], host["network_sent_bytes_per_s"])
    yield cell("network_received_bytes_per_s", network)


def _rates(*bytes_per_s: int) -> str:
    return ", ".join(f"{decimal(each)}/s" for each in bytes_per_s)
