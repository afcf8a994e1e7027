"""The table of the commands that Supvisors adds to supervisorctl."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from supvisors.supervisorctl import rendering
from supvisors.supervisorctl.rendering import Lines


@dataclass(frozen=True)
class Command:
    """One supervisorctl command.

    Attributes:
        method: the `supvisors.*` method that it calls.
        text: its help text.
        params: the space-separated parameter names, in the method's order; see `arguments.py`.
        done: the message to print when the method returns True.
        lines: formats the result. The default is `rendering.tree`.
        method_for_name: if the user gives names, this method is called for each instead.
        confirmation: the question that an interactive user must confirm.
        returns_subject: the method returns the name to print with `done`, instead of True.
    """

    method: str
    text: str
    params: str = ""
    done: str = ""
    lines: Callable[[Any], Lines] | None = None
    method_for_name: str = ""
    confirmation: str = ""
    returns_subject: bool = False


COMMANDS = {
    "sversion": Command("get_api_version", "Show the version of the Supvisors API."),
    "sstate": Command(
        "get_supvisors_state", "Show the state of the cluster.", lines=rendering.state
    ),
    "smaster": Command("get_master_address", "Show which host is the master."),
    "sstatus": Command(
        "get_status",
        "Show the state of all hosts, applications and processes.",
        lines=rendering.status,
    ),
    "saddresses": Command(
        "get_all_addresses_info",
        "Show the state of all hosts, or of the named hosts.",
        lines=rendering.addresses,
        method_for_name="get_address_info",
    ),
    "sapplications": Command(
        "get_all_applications_info",
        "Show the state of all applications, or of the named applications.",
        lines=rendering.applications,
        method_for_name="get_application_info",
    ),
    "sprocesses": Command(
        "get_all_process_info",
        "Show the state of all or the named processes, and the hosts that run them.",
        lines=rendering.processes,
        method_for_name="get_process_info",
    ),
    "sapplication_rules": Command(
        "get_application_rules", "Show the rules of an application.", "application"
    ),
    "sprocess_rules": Command("get_process_rules", "Show the rules of a process.", "namespec"),
    "sprocess_facts": Command(
        "get_process_facts",
        "Show the last exit and the restart count of a process on each host.",
        "namespec",
    ),
    "sstrategies": Command("get_strategies", "Show the active and the available strategies."),
    "sconflicts": Command(
        "get_conflicts", "Show processes that run on more hosts than their rules allow."
    ),
    "splans": Command("get_plans", "Show the starts and stops in progress."),
    "shistory": Command("get_history", "Show the history of the cluster, with causes.", "seconds"),
    "savailability": Command(
        "get_availability", "Show an application's availability in the last day.", "application"
    ),
    "swhy": Command("why", "Explain the state and the placement of a process.", "namespec"),
    "swhy_application": Command(
        "why_application", "Show what each process of an application waits for.", "application"
    ),
    "stail": Command(
        "tail_process",
        "Show the end of the stdout or stderr log of a process on any host.",
        "namespec where channel bytes",
        lines=rendering.text,
    ),
    "soutput": Command(
        "read_output",
        "Show the log of a process, starting at a byte offset.",
        "namespec where channel offset bytes file",
    ),
    "ssummary": Command(
        "get_summary", "Show the master, running starts and stops, conflicts and warnings."
    ),
    "swarnings": Command("get_warnings", "Show the current warnings."),
    "splan_start": Command("plan_start", "Show what a start would do.", "target strategy"),
    "splan_stop": Command("plan_stop", "Show what a stop would do.", "target"),
    "splan_start_all": Command("plan_start_all", "Show what starting all applications would do."),
    "splan_stop_all": Command("plan_stop_all", "Show what stopping all applications would do."),
    "splan_start_any": Command(
        "plan_start_any", "Show which matching process would start.", "pattern strategy"
    ),
    "splan_restart": Command("plan_restart", "Show what a restart would do.", "target strategy"),
    "splan_rolling_restart": Command(
        "plan_rolling_restart", "Show what a rolling restart would do.", "namespec at_a_time"
    ),
    "splan_on_host": Command(
        "plan_on_host",
        "Show what start, stop, restart, move or keep would do for one host.",
        "namespec action address",
    ),
    "splan_conciliate": Command(
        "plan_conciliate", "Show what resolving the conflicts would do.", "conciliation_strategy"
    ),
    "splan_drain": Command("plan_drain", "Show what draining a host would do.", "address"),
    "splan_loss": Command("plan_loss", "Show what would happen if a host were lost.", "address"),
    "sdump": Command("get_dump", "Print the input from which starts and stops are decided."),
    "shost_stats": Command("get_host_statistics", "Show the resource usage of a host.", "address"),
    "sprocess_stats": Command(
        "get_process_statistics",
        "Show the CPU and memory usage of each process on a host.",
        "address",
    ),
    "sstats_history": Command(
        "get_statistics_history",
        "Show the resource usage of the last ten minutes.",
        "address process",
    ),
    "sversions": Command(
        "get_versions", "Show the installed and the running versions on a host.", "address"
    ),
    "scheck": Command("check_configuration", "Check the configuration of a host.", "address"),
    "sreread": Command(
        "reread_configuration", "Show what an update would do on a host.", "address"
    ),
    "supdate": Command(
        "update_groups",
        "Apply the configuration changes that the sreread command showed.",
        "address digest",
    ),
    "supdate_progress": Command(
        "get_update", "Show the progress of the last update on a host.", "address"
    ),
    "schange_log_level": Command(
        "change_log_level", "Set the log level of a host's agent.", "level where", "log level set"
    ),
    "shooks": Command("get_hooks", "Show the notification hooks of this host."),
    "stest_hook": Command(
        "test_hook", "Send a test message through a notification hook.", "hook", "delivered"
    ),
    "spage": Command("open_session", "Print a one-time sign-in link for the web UI.", "role user"),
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
    "srestart_sequence": Command(
        "restart_sequence", "Start all applications that have a start sequence.", "wait", "started"
    ),
    "sstop_all_applications": Command(
        "stop_all_applications",
        "Stop all managed applications.",
        "wait",
        "stopped",
        confirmation="Really stop all applications y/N? ",
    ),
    "sstart_any_process": Command(
        "start_any_process",
        "Start the first process that matches a regular expression, is down and can start.",
        "strategy pattern arguments wait",
        "started",
        returns_subject=True,
    ),
    "sstart_process": Command(
        "start_process",
        "Start a process on a host that its rules allow, chosen by the starting strategy.",
        "strategy namespec arguments wait",
        "started",
    ),
    "sstart_args": Command(
        "start_args",
        "Start a process on this host, with extra command-line arguments.",
        "namespec arguments wait",
        "started",
    ),
    "sstop_process": Command(
        "stop_process", "Stop a process wherever it runs.", "namespec wait", "stopped"
    ),
    "srestart_process": Command(
        "restart_process",
        "Stop a process wherever it runs, then start it again.",
        "strategy namespec arguments wait",
        "restarted",
    ),
    "srolling_restart": Command(
        "rolling_restart",
        "Restart processes in batches, stopping at the first failure.",
        "namespec at_a_time wait",
        "restarted",
    ),
    "sstart_on_host": Command(
        "start_on_host",
        "Start a process on one host.",
        "namespec address arguments wait",
        "started",
    ),
    "sstop_on_host": Command(
        "stop_on_host", "Stop a process on one host only.", "namespec address wait", "stopped"
    ),
    "srestart_on_host": Command(
        "restart_on_host",
        "Restart a process on one host only.",
        "namespec address arguments wait",
        "restarted",
    ),
    "smove": Command(
        "move_process",
        "Move a single-instance process to a host.",
        "namespec address wait",
        "moved",
    ),
    "skeep": Command(
        "keep_copy",
        "Resolve a conflict by keeping the copy on one host and stopping the others.",
        "namespec address wait",
        "conciliated",
    ),
    "sconciliate": Command(
        "conciliate",
        "Resolve all conflicts with a conciliation strategy.",
        "conciliation_strategy",
        "conciliation started",
    ),
    "senable": Command("enable", "Allow a process to be started again.", "namespec", "enabled"),
    "sdisable": Command(
        "disable",
        "Prevent a process from being started until it is enabled.",
        "namespec",
        "disabled",
    ),
    "sdrain": Command(
        "drain", "Move the managed programs of a host to other hosts.", "address wait", "drained"
    ),
    "sundrain": Command(
        "undrain", "Allow programs to start on a drained host again.", "address", "undrained"
    ),
    "spromote": Command("promote", "Make a member a director.", "address", "promoted"),
    "sdemote": Command("demote", "Make a director a member.", "address", "demoted"),
    "sadd_address": Command(
        "add_address", "Add a host to the cluster.", "address host port key", "added"
    ),
    "sremove_address": Command(
        "remove_address", "Remove a host from the cluster.", "address", "removed"
    ),
    "sreplace_address": Command(
        "replace_address", "Let another machine take a dead host's name.", "address", "released"
    ),
    "sinvite": Command("invite", "Print an invitation for one new host.", "minutes new_name"),
    "sremove_addresses": Command(
        "remove_addresses",
        "Remove several hosts, whose names are separated by commas.",
        "addresses only_dead",
        "removed",
    ),
    "spreview_removal": Command(
        "preview_removal", "Show which hosts are dead, and what may still run on them.", "names"
    ),
    "sfence": Command("fence", "Isolate a host from the cluster.", "address", "fenced"),
    "sunfence": Command("unfence", "Allow a fenced host to rejoin.", "address", "unfenced"),
    "sabsent": Command(
        "absent",
        "Mark a host as switched off, so that the cluster does not wait for it.",
        "address",
        "absent",
    ),
    "srecover_quorum": Command(
        "recover_quorum",
        "Continue without a majority of the voters. Switch the missing hosts off first.",
        done="the reachable directors are taking over",
    ),
    "sreload_rules": Command(
        "reload_rules", "Install this host's rules file on all hosts.", done="rules reloaded"
    ),
    "sapply_rules": Command(
        "apply_rules", "Install a rules file on all hosts.", "path name dry_run"
    ),
    "sbackup": Command("get_backup", "Print a backup of the cluster's state."),
    "srestore": Command("restore_backup", "Restore a backup from a file.", "path dry_run force"),
    "srestart": Command(
        "restart",
        "Stop all applications in stop order, then restart every supervisord.",
        done="restarting",
        confirmation="Really restart every supervisord y/N? ",
    ),
    "sshutdown": Command(
        "shutdown",
        "Stop all applications in stop order, then shut down every supervisord.",
        done="shutting down",
        confirmation="Really shut every supervisord down y/N? ",
    ),
}
