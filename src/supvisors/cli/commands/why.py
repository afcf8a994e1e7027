"""`supvisors why`: explains a process's state, and shows its details."""

from __future__ import annotations

# Only `--verbose` shows the rule.
__lazy_modules__ = ["supvisors.cli.commands.rules"]

import json
from collections.abc import Iterator, Sequence, Set
from typing import Final

import click
from rich.console import Console
from rich.text import Text

from supvisors.api.results import FactsBody, ProcessBody, WhyBody
from supvisors.cli.command_table import top_level
from supvisors.cli.commands.rules import describe_rule
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.remote.explanation import Explanation
from supvisors.cli.remote.names import (
    as_namespec,
    json_option,
    name_argument,
    namespec_of,
    with_group,
)
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.causes import is_last_known, missing_hosts
from supvisors.cli.show.console import BAD, GOOD, QUIET, STYLES
from supvisors.cli.show.health import health_text, is_health_shown, last_known_text, suspended_text
from supvisors.cli.show.tables import MS_PER_S, date_text, open_console, print_table, state_text
from supvisors.client.supervisord import AgentClient
from supvisors.domain.notice import with_details
from supvisors.text.plain_text import printable

_LABEL_WIDTH: Final = len("restarts")
#: The description of each intent (desired state) of a process.
_INTENT_TEXTS: Final = {
    "auto": "as the rules specify",
    "started": "started, and not stopped by an operator since",
    "stopped": "stopped, until an operator starts it",
    "disabled": "disabled, and cannot be started",
    "surplus": "scaled down, until an operator raises the count",
}


@top_level("Troubleshoot", 20, several=True)
@name_argument
@json_option
@conf_option
@click.option("--brief", is_flag=True, help="Show one line for each process of an application.")
@click.option(
    "--verbose", "-v", is_flag=True, help="Show the rule, hosts and changes of each process."
)
def why(
    name: str,
    as_json: bool = False,
    conf: str | None = None,
    brief: bool = False,
    verbose: bool = False,
) -> None:
    """Explain why an application or a program is in its current state.

    The output has a few lines: the state, its cause, what happens next, what you can do, and where
    the application would move if its host failed now. You can omit the group of a program whose
    name is unique.

    With --verbose or --json, each process is shown in turn: its rule, whether an operator has
    stopped or disabled it, the hosts on which it can start, and its recent state changes.

    One table has a line for each host that has the program. LAST EXIT and RAN FOR describe the last
    run that ended there. RESTARTS counts the restarts by autorestart and by health checks.
    """
    if brief:
        _why_briefly(name, as_json, conf)
        return

    agent = server.connect(conf)
    name = with_group(agent, name)
    if verbose or as_json:
        _why_in_detail(agent, name, as_json)
        return

    by_application: dict[str, list[ProcessBody]] = {}
    for process in agent.get_process_info(as_namespec(name)):
        by_application.setdefault(process["application_name"], []).append(process)
    with suppress_broken_pipe():
        for processes in by_application.values():
            _show_answer(open_console(), Explanation(agent, processes))


def _show_answer(console: Console, explanation: Explanation) -> None:
    console.print(Text(printable(explanation.state()), "bold"))

    previous = ""
    for label, text in dict.fromkeys(explanation.lines()):
        shown = "" if label == previous else f"{label}:"
        console.print(Text.assemble((f"{shown:{_LABEL_WIDTH + 2}}", QUIET), printable(text)))
        previous = label


def _why_in_detail(agent: AgentClient, name: str, as_json: bool) -> None:
    facts: dict[str, list[FactsBody]] = {}
    for each in agent.get_process_facts(as_namespec(name)):
        facts.setdefault(namespec_of(each), []).append(each)
    names = list(facts) or [name]
    if as_namespec(name).endswith(":*"):  # this includes the processes that no host reports
        names = list(map(namespec_of, agent.get_process_info(as_namespec(name))))
    reports = server.query_listed(agent.why, names)
    missing = set() if as_json else set(missing_hosts(agent.get_all_addresses_info()))
    with suppress_broken_pipe():
        for number, found in enumerate(reports):
            on_hosts = facts.get(found["namespec"], [])
            if as_json:
                print(json.dumps({**found, "facts": on_hosts}, indent=2))
                continue
            if number:
                print()
            show_why(open_console(), found, on_hosts, missing)


def _why_briefly(application: str, as_json: bool, conf: str | None) -> None:
    found = server.connect(conf).why_application(application)
    found.sort(key=lambda each: (each["start_sequence"] <= 0, each["start_sequence"]))
    rows = [(each["namespec"], str(each["start_sequence"]), each["why"]) for each in found]
    with suppress_broken_pipe():
        if as_json:
            print(json.dumps(found, indent=2))
        else:
            print_table(open_console(), ("PROCESS", "SEQUENCE", "WHY"), rows, is_first=True)


