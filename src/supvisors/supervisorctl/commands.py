"""The commands of Supvisors in supervisorctl.

Must not touch: what a command means.
Tests: tests/cli/test_supervisorctl.py.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from supvisors.supervisorctl import rendering
from supvisors.supervisorctl.rendering import Lines


@dataclass(frozen=True)
class Command:
    """One command.

    Attributes:
        method: of `supvisors.*`.
        text: what it does.
        params: what the method takes, in its order: flags, and words by what they name.
        done: what is said when the method has only said yes.
        lines: what is printed of a result.
        one: method for each word, where there may be any number of words.
        asks: what an interactive user has to confirm.
    """

    method: str
    text: str
    params: str = ""
    done: str = ""
    lines: Callable[[Any], Lines] | None = None
    one: str = ""
    asks: str = ""


COMMANDS = {
    "sversion": Command("get_api_version", "Show the version of the commands."),
    "sstate": Command("get_supvisors_state", "Show the state of Supvisors.", lines=rendering.state),
    "smaster": Command("get_master_address", "Show which address is the master."),
    "sstatus": Command("get_status", "Show all that is known.", lines=rendering.status),
    "saddresses": Command(
        "get_all_addresses_info",
        "Show addresses.",
        lines=rendering.addresses,
        one="get_address_info",
    ),
    "sapplications": Command(
        "get_all_applications_info",
        "Show applications.",
        lines=rendering.applications,
        one="get_application_info",
    ),
    "sprocesses": Command(
        "get_all_process_info",
        "Show processes, and where they are.",
        lines=rendering.processes,
        one="get_process_info",
    ),
    "sapplication_rules": Command(
        "get_application_rules", "Show the rules of an application.", "application"
    ),
    "sprocess_rules": Command("get_process_rules", "Show the rules of a process.", "namespec"),
    "sprocess_facts": Command(
        "get_process_facts",
        "Show how a process ended, and how often it was restarted, on each address.",
        "namespec",
    ),
    "sstrategies": Command("get_strategies", "Show the strategies."),
    "sconflicts": Command("get_conflicts", "Show what runs more often than its rule wants."),
    "splans": Command("get_plans", "Show what is being started and stopped."),
    "shistory": Command("get_history", "Show what happened to the system, and why.", "seconds"),
    "swhy": Command("why", "Show why a process is where it is.", "namespec"),
    "stail": Command(
        "tail_process",
        "Show the end of what a process wrote to stdout or stderr, on whatever address.",
        "namespec where channel bytes",
        lines=rendering.text,
    ),
    "soutput": Command(
        "read_output",
        "Show what a process wrote from an offset on.",
        "namespec where channel offset bytes file",
    ),
    "sboard": Command("get_board", "Show master, plans, conflicts and warnings."),
    "swarnings": Command("get_warnings", "Show what an operator should look at."),
    "splan_start": Command("plan_start", "Show what a start would do.", "name strategy"),
    "splan_stop": Command("plan_stop", "Show what a stop would do.", "name"),
    "splan_restart": Command("plan_restart", "Show what a restart would do.", "name strategy"),
    "splan_rolling_restart": Command(
        "plan_rolling_restart", "Show what a rolling restart would do.", "namespec at_a_time"
    ),
    "splan_conciliate": Command(
        "plan_conciliate", "Show what a conciliation would do.", "conciliation_strategy"
    ),
    "splan_drain": Command("plan_drain", "Show what a drain would do.", "address"),
    "splan_loss": Command("plan_loss", "Show what would follow the loss of a host.", "address"),
    "shost_stats": Command("get_host_statistics", "Show the use of a host.", "address"),
    "sprocess_stats": Command(
        "get_process_statistics", "Show CPU and memory of the processes of a host.", "address"
    ),
    "sstats_history": Command(
        "get_statistics_history", "Show ten minutes of statistics.", "address process"
    ),
    "sversions": Command(
        "get_versions", "Show what is installed on a host, and what runs.", "address"
    ),
    "scheck": Command("check_configuration", "Check the configuration of a host.", "address"),
    "sreread": Command(
        "reread_configuration", "Show what an update would do on a host.", "address"
    ),
    "supdate": Command(
        "update_groups", "Begin the update that sreread has shown.", "address digest"
    ),
    "supdate_progress": Command("get_update", "Show how far the update of a host is.", "address"),
    "shooks": Command("get_hooks", "Show the hooks of this host."),
    "stest_hook": Command("test_hook", "Send a test message through a hook.", "hook", "delivered"),
    "spage": Command("open_session", "Show a link that signs a browser in.", "role user"),
    "sstart_application": Command(
        "start_application", "Start an application.", "strategy application wait", "started"
    ),
    "sstop_application": Command(
        "stop_application", "Stop an application.", "application wait", "stopped"
    ),
    "srestart_application": Command(
        "restart_application",
        "Stop and start an application.",
        "strategy application wait",
        "restarted",
    ),
    "sstart_process": Command(
        "start_process",
        "Start a process where its rules and the strategy say.",
        "strategy namespec arguments wait",
        "started",
    ),
    "sstart_args": Command(
        "start_args",
        "Start a process of this address, with arguments added to its command line.",
        "namespec arguments wait",
        "started",
    ),
    "sstop_process": Command(
        "stop_process", "Stop a process wherever it runs.", "namespec wait", "stopped"
    ),
    "srestart_process": Command(
        "restart_process",
        "Stop a process wherever it runs, and start it.",
        "strategy namespec arguments wait",
        "restarted",
    ),
    "srolling_restart": Command(
        "rolling_restart",
        "Restart processes some at a time, until all are done or one fails.",
        "namespec at_a_time wait",
        "restarted",
    ),
    "sconciliate": Command(
        "conciliate", "Resolve the conflicts.", "conciliation_strategy", "conciliation begins"
    ),
    "senable": Command("enable", "Let a process be started again.", "namespec", "enabled"),
    "sdisable": Command(
        "disable", "Let nobody start a process until it is enabled.", "namespec", "disabled"
    ),
    "sdrain": Command(
        "drain", "Move the programs of an address elsewhere.", "address wait", "drained"
    ),
    "sundrain": Command("undrain", "End the drain of an address.", "address", "undrained"),
    "sadd_address": Command(
        "add_address", "Add an address to the site.", "address host port key", "added"
    ),
    "sremove_address": Command(
        "remove_address", "Take an address out of the site.", "address", "removed"
    ),
    "sinvite": Command("invite", "Show a line by which a new host joins the site.", "minutes"),
    "sfence": Command("fence", "Isolate an address.", "address", "fenced"),
    "sunfence": Command("unfence", "Let an address come back.", "address", "unfenced"),
    "sabsent": Command("absent", "Say that an address is switched off.", "address", "absent"),
    "sreload_rules": Command("reload_rules", "Read the rules file anew.", done="rules reloaded"),
    "srestart": Command(
        "restart",
        "Stop everything in order, and restart every supervisord.",
        done="restarting",
        asks="Really restart every supervisord y/N? ",
    ),
    "sshutdown": Command(
        "shutdown",
        "Stop everything in order, and shut every supervisord down.",
        done="shutting down",
        asks="Really shut every supervisord down y/N? ",
    ),
}
