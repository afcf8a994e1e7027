"""One typed method for each command. `make fmt` writes this file from their table.

Must not touch: how a command is sent.
Tests: tests/api/test_table.py.
"""

from __future__ import annotations

from typing import Any, cast

from supvisors.api import results


class CommandMethods:
    """The methods of `Commands`; `docs/http-api.md` explains their parameters."""

    async def _call(self, name: str, *params: Any) -> Any:
        raise NotImplementedError

    async def get_api_version(self) -> str:
        """Return the version of the commands."""
        return cast(str, await self._call("get_api_version"))

    async def get_status(self) -> results.StatusBody:
        """Return the whole site at one instant."""
        return cast(results.StatusBody, await self._call("get_status"))

    async def get_supvisors_state(self) -> results.StateBody:
        """Return the state of Supvisors."""
        return cast(results.StateBody, await self._call("get_supvisors_state"))

    async def get_master_address(self) -> str:
        """Return the name of the master, empty without one."""
        return cast(str, await self._call("get_master_address"))

    async def get_strategies(self) -> results.StrategiesBody:
        """Return the strategies."""
        return cast(results.StrategiesBody, await self._call("get_strategies"))

    async def get_conflicts(self) -> list[results.ProcessBody]:
        """Return the processes that run too often."""
        return cast(list[results.ProcessBody], await self._call("get_conflicts"))

    async def get_plans(self) -> list[results.PlanBody]:
        """Return the plans under way."""
        return cast(list[results.PlanBody], await self._call("get_plans"))

    async def get_warnings(self) -> list[str]:
        """Return all that an operator should look at."""
        return cast(list[str], await self._call("get_warnings"))

    async def get_board(self) -> results.BoardBody:
        """Return all that the event port does not tell."""
        return cast(results.BoardBody, await self._call("get_board"))

    async def get_history(self, seconds: int) -> list[results.HappeningBody]:
        """Return the history of hosts, masters, plans and orders."""
        return cast(list[results.HappeningBody], await self._call("get_history", seconds))

    async def conciliate(self, *, strategy: str = "") -> None:
        """Resolve all conflicts."""
        await self._call("conciliate", strategy)

    async def invite(self, *, minutes: int = 60) -> str:
        """Return a line by which one new host joins the site."""
        return cast(str, await self._call("invite", minutes))

    async def reload_rules(self) -> str:
        """Put the rules files in force, on all addresses or on none."""
        return cast(str, await self._call("reload_rules"))

    async def restart(self) -> None:
        """Stop everything in order, and restart every supervisord."""
        await self._call("restart")

    async def shutdown(self) -> None:
        """Stop everything in order, and shut every supervisord down."""
        await self._call("shutdown")

    async def get_all_addresses_info(self) -> list[results.AddressBody]:
        """Return all addresses."""
        return cast(list[results.AddressBody], await self._call("get_all_addresses_info"))

    async def get_address_info(self, name: str) -> results.AddressBody:
        """Return one address."""
        return cast(results.AddressBody, await self._call("get_address_info", name))

    async def get_host_statistics(self, name: str) -> results.HostStatistics:
        """Return CPU, memory, load, disks and network of a host."""
        return cast(results.HostStatistics, await self._call("get_host_statistics", name))

    async def get_process_statistics(self, name: str) -> list[results.ProcessStatistics]:
        """Return CPU and memory of the processes of a host."""
        return cast(
            list[results.ProcessStatistics], await self._call("get_process_statistics", name)
        )

    async def get_statistics_history(
        self, name: str, *, namespec: str = ""
    ) -> results.StatisticsHistoryBody:
        """Return ten minutes of statistics of a host, and of one process there."""
        return cast(
            results.StatisticsHistoryBody,
            await self._call("get_statistics_history", name, namespec),
        )

    async def drain(self, name: str, *, wait: bool = True) -> None:
        """Move the programs of a host elsewhere, and start none there."""
        await self._call("drain", name, wait)

    async def undrain(self, name: str) -> None:
        """Let programs start on a drained host again."""
        await self._call("undrain", name)

    async def fence(self, name: str) -> None:
        """Shut an address out."""
        await self._call("fence", name)

    async def unfence(self, name: str) -> None:
        """Let a fenced address come back."""
        await self._call("unfence", name)

    async def absent(self, name: str) -> None:
        """Say that a host is switched off, so that no quorum counts it."""
        await self._call("absent", name)

    async def add_address(self, name: str, host: str, *, port: int = 0, key: str = "") -> None:
        """Add an address to the site, or replace its key."""
        await self._call("add_address", name, host, port, key)

    async def remove_address(self, name: str) -> None:
        """Take an address out of the site."""
        await self._call("remove_address", name)

    async def get_versions(self, name: str) -> results.VersionsBody:
        """Return what is installed on a host, what runs, and what is to be restarted."""
        return cast(results.VersionsBody, await self._call("get_versions", name))

    async def check_configuration(self, name: str) -> results.CheckBody:
        """Run `supvisors check` on a host."""
        return cast(results.CheckBody, await self._call("check_configuration", name))

    async def reread_configuration(self, name: str) -> results.RereadBody:
        """Have a supervisord read its configuration; return what an update would do."""
        return cast(results.RereadBody, await self._call("reread_configuration", name))

    async def update_groups(self, name: str, digest: str) -> results.UpdateBody:
        """Begin the update that a reading has shown."""
        return cast(results.UpdateBody, await self._call("update_groups", name, digest))

    async def get_update(self, name: str) -> results.UpdateBody:
        """Return how far the last update of a host is."""
        return cast(results.UpdateBody, await self._call("get_update", name))

    async def get_all_applications_info(self) -> list[results.ApplicationBody]:
        """Return all applications."""
        return cast(list[results.ApplicationBody], await self._call("get_all_applications_info"))

    async def get_application_info(self, name: str) -> results.ApplicationBody:
        """Return one application."""
        return cast(results.ApplicationBody, await self._call("get_application_info", name))

    async def get_application_rules(self, name: str) -> results.NamedApplicationRule:
        """Return the rule of an application."""
        return cast(results.NamedApplicationRule, await self._call("get_application_rules", name))

    async def start_application(self, name: str, *, strategy: str = "", wait: bool = True) -> None:
        """Start an application in order."""
        await self._call("start_application", strategy, name, wait)

    async def stop_application(self, name: str, *, wait: bool = True) -> None:
        """Stop an application in order."""
        await self._call("stop_application", name, wait)

    async def restart_application(
        self, name: str, *, strategy: str = "", wait: bool = True
    ) -> None:
        """Stop an application, then start it."""
        await self._call("restart_application", strategy, name, wait)

    async def get_all_process_info(self) -> list[results.ProcessBody]:
        """Return all processes."""
        return cast(list[results.ProcessBody], await self._call("get_all_process_info"))

    async def get_process_info(self, namespec: str) -> list[results.ProcessBody]:
        """Return some processes."""
        return cast(list[results.ProcessBody], await self._call("get_process_info", namespec))

    async def get_process_rules(self, namespec: str) -> list[results.NamedProcessRule]:
        """Return the rules of processes."""
        return cast(list[results.NamedProcessRule], await self._call("get_process_rules", namespec))

    async def get_process_facts(self, namespec: str) -> list[results.FactsBody]:
        """Return exit code, signal, run time and restarts, for each address."""
        return cast(list[results.FactsBody], await self._call("get_process_facts", namespec))

    async def why(self, namespec: str) -> results.WhyBody:
        """Return why a process is as it is."""
        return cast(results.WhyBody, await self._call("why", namespec))

    async def tail_process(
        self, namespec: str, *, address: str = "", channel: str = "stdout", length: int = 1600
    ) -> str:
        """Return the end of the output of a process."""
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
        """Return the output of a process from an offset on."""
        return cast(
            results.OutputBody,
            await self._call("read_output", namespec, address, channel, offset, length, file),
        )

    async def start_process(
        self, namespec: str, *, strategy: str = "", args: str = "", wait: bool = True
    ) -> None:
        """Start processes where their rules say."""
        await self._call("start_process", strategy, namespec, args, wait)

    async def start_args(self, namespec: str, *, args: str = "", wait: bool = True) -> None:
        """Start processes on the host that is asked."""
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
        """Restart processes some at a time."""
        await self._call("rolling_restart", namespec, at_a_time, wait)

    async def enable(self, namespec: str) -> None:
        """Let processes be started again."""
        await self._call("enable", namespec)

    async def disable(self, namespec: str) -> None:
        """Let nobody start processes until they are enabled."""
        await self._call("disable", namespec)

    async def plan_start(self, name: str, *, strategy: str = "") -> results.DryRunBody:
        """Return the orders that a start would give."""
        return cast(results.DryRunBody, await self._call("plan_start", name, strategy))

    async def plan_stop(self, name: str) -> results.DryRunBody:
        """Return the orders that a stop would give."""
        return cast(results.DryRunBody, await self._call("plan_stop", name))

    async def plan_restart(self, name: str, *, strategy: str = "") -> results.DryRunBody:
        """Return the orders that a restart would give."""
        return cast(results.DryRunBody, await self._call("plan_restart", name, strategy))

    async def plan_rolling_restart(
        self, namespec: str, *, at_a_time: int = 1
    ) -> results.DryRunBody:
        """Return the orders that a rolling restart would give."""
        return cast(
            results.DryRunBody, await self._call("plan_rolling_restart", namespec, at_a_time)
        )

    async def plan_conciliate(self, *, strategy: str = "") -> results.DryRunBody:
        """Return the orders that a conciliation would give."""
        return cast(results.DryRunBody, await self._call("plan_conciliate", strategy))

    async def plan_drain(self, name: str) -> results.DryRunBody:
        """Return the orders that a drain would give."""
        return cast(results.DryRunBody, await self._call("plan_drain", name))

    async def plan_loss(self, name: str) -> results.DryRunBody:
        """Return the orders that would follow the loss of a host."""
        return cast(results.DryRunBody, await self._call("plan_loss", name))

    async def get_hooks(self) -> list[results.HookBody]:
        """Return the hooks of this host with their counts."""
        return cast(list[results.HookBody], await self._call("get_hooks"))

    async def test_hook(self, name: str) -> None:
        """Send a test message through a hook."""
        await self._call("test_hook", name)

    async def open_session(self, *, role: str = "operate", user: str = "local") -> str:
        """Return a link that signs a browser in, once."""
        return cast(str, await self._call("open_session", role, user))
