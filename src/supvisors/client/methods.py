"""One typed method for each command. `make fmt` writes this file from their table.

Do not edit it by hand; change the command table or the generator instead.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from functools import wraps
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar, cast

if TYPE_CHECKING:  # these types take 3 ms to import, which would slow down `supvisors status`
    from supvisors.api import results

_P = ParamSpec("_P")
_T = TypeVar("_T")


class CommandMethods:
    """The commands as blocking methods; `docs/http-api.md` explains their parameters."""

    def _call(self, name: str, *params: Any, is_slow: bool = False) -> Any:
        raise NotImplementedError

    def get_api_version(self) -> str:
        """Return the version of the API."""
        return cast("str", self._call("get_api_version"))

    def get_status(self) -> results.StatusBody:
        """Return a consistent snapshot of the whole cluster."""
        return cast("results.StatusBody", self._call("get_status"))

    def get_supvisors_state(self) -> results.StateBody:
        """Return the state of the cluster."""
        return cast("results.StateBody", self._call("get_supvisors_state"))

    def get_master_address(self) -> str:
        """Return the name of the master, or an empty string if there is none."""
        return cast("str", self._call("get_master_address"))

    def get_strategies(self) -> results.StrategiesBody:
        """Return the active and the available strategies."""
        return cast("results.StrategiesBody", self._call("get_strategies"))

    def get_conflicts(self) -> list[results.ProcessBody]:
        """Return the processes that run on more hosts than their rules allow."""
        return cast("list[results.ProcessBody]", self._call("get_conflicts"))

    def get_plans(self) -> list[results.PlanBody]:
        """Return the plans (sequences of starts and stops) in progress."""
        return cast("list[results.PlanBody]", self._call("get_plans"))

    def get_warnings(self) -> list[str]:
        """Return the current warnings."""
        return cast("list[str]", self._call("get_warnings"))

    def get_summary(self) -> results.SummaryBody:
        """Return the master, start/stop plans, operator requests, conflicts and warnings."""
        return cast("results.SummaryBody", self._call("get_summary"))

    def get_history(self, seconds: int) -> list[results.HistoryEntryBody]:
        """Return the history of hosts, elections, starts, stops, commands and crashes."""
        return cast("list[results.HistoryEntryBody]", self._call("get_history", seconds))

    def get_incidents(
        self, *, seconds: int = 28800, skip_seconds: int = 0, with_entries: bool = False
    ) -> list[results.IncidentBody]:
        """Return the history as incidents, such as a host's failure with its failover."""
        return cast(
            "list[results.IncidentBody]",
            self._call("get_incidents", seconds, skip_seconds, with_entries),
        )

    def get_availability(self, name: str) -> results.AvailabilityBody:
        """Return how long an application had each health status in the last 24 hours."""
        return cast("results.AvailabilityBody", self._call("get_availability", name))

    def conciliate(self, *, strategy: str = "") -> None:
        """Resolve all conflicts."""
        self._call("conciliate", strategy)

    def pause(self, *, applications: str = "", reason: str = "") -> None:
        """Keep applications on their hosts, without failover or self-fencing."""
        self._call("pause", applications, reason, is_slow=True)

    def resume(self, *, applications: str = "", confirm_off: str = "") -> None:
        """End the pause of applications."""
        self._call("resume", applications, confirm_off, is_slow=True)

    def invite(self, *, minutes: int = 60, name: str = "") -> str:
        """Create an invitation with which one new host can join the cluster."""
        return cast("str", self._call("invite", minutes, name))

    def apply_rules(
        self, text: str = "", *, file: str = "", dry_run: bool = False
    ) -> results.RulesBody:
        """Install a rules file on all hosts, by default the configured one."""
        return cast(
            "results.RulesBody", self._call("apply_rules", text, file, dry_run, is_slow=True)
        )

    def preview_deployment(self, *, hosts: str = "", without: str = "") -> results.PreviewBody:
        """Make the hosts reread their configuration, and return what a deployment would change."""
        return cast(
            "results.PreviewBody", self._call("preview_deployment", hosts, without, is_slow=True)
        )

    def begin_deployment(
        self,
        *,
        hosts: str = "",
        without: str = "",
        at_a_time: int = 1,
        timeout: int = 0,
        healthy_time: int = 10,
        revert: bool = True,
        digest: str = "",
    ) -> int:
        """Begin to load the hosts' changed configuration, and return the deployment's number."""
        return cast(
            "int",
            self._call(
                "begin_deployment",
                hosts,
                without,
                at_a_time,
                timeout,
                healthy_time,
                revert,
                digest,
                is_slow=True,
            ),
        )

    def cancel_deployment(self) -> int:
        """Begin to revert the deployment that is running, and return its number."""
        return cast("int", self._call("cancel_deployment"))

    def get_deployment(self, *, number: int = 0) -> results.DeploymentBody:
        """Return the progress or the result of one of the last five deployments."""
        return cast("results.DeploymentBody", self._call("get_deployment", number))

    def get_backup(self) -> str:
        """Return the text of a backup of the cluster's state, without secrets."""
        return cast("str", self._call("get_backup"))

    def restore_backup(
        self, text: str, *, dry_run: bool = False, force: bool = False
    ) -> results.RestoreBody:
        """Restore a backup, keeping everything that is newer."""
        return cast(
            "results.RestoreBody", self._call("restore_backup", text, dry_run, force, is_slow=True)
        )

    def restart(self) -> None:
        """Stop all applications in stop order, then restart every supervisord."""
        self._call("restart", is_slow=True)

    def shutdown(self) -> None:
        """Stop all applications in stop order, then shut down every supervisord."""
        self._call("shutdown")

    def get_all_addresses_info(self) -> list[results.AddressBody]:
        """Return the status of all hosts."""
        return cast("list[results.AddressBody]", self._call("get_all_addresses_info"))

    def get_address_info(self, name: str) -> results.AddressBody:
        """Return the status of one host."""
        return cast("results.AddressBody", self._call("get_address_info", name))

    def get_host_statistics(self, name: str) -> results.HostStatistics:
        """Return the CPU, memory, load, disk and network usage of a host."""
        return cast("results.HostStatistics", self._call("get_host_statistics", name))

    def get_process_statistics(self, name: str) -> list[results.ProcessStatistics]:
        """Return the CPU and memory usage of each process on a host."""
        return cast("list[results.ProcessStatistics]", self._call("get_process_statistics", name))

    def get_statistics_history(
        self, name: str, *, namespec: str = ""
    ) -> results.StatisticsHistoryBody:
        """Return the last ten minutes of statistics for a host and one of its processes."""
        return cast(
            "results.StatisticsHistoryBody", self._call("get_statistics_history", name, namespec)
        )

    def drain(self, name: str, *, wait: bool = True) -> None:
        """Move a host's managed programs to other hosts, and start no new ones on it."""
        self._call("drain", name, wait, is_slow=wait)

    def examine_host(self, name: str) -> results.ExaminationBody:
        """Make a host examine the files and the users of its failover programs."""
        return cast("results.ExaminationBody", self._call("examine_host", name))

    def undrain(self, name: str) -> None:
        """Allow programs to start on a drained host again."""
        self._call("undrain", name)

    def fence(self, name: str) -> None:
        """Isolate a host from the cluster until it is unfenced."""
        self._call("fence", name)

    def unfence(self, name: str) -> None:
        """Allow a fenced host to rejoin the cluster."""
        self._call("unfence", name)

    def absent(self, name: str) -> None:
        """Declare that a host is switched off, so that the quorum does not count it."""
        self._call("absent", name)

    def accept_outdated(self, name: str, *, group: str = "") -> None:
        """Accept the definitions of a host that has missed an update."""
        self._call("accept_outdated", name, group)

    def recover_quorum(self) -> None:
        """Continue with the reachable directors after a majority is switched off or lost."""
        self._call("recover_quorum")

    def promote(self, name: str) -> None:
        """Make a member a director, in a star or in NATS mode."""
        self._call("promote", name, is_slow=True)

    def demote(self, name: str) -> None:
        """Make a director a member, in a star or in NATS mode."""
        self._call("demote", name, is_slow=True)

    def add_address(self, name: str, host: str, *, port: int = 0, key: str = "") -> None:
        """Add a host to the cluster, or replace its public key."""
        self._call("add_address", name, host, port, key)

    def remove_address(self, name: str) -> None:
        """Remove a host from the cluster."""
        self._call("remove_address", name)

    def replace_address(self, name: str) -> None:
        """Let another machine take the name of a host that is dead."""
        self._call("replace_address", name)

    def remove_addresses(self, names: str, *, only_dead: bool = False) -> None:
        """Remove several hosts, or none if one of them cannot be removed."""
        self._call("remove_addresses", names, only_dead)

    def preview_removal(self, *, names: str = "") -> list[results.RemovalBody]:
        """Preview the removal of hosts, by default of all that are not RUNNING."""
        return cast("list[results.RemovalBody]", self._call("preview_removal", names))

    def get_versions(self, name: str) -> results.VersionsBody:
        """Return the installed and running versions on a host, and what needs a restart."""
        return cast("results.VersionsBody", self._call("get_versions", name))

    def check_configuration(self, name: str) -> results.CheckBody:
        """Run `supvisors check` on a host."""
        return cast("results.CheckBody", self._call("check_configuration", name, is_slow=True))

    def reread_configuration(self, name: str) -> results.RereadBody:
        """Reread a supervisord's configuration, and return the changes without applying them."""
        return cast("results.RereadBody", self._call("reread_configuration", name, is_slow=True))

    def get_failure_output(self, name: str) -> str:
        """Return the last output of the program that has failed a deployment on a host."""
        return cast("str", self._call("get_failure_output", name))

    def change_log_level(self, level: str, *, address: str = "") -> None:
        """Set the log level of a host's agent, until that agent restarts."""
        self._call("change_log_level", level, address)

    def start_programs(
        self,
        name: str,
        *,
        strategy: str = "",
        address: str = "",
        args: str = "",
        here: bool = False,
        wait: bool = True,
    ) -> results.ControlBody:
        """Start an application or processes, unless they are running."""
        return cast(
            "results.ControlBody",
            self._call("start_programs", name, strategy, address, args, here, wait, is_slow=wait),
        )

    def stop_programs(
        self, name: str, *, address: str = "", wait: bool = True
    ) -> results.ControlBody:
        """Stop an application or processes, unless they are stopped."""
        return cast(
            "results.ControlBody", self._call("stop_programs", name, address, wait, is_slow=wait)
        )

    def restart_programs(
        self,
        name: str,
        *,
        strategy: str = "",
        address: str = "",
        args: str = "",
        rolling: int = 0,
        wait: bool = True,
        healthy_time: int = 10,
    ) -> results.ControlBody:
        """Stop an application or processes, then start them."""
        return cast(
            "results.ControlBody",
            self._call(
                "restart_programs",
                name,
                strategy,
                address,
                args,
                rolling,
                wait,
                healthy_time,
                is_slow=wait,
            ),
        )

    def signal_programs(self, name: str, signal: str, *, address: str = "") -> results.ControlBody:
        """Send a signal to all running copies of an application or processes."""
        return cast("results.ControlBody", self._call("signal_programs", name, signal, address))

    def get_all_applications_info(self) -> list[results.ApplicationBody]:
        """Return the status of all applications."""
        return cast("list[results.ApplicationBody]", self._call("get_all_applications_info"))

    def get_application_info(self, name: str) -> results.ApplicationBody:
        """Return the status of one application."""
        return cast("results.ApplicationBody", self._call("get_application_info", name))

    def get_application_rules(self, name: str) -> results.NamedApplicationRule:
        """Return the rules of an application."""
        return cast("results.NamedApplicationRule", self._call("get_application_rules", name))

    def why_application(self, name: str) -> list[results.ProcessReasonBody]:
        """Return what each process of an application depends on, and what it waits for."""
        return cast("list[results.ProcessReasonBody]", self._call("why_application", name))

    def start_application(self, name: str, *, strategy: str = "", wait: bool = True) -> None:
        """Start an application, following its start sequence."""
        self._call("start_application", strategy, name, wait, is_slow=wait)

    def stop_application(self, name: str, *, wait: bool = True) -> None:
        """Stop an application, following its stop sequence."""
        self._call("stop_application", name, wait, is_slow=wait)

    def restart_application(self, name: str, *, strategy: str = "", wait: bool = True) -> None:
        """Stop an application, then start it."""
        self._call("restart_application", strategy, name, wait, is_slow=wait)

    def restart_sequence(self, *, wait: bool = True) -> None:
        """Start all applications that have a start sequence, in that sequence."""
        self._call("restart_sequence", wait, is_slow=wait)

    def stop_all_applications(self, *, wait: bool = True) -> None:
        """Stop all managed applications, following their stop sequence."""
        self._call("stop_all_applications", wait, is_slow=wait)

    def get_all_process_info(self) -> list[results.ProcessBody]:
        """Return the status of all processes."""
        return cast("list[results.ProcessBody]", self._call("get_all_process_info"))

    def get_process_info(self, namespec: str) -> list[results.ProcessBody]:
        """Return the status of a process or a group."""
        return cast("list[results.ProcessBody]", self._call("get_process_info", namespec))

    def get_process_rules(self, namespec: str) -> list[results.NamedProcessRule]:
        """Return the rules of a process or a group."""
        return cast("list[results.NamedProcessRule]", self._call("get_process_rules", namespec))

    def get_process_facts(self, namespec: str) -> list[results.FactsBody]:
        """Return a process's exit code, signal, run time and restart count on each host."""
        return cast("list[results.FactsBody]", self._call("get_process_facts", namespec))

    def why(self, namespec: str) -> results.WhyBody:
        """Explain the state and the placement of a process."""
        return cast("results.WhyBody", self._call("why", namespec))

    def tail_process(
        self, namespec: str, *, address: str = "", channel: str = "stdout", length: int = 1600
    ) -> str:
        """Return the end of the log of a process."""
        return cast("str", self._call("tail_process", namespec, address, channel, length))

    def read_output(
        self,
        namespec: str,
        *,
        address: str = "",
        channel: str = "stdout",
        offset: int = -1600,
        length: int = 65536,
        file: str = "",
    ) -> results.OutputBody:
        """Return part of the log of a process, starting at a byte offset."""
        return cast(
            "results.OutputBody",
            self._call("read_output", namespec, address, channel, offset, length, file),
        )

    def start_process(
        self, namespec: str, *, strategy: str = "", args: str = "", wait: bool = True
    ) -> None:
        """Start processes on hosts that their rules allow, using the starting strategy."""
        self._call("start_process", strategy, namespec, args, wait, is_slow=wait)

    def start_any_process(
        self, pattern: str, *, strategy: str = "", args: str = "", wait: bool = True
    ) -> str:
        """Start the first matching process that is down and can start, and return its name."""
        return cast(
            "str", self._call("start_any_process", strategy, pattern, args, wait, is_slow=wait)
        )

    def start_args(self, namespec: str, *, args: str = "", wait: bool = True) -> None:
        """Start processes on the host that receives the call."""
        self._call("start_args", namespec, args, wait, is_slow=wait)

    def stop_process(self, namespec: str, *, wait: bool = True) -> None:
        """Stop processes wherever they run."""
        self._call("stop_process", namespec, wait, is_slow=wait)

    def restart_process(
        self, namespec: str, *, strategy: str = "", args: str = "", wait: bool = True
    ) -> None:
        """Stop processes, then start them."""
        self._call("restart_process", strategy, namespec, args, wait, is_slow=wait)

    def move_process(self, namespec: str, address: str, *, wait: bool = True) -> None:
        """Stop single-instance processes, then start them on the given host."""
        self._call("move_process", namespec, address, wait, is_slow=wait)

    def keep_copy(self, namespec: str, address: str, *, wait: bool = True) -> None:
        """Resolve a conflict by keeping the copy on one host and stopping the others."""
        self._call("keep_copy", namespec, address, wait, is_slow=wait)

    def scale(self, name: str, count: int, *, wait: bool = True) -> results.ControlBody:
        """Set how many processes of a program run, without restarting the others."""
        return cast("results.ControlBody", self._call("scale", name, count, wait, is_slow=wait))

    def enable(self, namespec: str) -> None:
        """Allow processes to be started again."""
        self._call("enable", namespec)

    def disable(self, namespec: str) -> None:
        """Prevent processes from being started until they are enabled."""
        self._call("disable", namespec)

    def plan_start(
        self,
        name: str,
        *,
        strategy: str = "",
        address: str = "",
        args: str = "",
        here: bool = False,
    ) -> results.DryRunBody:
        """Preview the steps of a start, without changing anything."""
        return cast(
            "results.DryRunBody", self._call("plan_start", name, strategy, address, args, here)
        )

    def plan_stop(self, name: str, *, address: str = "") -> results.DryRunBody:
        """Preview the steps of a stop, without changing anything."""
        return cast("results.DryRunBody", self._call("plan_stop", name, address))

    def plan_start_all(self) -> results.DryRunBody:
        """Preview the steps of starting all applications, without changing anything."""
        return cast("results.DryRunBody", self._call("plan_start_all"))

    def plan_stop_all(self) -> results.DryRunBody:
        """Preview the steps of stopping all applications, without changing anything."""
        return cast("results.DryRunBody", self._call("plan_stop_all"))

    def plan_start_any(
        self, pattern: str, *, strategy: str = "", args: str = ""
    ) -> results.DryRunBody:
        """Preview which matching process would start, without changing anything."""
        return cast("results.DryRunBody", self._call("plan_start_any", pattern, strategy, args))

    def plan_restart(
        self, name: str, *, strategy: str = "", address: str = "", args: str = "", rolling: int = 0
    ) -> results.DryRunBody:
        """Preview the steps of a restart, without changing anything."""
        return cast(
            "results.DryRunBody", self._call("plan_restart", name, strategy, address, args, rolling)
        )

    def plan_on_host(self, namespec: str, action: str, address: str) -> results.DryRunBody:
        """Preview the steps of `move_process` or `keep_copy`, without changing anything."""
        return cast("results.DryRunBody", self._call("plan_on_host", namespec, action, address))

    def plan_conciliate(self, *, strategy: str = "") -> results.DryRunBody:
        """Preview how conflicts would be resolved, without changing anything."""
        return cast("results.DryRunBody", self._call("plan_conciliate", strategy))

    def plan_drain(self, name: str) -> results.DryRunBody:
        """Preview the steps of draining a host, without changing anything."""
        return cast("results.DryRunBody", self._call("plan_drain", name))

    def plan_loss(self, name: str) -> results.DryRunBody:
        """Preview what would happen if a host were lost."""
        return cast("results.DryRunBody", self._call("plan_loss", name))

    def get_dependencies(self, names: str) -> results.DependenciesBody:
        """Return the start order of some programs, and the programs that require them."""
        return cast("results.DependenciesBody", self._call("get_dependencies", names))

    def get_dump(self) -> str:
        """Return the input from which starts and stops are decided, as TOML."""
        return cast("str", self._call("get_dump"))

    def get_hooks(self) -> list[results.HookBody]:
        """Return the notification hooks of this host with their delivery counts."""
        return cast("list[results.HookBody]", self._call("get_hooks"))

    def test_hook(self, name: str) -> None:
        """Send a test message through a notification hook."""
        self._call("test_hook", name, is_slow=True)

    def open_session(self, *, role: str = "operate", user: str = "local") -> str:
        """Create a one-time sign-in link for the web UI."""
        return cast("str", self._call("open_session", role, user))


