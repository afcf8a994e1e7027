"""`supvisors rules`: shows the active rules."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final, TypedDict

import click
from rich.console import Console
from rich.text import Text

from supvisors.api.results import (
    NO_LIMIT,
    NamedApplicationRule,
    NamedProcessRule,
    ProcessRuleBody,
    StrategiesBody,
)
from supvisors.cli.command_group import command_group
from supvisors.cli.command_table import top_level
from supvisors.cli.commands.rules_apply import apply_rules
from supvisors.cli.commands.rules_check import check_rules
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.remote.names import complete_name, is_process, json_option
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.console import QUIET
from supvisors.cli.show.tables import open_console, print_table
from supvisors.client.supervisord import AgentClient


@top_level("Set up", 40)
@command_group
def rules() -> None:
    """Show, check or change the rules of applications."""


rules.subcommand("check")(check_rules)
rules.subcommand("apply")(apply_rules)

#: The default values of a process rule, which the output omits.
_DEFAULTS: Final = {
    "addresses": ["*"],
    "instances": "one",
    "required": False,
    "wait_exit": False,
    "expected_loading": 0,
    "starting_failure_strategy": "ABORT",
    "running_failure_strategy": "CONTINUE",
    "restart_limit": NO_LIMIT,
    "extra_args": "all",
    "self_fence": 0,
    "readiness": {},
    "liveness": {},
    "memory_limit": "",
    "apart": "",
    "schedule": "",
    "timezone": "UTC",
    "requires": [],
}
#: The elements of an application that have no column, and their default values.
_APPLICATION_DEFAULTS: Final = {
    "failover": "",
    "restart_limit": NO_LIMIT,
    "distribution": "ALL_INSTANCES",
    "addresses": ["*"],
    "operational_status": "",
    "requires": [],
}


class _Rules(TypedDict):
    strategies: StrategiesBody
    applications: list[NamedApplicationRule]
    processes: list[NamedProcessRule]


@rules.subcommand("show")
@click.argument(
    "name",
    metavar="NAME",
    help="An application or a program. The default is all managed applications.",
    shell_complete=complete_name,
)
@json_option
@conf_option
def show(name: str = "", as_json: bool = False, conf: str | None = None) -> None:
    """Show the active rules, as loaded by the agent on this host."""
    agent = server.connect(conf)
    found = _fetch_rules(agent, name)
    with suppress_broken_pipe():
        if as_json:
            print(json.dumps(found, indent=2))
        elif not found["applications"] and not found["processes"]:
            print("no application is managed: no group has failover, and no rules file names one")
        else:
            console = open_console()
            show_rules(console, found)
            if not name:
                show_strategies(console, found["strategies"])


def _fetch_rules(agent: AgentClient, name: str) -> _Rules:
    """Fetch the configured strategies, and the rules for `name` or all managed applications."""
    applications: list[NamedApplicationRule] = []
    processes: list[NamedProcessRule] = []
    if is_process(name):
        processes = agent.get_process_rules(name)
    elif name:
        applications = [agent.get_application_rules(name)]
        processes = agent.get_process_rules(f"{name}:*")
    else:
        bodies = agent.get_all_applications_info()
        names = [body["application_name"] for body in bodies]
        every = [agent.get_application_rules(each) for each in names]
        applications = [each for each in every if each["managed"]]
    strategies = agent.get_strategies()
    return {"strategies": strategies, "applications": applications, "processes": processes}


def show_rules(console: Console, found: _Rules) -> None:
    """Print tables of the start order, stop order and strategies of applications and processes."""
    print_table(
        console,
        ("APPLICATION", "START", "STOP", "STRATEGY", "ON START FAILURE", "ON RUN FAILURE"),
        (
            (
                each["application_name"],
                *_sequences(each),
                each["starting_strategy"],
                *_failure_strategies(each),
            )
            if each["managed"]
            else (each["application_name"], Text("not managed", QUIET))
            for each in found["applications"]
        ),
        is_first=True,
    )
    print_table(
        console,
        ("APPLICATION", "RULE"),
        (
            (each["application_name"], text)
            for each in found["applications"]
            if (text := _application_values(each))
        ),
    )
    sources = ((each["application_name"], each["source"]) for each in found["applications"])
    print_table(console, ("APPLICATION", "SOURCE"), (row for row in sources if row[1]))
    print_table(
        console,
        ("PROCESS", "START", "STOP", "RULE"),
        (
            (
                f"{each['application_name']}:{each['process_name']}",
                *_sequences(each),
                _rule_cell(each),
            )
            for each in found["processes"]
        ),
        is_first=not found["applications"],
    )


def show_strategies(console: Console, found: StrategiesBody) -> None:
    """Print the values of `starting_strategy`, `conciliation_strategy` and `auto_fence`."""
    is_set = found["conciliation_strategy_is_set"]
    print_table(
        console,
        ("OPTION", "VALUE"),
        (
            ("starting_strategy", found["starting_strategy"]),
            ("conciliation_strategy", found["conciliation_strategy"] if is_set else "not set"),
            ("auto_fence", str(found["auto_fence"]).lower()),
        ),
    )


def _sequences(each: NamedApplicationRule | NamedProcessRule) -> tuple[str, str]:
    return str(each["start_sequence"]), str(each["stop_sequence"])


def _failure_strategies(each: NamedApplicationRule) -> tuple[str, str]:
    return each["starting_failure_strategy"], each["running_failure_strategy"]


def _rule_cell(each: NamedProcessRule) -> Text | str:
    return _non_default_values(each) if each["managed"] else Text("not managed", QUIET)


def describe_rule(rule: ProcessRuleBody) -> str:
    """Format a process rule as one line: its start and stop sequences and non-default values."""
    sequences = f"start_sequence {rule['start_sequence']}, stop_sequence {rule['stop_sequence']}"
    return ", ".join(filter(None, (sequences, _non_default_values(rule))))


def _application_values(rule: NamedApplicationRule) -> str:
    """Format the values of an application that have no column, and a `move_after` that is not 0."""
    parts = [_non_default_values(rule, _APPLICATION_DEFAULTS)]
    wait_s = rule["move_after"]
    if wait_s or rule["failover"]:
        parts.append(f"move_after {'never' if wait_s == NO_LIMIT else wait_s}")
    return ", ".join(filter(None, parts))


def _non_default_values(
    rule: Mapping[str, object], defaults: Mapping[str, object] = _DEFAULTS
) -> str:
    """Format the values of a rule that differ from the defaults."""
    parts = []
    for element, default in defaults.items():
        value = rule[element]
        if element == "self_fence" and rule.get("suspends"):
            value = "suspend"
        if value == default:
            continue
        if isinstance(value, bool):
            parts.append(element)
        elif isinstance(value, dict):
            attributes = (f"{k}={json.dumps(v, ensure_ascii=False)}" for k, v in value.items())
            parts.append(" ".join((element, *attributes)))
        else:
            text = " ".join(value) if isinstance(value, list) else str(value)
            parts.append(f"{element} {text}")
    return ", ".join(parts)