def show_why(
    console: Console, found: WhyBody, facts: Sequence[FactsBody], missing: Set[str]
) -> None:
    """Print why a process is in its state, where it can start, and its recent state changes.

    Args:
        missing: the hosts that do not respond.
    """
    state = state_text(found, is_bad=not found["expected_exit"])
    suspended = any(each["reason"] == "suspended" for each in found["slots"])
    if suspended:
        state = suspended_text(found["statename"])
    elif is_last_known(found["addresses"], missing):
        state = last_known_text(found["statename"])
    places = ", ".join(found["addresses"])
    console.print(
        Text.assemble(
            (printable(found["namespec"]), "bold"),
            "  ",
            state,
            f"  on {printable(places)}" if places else "",
        )
    )
    for label, text in why_lines(found):
        console.print(Text.assemble((f"{label:{_LABEL_WIDTH}}  ", QUIET), printable(text)))
    running_on = set(found["addresses"])
    _show_facts(console, facts, running_on if suspended else set(), running_on & missing)
    conditions = {"disabled": "yes, once it is enabled", "surplus": "yes, once it is scaled up"}
    may_start = conditions.get(found["wanted"], "yes")
    print_table(
        console,
        ("HOST", "CAN IT START THERE?"),
        (
            (
                place["address"],
                Text(printable(f"no: {place['address']} {place['refused']}"), BAD)
                if place["refused"]
                else Text(may_start, GOOD),
            )
            for place in found["places"]
        ),
    )
    print_table(
        console,
        ("WHEN", "HOST", "FROM", "TO", "WHY"),
        (
            (
                date_text(change["date_ms"]),
                change["address"],
                Text(change["from"], QUIET),
                Text(change["to"], STYLES.get(change["to"], "")),
                with_details(change["why"], change["details"]),
            )
            for change in found["transitions"]
        ),
    )


def why_lines(found: WhyBody) -> Iterator[tuple[str, str]]:
    """Yield `(label, text)` pairs for a process's desired and actual state, restarts and rule."""
    by = f" (by {found['wanted_by']}: {found['wanted_why']})" if found["wanted_by"] else ""
    if found["managed"] or found["wanted"] != "auto":
        yield "wanted", f"{_INTENT_TEXTS.get(found['wanted'], found['wanted'])}{by}"
    if (scale := found.get("scale")) and scale["count"] < scale["numprocs"]:
        yield "count", f"{scale['program']} is scaled to {scale['count']} of {scale['numprocs']}"
    if found["arguments"]:
        yield "args", found["arguments"]
    if found["decided"] and all(found["decided"] != slot["why"] for slot in found["slots"]):
        yield "decided", found["decided"]
    for slot in found["slots"]:
        prefix = f"{slot['replica']}: " if slot["replica"] else ""
        why = with_details(slot["why"], slot["details"])
        state = "suspended" if slot["reason"] == "suspended" else slot["state"].replace("_", " ")
        yield "state", f"{prefix}{state}: {why}"
        if slot["hint"]:
            yield "hint", slot["hint"]
    if not found["managed"] and not found["slots"] and found["wanted"] == "auto":
        yield "state", "unmanaged: only an operator, autostart or autorestart starts it"
    yield "restarts", str(found["restarts"])
    managed = (
        describe_rule(found["rule"])
        if found["managed"]
        else "none: its group does not have the option failover"
    )
    yield "rule", managed


def _state_of_copy(facts: FactsBody, suspended_on: Set[str], last_seen_on: Set[str]) -> Text:
    if facts["address"] in suspended_on:
        return suspended_text(facts["statename"])
    if facts["address"] in last_seen_on:
        return last_known_text(facts["statename"])

    health = facts["health"]
    if is_health_shown(facts["statename"], health):
        return health_text(facts["statename"], health)
    return state_text(facts, is_bad=not facts["expected"])


def _show_facts(
    console: Console, found: Sequence[FactsBody], suspended_on: Set[str], last_seen_on: Set[str]
) -> None:
    """Print a table of a process's state, pid, last exit and restart count on each host."""
    print_table(
        console,
        ("HOST", "STATE", "PID", "LAST EXIT", "RAN FOR", "RESTARTS", "SINCE", "WHY"),
        (
            (
                each["address"],
                _state_of_copy(each, suspended_on, last_seen_on),
                str(each["pid"] or ""),
                _describe_exit(each),
                _run_time(each["run_time_ms"]),
                str(each["restarts"]),
                date_text(each["event_time_ms"]),
                "; ".join(filter(None, (each["cause"], each["health_reason"]))),
            )
            for each in found
        ),
    )


def _describe_exit(each: FactsBody) -> str:
    """Describe how the last run ended."""
    if each["signal"] is not None:
        return f"signal {each['signal']}"
    if each["exit_code"] is not None:
        return f"code {each['exit_code']}"
    return each["spawn_error"]


def _run_time(run_time_ms: int | None) -> str:
    return f"{run_time_ms / MS_PER_S:.3f} s" if run_time_ms is not None else ""