def _async(
    method: Callable[Concatenate[CommandMethods, _P], _T],
) -> Callable[Concatenate[AsyncCommandMethods, _P], Coroutine[Any, Any, _T]]:
    @wraps(method)
    async def call(self: AsyncCommandMethods, /, *args: _P.args, **kwargs: _P.kwargs) -> _T:
        return await self._run(lambda client: method(client, *args, **kwargs))

    return call


class AsyncCommandMethods:
    """The same methods as coroutines."""

    async def _run(self, call: Callable[[CommandMethods], _T]) -> _T:
        raise NotImplementedError

    get_api_version = _async(CommandMethods.get_api_version)
    get_status = _async(CommandMethods.get_status)
    get_supvisors_state = _async(CommandMethods.get_supvisors_state)
    get_master_address = _async(CommandMethods.get_master_address)
    get_strategies = _async(CommandMethods.get_strategies)
    get_conflicts = _async(CommandMethods.get_conflicts)
    get_plans = _async(CommandMethods.get_plans)
    get_warnings = _async(CommandMethods.get_warnings)
    get_summary = _async(CommandMethods.get_summary)
    get_history = _async(CommandMethods.get_history)
    get_incidents = _async(CommandMethods.get_incidents)
    get_availability = _async(CommandMethods.get_availability)
    conciliate = _async(CommandMethods.conciliate)
    pause = _async(CommandMethods.pause)
    resume = _async(CommandMethods.resume)
    invite = _async(CommandMethods.invite)
    apply_rules = _async(CommandMethods.apply_rules)
    preview_deployment = _async(CommandMethods.preview_deployment)
    begin_deployment = _async(CommandMethods.begin_deployment)
    cancel_deployment = _async(CommandMethods.cancel_deployment)
    get_deployment = _async(CommandMethods.get_deployment)
    get_backup = _async(CommandMethods.get_backup)
    restore_backup = _async(CommandMethods.restore_backup)
    restart = _async(CommandMethods.restart)
    shutdown = _async(CommandMethods.shutdown)
    get_all_addresses_info = _async(CommandMethods.get_all_addresses_info)
    get_address_info = _async(CommandMethods.get_address_info)
    get_host_statistics = _async(CommandMethods.get_host_statistics)
    get_process_statistics = _async(CommandMethods.get_process_statistics)
    get_statistics_history = _async(CommandMethods.get_statistics_history)
    drain = _async(CommandMethods.drain)
    examine_host = _async(CommandMethods.examine_host)
    undrain = _async(CommandMethods.undrain)
    fence = _async(CommandMethods.fence)
    unfence = _async(CommandMethods.unfence)
    absent = _async(CommandMethods.absent)
    accept_outdated = _async(CommandMethods.accept_outdated)
    recover_quorum = _async(CommandMethods.recover_quorum)
    promote = _async(CommandMethods.promote)
    demote = _async(CommandMethods.demote)
    add_address = _async(CommandMethods.add_address)
    remove_address = _async(CommandMethods.remove_address)
    replace_address = _async(CommandMethods.replace_address)
    remove_addresses = _async(CommandMethods.remove_addresses)
    preview_removal = _async(CommandMethods.preview_removal)
    get_versions = _async(CommandMethods.get_versions)
    check_configuration = _async(CommandMethods.check_configuration)
    reread_configuration = _async(CommandMethods.reread_configuration)
    get_failure_output = _async(CommandMethods.get_failure_output)
    change_log_level = _async(CommandMethods.change_log_level)
    start_programs = _async(CommandMethods.start_programs)
    stop_programs = _async(CommandMethods.stop_programs)
    restart_programs = _async(CommandMethods.restart_programs)
    signal_programs = _async(CommandMethods.signal_programs)
    get_all_applications_info = _async(CommandMethods.get_all_applications_info)
    get_application_info = _async(CommandMethods.get_application_info)
    get_application_rules = _async(CommandMethods.get_application_rules)
    why_application = _async(CommandMethods.why_application)
    start_application = _async(CommandMethods.start_application)
    stop_application = _async(CommandMethods.stop_application)
    restart_application = _async(CommandMethods.restart_application)
    restart_sequence = _async(CommandMethods.restart_sequence)
    stop_all_applications = _async(CommandMethods.stop_all_applications)
    get_all_process_info = _async(CommandMethods.get_all_process_info)
    get_process_info = _async(CommandMethods.get_process_info)
    get_process_rules = _async(CommandMethods.get_process_rules)
    get_process_facts = _async(CommandMethods.get_process_facts)
    why = _async(CommandMethods.why)
    tail_process = _async(CommandMethods.tail_process)
    read_output = _async(CommandMethods.read_output)
    start_process = _async(CommandMethods.start_process)
    start_any_process = _async(CommandMethods.start_any_process)
    start_args = _async(CommandMethods.start_args)
    stop_process = _async(CommandMethods.stop_process)
    restart_process = _async(CommandMethods.restart_process)
    move_process = _async(CommandMethods.move_process)
    keep_copy = _async(CommandMethods.keep_copy)
    scale = _async(CommandMethods.scale)
    enable = _async(CommandMethods.enable)
    disable = _async(CommandMethods.disable)
    plan_start = _async(CommandMethods.plan_start)
    plan_stop = _async(CommandMethods.plan_stop)
    plan_start_all = _async(CommandMethods.plan_start_all)
    plan_stop_all = _async(CommandMethods.plan_stop_all)
    plan_start_any = _async(CommandMethods.plan_start_any)
    plan_restart = _async(CommandMethods.plan_restart)
    plan_on_host = _async(CommandMethods.plan_on_host)
    plan_conciliate = _async(CommandMethods.plan_conciliate)
    plan_drain = _async(CommandMethods.plan_drain)
    plan_loss = _async(CommandMethods.plan_loss)
    get_dependencies = _async(CommandMethods.get_dependencies)
    get_dump = _async(CommandMethods.get_dump)
    get_hooks = _async(CommandMethods.get_hooks)
    test_hook = _async(CommandMethods.test_hook)
    open_session = _async(CommandMethods.open_session)
