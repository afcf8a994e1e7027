"""One typed method for each command. `make fmt` writes this file from their table.

Do not edit it by hand; change the command table or the generator instead.
"""

from __future__ import annotations

from typing import Any, cast

from supvisors.api import results


class CommandMethods:
    """The methods of `Commands`; `docs/http-api.md` explains their parameters."""

    async def _call(self, name: str, *params: Any) -> Any:
        raise NotImplementedError

    async def get_api_version(self) -> str:
        """Return the version of the API."""
        return cast(str, await self._call("get_api_version"))

    async def get_status(self) -> results.StatusBody:
        """Return a consistent snapshot of the whole cluster."""
        return cast(results.StatusBody, await self._call("get_status"))

    async def get_supvisors_state(self) -> results.StateBody:
        """Return the state of the cluster."""
        return cast(results.StateBody, await self._call("get_supvisors_state"))

    async def get_master_address(self) -> str:
        """Return the name of the master, or an empty string if there is none."""
        return cast(str, await self._call("get_master_address"))

    async def get_strategies(self) -> results.StrategiesBody:
        """Return the active and the available strategies."""
        return cast(results.StrategiesBody, await self._call("get_strategies"))

    async def get_conflicts(self) -> list[results.ProcessBody]:
        """Return the processes that run on more hosts than their rules allow."""
        return cast(list[results.ProcessBody], await self._call("get_conflicts"))

    async def get_plans(self) -> list[results.PlanBody]:
        """Return the plans (sequences of starts and stops) in progress."""
        return cast(list[results.PlanBody], await self._call("get_plans"))

    async def get_warnings(self) -> list[str]:
        """Return the current warnings."""
        return cast(list[str], await self._call("get_warnings"))

    async def get_board(self) -> results.SummaryBody:
        """Return the master, start/stop plans, operator requests, conflicts and warnings."""
        return cast(results.SummaryBody, await self._call("get_board"))

    async def get_history(self, seconds: int) -> list[results.HistoryEntryBody]:
        """Return the history of host states, elections, starts, stops and commands."""
        return cast(list[results.HistoryEntryBody], await self._call("get_history", seconds))

    async def get_availability(self, name: str) -> results.AvailabilityBody:
        """Return how long an application had each health status in the last 24 hours."""
        return cast(results.AvailabilityBody, await self._call("get_availability", name))

    async def conciliate(self, *, strategy: str = "") -> None:
        """Resolve all conflicts."""
        await self._call("conciliate", strategy)

    async def invite(self, *, minutes: int = 60, name: str = "") -> str:
        """Create an invitation with which one new host can join the cluster."""
        return cast(str, await self._call("invite", minutes, name))

    async def reload_rules(self) -> str:
        """Install this host's rules file on all hosts."""
        return cast(str, await self._call("reload_rules"))

    async def apply_rules(
        self, text: str, *, file: str = "", dry_run: bool = False
    ) -> results.RulesBody:
        """Validate the text of a rules file, and install it on all hosts."""
        return cast(results.RulesBody, await self._call("apply_rules", text, file, dry_run))

    async def get_backup(self) -> str:
        """Return the text of a backup of the cluster's state, without secrets."""
        return cast(str, await self._call("get_backup"))

    async def restore_backup(
        self, text: str, *, dry_run: bool = False, force: bool = False
    ) -> results.RestoreBody:
        """Restore a backup, keeping everything that is newer."""
        return cast(results.RestoreBody, await self._call("restore_backup", text, dry_run, force))

    async def restart(self) -> None:
        """Stop all applications in stop order, then restart every supervisord."""
        await self._call("restart")

    async def shutdown(self) -> None:
        """Stop all applications in stop order, then shut down every supervisord."""
        await self._call("shutdown")

    async def get_all_addresses_info(self) -> list[results.AddressBody]:
        """Return the status of all hosts."""
        return cast(list[results.AddressBody], await self._call("get_all_addresses_info"))

    async def get_address_info(self, name: str) -> results.AddressBody:
        """Return the status of one host."""
        return cast(results.AddressBody, await self._call("get_address_info", name))

    async def get_host_statistics(self, name: str) -> results.HostStatistics:
        """Return the CPU, memory, load, disk and network usage of a host."""
        return cast(results.HostStatistics, await self._call("get_host_statistics", name))

    async def get_process_statistics(self, name: str) -> list[results.ProcessStatistics]:
        """Return the CPU and memory usage of each process on a host."""
        return cast(
            list[results.ProcessStatistics], await self._call("get_process_statistics", name)
        )

    async def get_statistics_history(
        self, name: str, *, namespec: str = ""
    ) -> results.StatisticsHistoryBody:
        """Return the last ten minutes of statistics for a host and one of its processes."""
        return cast(
            results.StatisticsHistoryBody,
            await self._call("get_statistics_history", name, namespec),
        )

    async def drain(self, name: str, *, wait: bool = True) -> None:
        """Move a host's managed programs to other hosts, and start no new ones on it."""
        await self._call("drain", name, wait)

    async def undrain(self, name: str) -> None:
        """Allow programs to start on a drained host again."""
        await self._call("undrain", name)

    async def fence(self, name: str) -> None:
        """Isolate a host from the cluster until it is unfenced."""
        await self._call("fence", name)

    async def unfence(self, name: str) -> None:
        """Allow a fenced host to rejoin the cluster."""
        await self._call("unfence", name)

    async def absent(self, name: str) -> None:
        """Declare that a host is switched off, so that the quorum does not count it."""
        await self._call("absent", name)

    async def recover_quorum(self) -> None:
        """Continue with the reachable directors after a majority is switched off or lost."""
        await self._call("recover_quorum")

    async def promote(self, name: str) -> None:
        """Make a member a director, in a star or in NATS mode."""
        await self._call("promote", name)

    async def demote(self, name: str) -> None:
        """Make a director a member, in a star or in NATS mode."""
        await self._call("demote", name)

    async def add_address(self, name: str, host: str, *, port: int = 0, key: str = "") -> None:
        """Add a host to the cluster, or replace its public key."""
        await self._call("add_address", name, host, port, key)

    async def remove_address(self, name: str) -> None:
        """Remove a host from the cluster."""
        await self._call("remove_address", name)

    async def replace_address(self, name: str) -> None:
        """Let another machine take the name of a host that is dead."""
        await self._call("replace_address", name)

    async def remove_addresses(self, names: str, *, only_dead: bool = False) -> None:
        """Remove several hosts, or none if one of them cannot be removed."""
        await self._call("remove_addresses", names, only_dead)

    async def preview_removal(self, *, names: str = "") -> list[results.RemovalBody]:
        """Preview the removal of hosts, by default of all that are not RUNNING."""
        return cast(list[results.RemovalBody], await self._call("preview_removal", names))

    async def get_versions(self, name: str) -> results.VersionsBody:
        """Return the installed and running versions on a host, and what needs a restart."""
        return cast(results.VersionsBody, await self._call("get_versions", name))

    async def check_configuration(self, name: str) -> results.CheckBody:
        """Run `supvisors check` on a host."""
        return cast(results.CheckBody, await self._call("check_configuration", name))

    async def reread_configuration(self, name: str) -> results.RereadBody:
        """Reread a supervisord's configuration, and return the changes without applying them."""
        return cast(results.RereadBody, await self._call("reread_configuration", name))

    async def update_groups(self, name: str, digest: str) -> results.UpdateBody:
        """Start applying the changes that `reread_configuration` returned."""
        return cast(results.UpdateBody, await self._call("update_groups", name, digest))

    async def get_update(self, name: str) -> results.UpdateBody:
        """Return the progress of the last update on a host."""
        return cast(results.UpdateBody, await self._call("get_update", name))

    async def change_log_level(self, level: str, *, address: str = "") -> None:
        """Set the log level of a host's agent, until that agent restarts."""
        await self._call("change_log_level", level, address)

    async def get_all_applications_info(self) -> list[results.ApplicationBody]:
        """Return the status of all applications."""
        return cast(list[results.ApplicationBody], await self._call("get_all_applications_info"))

    async def get_application_info(self, name: str) -> results.ApplicationBody:
        """Return the status of one application."""
        return cast(results.ApplicationBody, await self._call("get_application_info", name))

    async def get_application_rules(self, name: str) -> results.NamedApplicationRule:
        """Return the rules of an application."""
        return cast(results.NamedApplicationRule, await self._call("get_application_rules", name))

    async def why_application(self, name: str) -> list[results.ProcessReasonBody]:
        """Return what each process of an application depends on, and what it waits for."""
        return cast(list[results.ProcessReasonBody], await self._call("why_application", name))

    async def start_application(self, name: str, *, strategy: str = "", wait: bool = True) -> None:
        """Start an application, following its start sequence."""
        await self._call("start_application", strategy, name, wait)

    async def stop_application(self, name: str, *, wait: bool = True) -> None:
        """Stop an application, following its stop sequence."""
        await self._call("stop_application", name, wait)

    async def restart_application(
        self, name: str, *, strategy: str = "", wait: bool = True
    ) -> None:
        """Stop an application, then start it."""
        await self._call("restart_application", strategy, name, wait)

    async def restart_sequence(self, *, wait: bool = True) -> None:
        """Start all applications that have a start sequence, in that sequence."""
        await self._call("restart_sequence", wait)

    async def stop_all_applications(self, *, wait: bool = True) -> None:
        """Stop all managed applications, following their stop sequence."""
        await self._call("stop_all_applications", wait)

    async def get_all_process_info(self) -> list[results.ProcessBody]:
        """Return the status of all processes."""
        return cast(list[results.ProcessBody], await self._call("get_all_process_info"))

    async def get_process_info(self, namespec: str) -> list[results.ProcessBody]:
        """Return the status of a process or a group."""
        return cast(list[results.ProcessBody], await self._call("get_process_info", namespec))

    async def get_process_rules(self, namespec: str) -> list[results.NamedProcessRule]:
        """Return the rules of a process or a group."""
        return cast(list[results.NamedProcessRule], await self._call("get_process_rules", namespec))

    async def get_process_facts(self, namespec: str) -> list[results.FactsBody]:
        """Return a process's exit code, signal, run time and restart count on each host."""
        return cast(list[results.FactsBody], await self._call("get_process_facts", namespec))

    async def why(self, namespec: str) -> results.WhyBody:
        """Explain the state and the placement of a process."""
        return cast(results.WhyBody, await self._call("why", namespec))

    async def tail_process(
        self, namespec: str, *, address: str = "", channel: str = "stdout", length: int = 1600
    ) -> str:
        """Return the end of the log of a process."""
        return cast(str, await self._call("tail_process", namespec, address, channel, length))

    async def read_output(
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
            results.OutputBody,
            await self._call("read_output", namespec, address, channel, offset, length, file),
        )

    async def start_process(
        self, namespec: str, *, strategy: str = "", args: str = "", wait: bool = True
    ) -> None:
        """Start processes on hosts that their rules allow, using the starting strategy."""
        await self._call("start_process", strategy, namespec, args, wait)

    async def start_any_process(
        self, pattern: str, *, strategy: str = "", args: str = "", wait: bool = True
    ) -> str:
        """Start the first matching process that is down and can start, and return its name."""
        return cast(str, await self._call("start_any_process", strategy, pattern, args, wait))

    async def start_args(self, namespec: str, *, args: str = "", wait: bool = True) -> None:
        """Start processes on the host that receives the call."""
        await self._call("start_args", namespec, args, wait)

    async def stop_process(self, namespec: str, *, wait: bool = True) -> None:
        """Stop processes wherever they run."""
        await self._call("stop_process", namespec, wait)

    async def restart_process(
        self, namespec: str, *, strategy: str = "", args: str = "", wait: bool = True
    ) -> None:
        """Stop processes, then start them."""
        await self._call("restart_process", strategy, namespec, args, wait)

    async def rolling_restart(
        self, namespec: str, *, at_a_time: int = 1, wait: bool = True
    ) -> None:
        """Restart processes in batches, stopping at the first failure."""
        await self._call("rolling_restart", namespec, at_a_time, wait)

    async def start_on_host(
        self, namespec: str, address: str, *, args: str = "", wait: bool = True
    ) -> None:
        """Start processes on one host."""
        await self._call("start_on_host", namespec, address, args, wait)

    async def stop_on_host(self, namespec: str, address: str, *, wait: bool = True) -> None:
        """Stop processes on one host only."""
        await self._call("stop_on_host", namespec, address, wait)

    async def restart_on_host(
        self, namespec: str, address: str, *, args: str = "", wait: bool = True
    ) -> None:
        """Restart processes on one host only."""
        await self._call("restart_on_host", namespec, address, args, wait)

    async def move_process(self, namespec: str, address: str, *, wait: bool = True) -> None:
        """Stop single-instance processes, then start them on the given host."""
        await self._call("move_process", namespec, address, wait)

    async def keep_copy(self, namespec: str, address: str, *, wait: bool = True) -> None:
        """Resolve a conflict by keeping the copy on one host and stopping the others."""
        await self._call("keep_copy", namespec, address, wait)

    async def enable(self, namespec: str) -> None:
        """Allow processes to be started again."""
        await self._call("enable", namespec)

    async def disable(self, namespec: str) -> None:
        """Prevent processes from being started until they are enabled."""
        await self._call("disable", namespec)

    async def plan_start(self, name: str, *, strategy: str = "") -> results.DryRunBody:
        """Preview the steps of a start, without changing anything."""
        return cast(results.DryRunBody, await self._call("plan_start", name, strategy))

    async def plan_stop(self, name: str) -> results.DryRunBody:
        """Preview the steps of a stop, without changing anything."""
        return cast(results.DryRunBody, await self._call("plan_stop", name))

    async def plan_start_all(self) -> results.DryRunBody:
        """Preview the steps of starting all applications, without changing anything."""
        return cast(results.DryRunBody, await self._call("plan_start_all"))

    async def plan_stop_all(self) -> results.DryRunBody:
        """Preview the steps of stopping all applications, without changing anything."""
        return cast(results.DryRunBody, await self._call("plan_stop_all"))

    async def plan_start_any(self, pattern: str, *, strategy: str = "") -> results.DryRunBody:
        """Preview which matching process would start, without changing anything."""
        return cast(results.DryRunBody, await self._call("plan_start_any", pattern, strategy))

    async def plan_restart(self, name: str, *, strategy: str = "") -> results.DryRunBody:
        """Preview the steps of a restart, without changing anything."""
        return cast(results.DryRunBody, await self._call("plan_restart", name, strategy))

    async def plan_rolling_restart(
        self, namespec: str, *, at_a_time: int = 1
    ) -> results.DryRunBody:
        """Preview the steps of a rolling restart, without changing anything."""
        return cast(
            results.DryRunBody, await self._call("plan_rolling_restart", namespec, at_a_time)
        )

    async def plan_on_host(self, namespec: str, action: str, address: str) -> results.DryRunBody:
        """Preview the steps of a command that names a host, without changing anything."""
        return cast(results.DryRunBody, await self._call("plan_on_host", namespec, action, address))

    async def plan_conciliate(self, *, strategy: str = "") -> results.DryRunBody:
        """Preview how conflicts would be resolved, without changing anything."""
        return cast(results.DryRunBody, await self._call("plan_conciliate", strategy))

    async def plan_drain(self, name: str) -> results.DryRunBody:
        """Preview the steps of draining a host, without changing anything."""
        return cast(results.DryRunBody, await self._call("plan_drain", name))

    async def plan_loss(self, name: str) -> results.DryRunBody:
        """Preview what would happen if a host were lost."""
        return cast(results.DryRunBody, await self._call("plan_loss", name))

    async def get_dump(self) -> str:
        """Return the input from which starts and stops are decided, as TOML."""
        return cast(str, await self._call("get_dump"))

    async def get_hooks(self) -> list[results.HookBody]:
        """Return the notification hooks of this host with their delivery counts."""
        return cast(list[results.HookBody], await self._call("get_hooks"))

    async def test_hook(self, name: str) -> None:
        """Send a test message through a notification hook."""
        await self._call("test_hook", name)

    async def open_session(self, *, role: str = "operate", user: str = "local") -> str:
        """Create a one-time sign-in link for the web UI."""
        return cast(str, await self._call("open_session", role, user))
