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
    "sprocess_facts": Command("get_process_facts", "namespec"),
    "sstrategies": Command("get_strategies"),
    "sconflicts": Command("get_conflicts"),
    "splans": Command("get_plans"),
    "shistory": Command("get_history", "seconds"),
    "savailability": Command("get_availability", "application"),
    "swhy": Command("why", "namespec"),
    "swhy_application": Command("why_application", "application"),
    "stail": Command("tail_process", "namespec where channel bytes", lines=rendering.text),
    "soutput": Command("read_output", "namespec where channel offset bytes file"),
    "ssummary": Command("get_summary"),
    "swarnings": Command("get_warnings"),
    "splan_start": Command("plan_start", "target strategy"),
    "splan_stop": Command("plan_stop", "target"),
    "splan_start_all": Command("plan_start_all"),
    "splan_stop_all": Command("plan_stop_all"),
    "splan_start_any": Command("plan_start_any", "pattern strategy"),
    "splan_restart": Command("plan_restart", "target strategy"),
    "splan_rolling_restart": Command("plan_rolling_restart", "namespec at_a_time"),
    "splan_on_host": Command("plan_on_host", "namespec action address"),
    "splan_conciliate": Command("plan_conciliate", "conciliation_strategy"),
    "splan_drain": Command("plan_drain", "address"),
    "splan_loss": Command("plan_loss", "address"),
    "sdump": Command("get_dump"),
    "shost_stats": Command("get_host_statistics", "address"),
    "sprocess_stats": Command("get_process_statistics", "address"),
    "sstats_history": Command("get_statistics_history", "address process"),
    "sversions": Command("get_versions", "address"),
    "scheck": Command("check_configuration", "address"),
    "sreread": Command("reread_configuration", "address"),
    "supdate": Command("update_groups", "address digest"),
    "supdate_progress": Command("get_update", "address"),
    "schange_log_level": Command("change_log_level", "level where", "log level set"),
    "shooks": Command("get_hooks"),
    "stest_hook": Command("test_hook", "hook", "delivered"),
    "spage": Command("open_session", "role user"),
    "sstart_application": Command("start_application", "strategy application wait", "started"),
    "sstop_application": Command("stop_application", "application wait", "stopped"),
    "srestart_application": Command(
        "restart_application", "strategy application wait", "restarted"
    ),
    "srestart_sequence": Command("restart_sequence", "wait", "started"),
    "sstop_all_applications": Command(
        "stop_all_applications",
        "wait",
        "stopped",
        confirmation="Really stop all applications y/N? ",
    ),
    "sstart_any_process": Command(
        "start_any_process", "strategy pattern arguments wait", "started", returns_subject=True
    ),
    "sstart_process": Command("start_process", "strategy namespec arguments wait", "started"),
    "sstart_args": Command("start_args", "namespec arguments wait", "started"),
    "sstop_process": Command("stop_process", "namespec wait", "stopped"),
    "srestart_process": Command("restart_process", "strategy namespec arguments wait", "restarted"),
    "srolling_restart": Command("rolling_restart", "namespec at_a_time wait", "restarted"),
    "sstart_on_host": Command("start_on_host", "namespec address arguments wait", "started"),
    "sstop_on_host": Command("stop_on_host", "namespec address wait", "stopped"),
    "srestart_on_host": Command("restart_on_host", "namespec address arguments wait", "restarted"),
    "smove": Command("move_process", "namespec address wait", "moved"),
    "skeep": Command("keep_copy", "namespec address wait", "conciliated"),
    "sconciliate": Command("conciliate", "conciliation_strategy", "conciliation started"),
    "senable": Command("enable", "namespec", "enabled"),
    "sdisable": Command("disable", "namespec", "disabled"),
    "sdrain": Command("drain", "address wait", "drained"),
    "sundrain": Command("undrain", "address", "undrained"),
    "spromote": Command("promote", "address", "promoted"),
    "sdemote": Command("demote", "address", "demoted"),
    "sadd_address": Command("add_address", "address host port key", "added"),
    "sremove_address": Command("remove_address", "address", "removed"),
    "sreplace_address": Command("replace_address", "address", "released"),
    "sinvite": Command("invite", "minutes new_name"),
    "sremove_addresses": Command("remove_addresses", "addresses only_dead", "removed"),
    "spreview_removal": Command("preview_removal", "names"),
    "sfence": Command("fence", "address", "fenced"),
    "sunfence": Command("unfence", "address", "unfenced"),
    "sabsent": Command("absent", "address", "absent"),
    "srecover_quorum": Command("recover_quorum", done="the reachable directors are taking over"),
    "sreload_rules": Command("apply_rules"),
    "sapply_rules": Command("apply_rules", "path name dry_run"),
    "sbackup": Command("get_backup"),
    "srestore": Command("restore_backup", "path dry_run force"),
    "srestart": Command(
        "restart", done="restarting", confirmation="Really restart every supervisord y/N? "
    ),
    "sshutdown": Command(
        "shutdown", done="shutting down", confirmation="Really shut every supervisord down y/N? "
    ),
}
