"""The table of the commands that Supvisors adds to supervisorctl.

A new command of the API belongs here only if classic Supvisors has it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from supvisors.api.table import SPECS
from supvisors.supervisorctl import rendering
from supvisors.supervisorctl.rendering import Lines


@dataclass(frozen=True)
class Command:
    """One supervisorctl command.

    Attributes:
        method: the `supvisors.*` method that it calls.
        params: the space-separated parameter names, in the method's order; see `arguments.py`.
        done: the message to print when the method returns True.
        lines: formats the result. The default is `rendering.tree`.
        method_for_name: if the user gives names, this method is called for each instead.
        confirmation: the question that an interactive user must confirm.
        returns_subject: the method returns the name to print with `done`, instead of True.
    """

    method: str
    params: str = ""
    done: str = ""
    lines: Callable[[Any], Lines] | None = None
    method_for_name: str = ""
    confirmation: str = ""
    returns_subject: bool = False

    @property
    def text(self) -> str:
        """The help text."""
        text = SPECS[self.method].help
        return f"{text} Give names to select some of them." if self.method_for_name else text


COMMANDS = {
    "sversion": Command("get_api_version"),
    "sstate": Command("get_supvisors_state", lines=rendering.state),
    "smaster": Command("get_master_address"),
    "sstatus": Command("get_status", lines=rendering.status),
    "saddresses": Command(
        "get_all_addresses_info", lines=rendering.addresses, method_for_name="get_address_info"
    ),
    "sapplications": Command(
        "get_all_applications_info",
        lines=rendering.applications,
        method_for_name="get_application_info",
    ),
    "sprocesses": Command(
        "get_all_process_info", lines=rendering.processes, method_for_name="get_process_info"
    ),
    "sapplication_rules": Command("get_application_rules", "application"),
    "sprocess_rules": Command("get_process_rules", "namespec"),
    "sstrategies": Command("get_strategies"),
    "sconflicts": Command("get_conflicts"),
    "swhy": Command("why", "namespec"),
    "stail": Command("tail_process", "namespec where channel bytes", lines=rendering.text),
    "splan_start": Command("plan_start", "target strategy"),
    "schange_log_level": Command("change_log_level", "level where", "log level set"),
    "sstart_application": Command("start_application", "strategy application wait", "started"),
    "sstop_application": Command("stop_application", "application wait", "stopped"),
    "srestart_application": Command(
        "restart_application", "strategy application wait", "restarted"
    ),
    "srestart_sequence": Command("restart_sequence", "wait", "started"),
    "sstart_any_process": Command(
        "start_any_process", "strategy pattern arguments wait", "started", returns_subject=True
    ),
    "sstart_process": Command("start_process", "strategy namespec arguments wait", "started"),
    "sstart_args": Command("start_args", "namespec arguments wait", "started"),
    "sstop_process": Command("stop_process", "namespec wait", "stopped"),
    "srestart_process": Command("restart_process", "strategy namespec arguments wait", "restarted"),
    "sconciliate": Command("conciliate", "conciliation_strategy", "conciliation started"),
    "senable": Command("enable", "namespec", "enabled"),
    "sdisable": Command("disable", "namespec", "disabled"),
    "srestart": Command(
        "restart", done="restarting", confirmation="Really restart every supervisord y/N? "
    ),
    "sshutdown": Command(
        "shutdown", done="shutting down", confirmation="Really shut every supervisord down y/N? "
    ),
}
