"""The XML-RPC namespace `supvisors` on supervisord's HTTP servers.

Must not touch: what a command means: the agent's table of commands knows that.
Invariants: every method is listed on every server, and refused where the access policy forbids it.
Tests: tests/plugin/test_interface.py, tests/live/test_rpc.py.
"""

from __future__ import annotations

from typing import Any

from supervisor.xmlrpc import Faults

from supvisors.plugin.rpc.access import RpcAccess
from supvisors.plugin.rpc.answers import fault
from supvisors.plugin.rpc.callers import why_refused
from supvisors.plugin.rpc.forwarding import PendingCalls


class SupvisorsRPCInterface:
    """The methods of `supvisors.*`. Supervisor lists the methods defined in this very class.

    Args:
        access: what its HTTP server lets through.
    """

    def __init__(self, calls: PendingCalls, access: RpcAccess) -> None:
        self._calls = calls
        self._access = access

    def _inform(self, method: str, params: tuple[Any, ...]) -> Any:
        """Forward what informs about this site."""
        return self._forward(method, params, self._access.refusal(controls=False))

    def _control(self, method: str, params: tuple[Any, ...], wait: Any = False) -> Any:
        """Forward what starts or stops something, or reaches other hosts."""
        return self._forward(method, params, self._access.refusal(controls=True), wait)

    def _forward(
        self, method: str, params: tuple[Any, ...], refusal: str, wait: Any = False
    ) -> Any:
        if why := why_refused() or refusal:
            raise fault(Faults.FAILED, f"{method} is refused: {why}")
        return self._calls.forward(method, params, wait=bool(wait), role=self._access.role)

    # --- what informs ----------------------------------------------------------------------

    def get_api_version(self) -> Any:
        """Return the version of the supvisors namespace.

        @return string result  The version.
        """
        return self._inform("get_api_version", ())

    def get_supvisors_state(self) -> Any:
        """Return the state of Supvisors, with the keys of the `supvisors` status.

        @return struct result  The state.
        """
        return self._inform("get_supvisors_state", ())

    def get_master_address(self) -> Any:
        """Return the name of the address that is the master, empty when there is none.

        @return string result  The name of the address.
        """
        return self._inform("get_master_address", ())

    def get_address_info(self, address_name: Any) -> Any:
        """Return what is known of an address, with the keys of the `address` status.

        @param string address_name  The name of the address.
        @return struct result  The status.
        """
        return self._inform("get_address_info", (address_name,))

    def get_all_addresses_info(self) -> Any:
        """Return what is known of all addresses, in the order of `address_list`.

        @return array result  The statuses.
        """
        return self._inform("get_all_addresses_info", ())

    def get_application_info(self, application_name: Any) -> Any:
        """Return what is known of an application, with the keys of the `application` status.

        @param string application_name  The name of the application.
        @return struct result  The status.
        """
        return self._inform("get_application_info", (application_name,))

    def get_all_applications_info(self) -> Any:
        """Return what is known of all applications, by name.

        @return array result  The statuses.
        """
        return self._inform("get_all_applications_info", ())

    def get_process_info(self, namespec: Any) -> Any:
        """Return what is known of a process, with the keys of the `process` status.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @return array result  The statuses.
        """
        return self._inform("get_process_info", (namespec,))

    def get_all_process_info(self) -> Any:
        """Return what is known of all processes, by name.

        @return array result  The statuses.
        """
        return self._inform("get_all_process_info", ())

    def get_status(self) -> Any:
        """Return all that is known at one instant, and what an operator should look at.

        The keys `supvisors`, `addresses`, `applications` and `processes` hold the statuses.
        `master` is the name of the master's address, empty when there is none, and `warnings` holds
        sentences.

        @return struct result  The statuses.
        """
        return self._inform("get_status", ())

    def get_strategies(self) -> Any:
        """Return which strategies are in force, and which there are.

        @return struct result  The strategies.
        """
        return self._inform("get_strategies", ())

    def get_application_rules(self, application_name: Any) -> Any:
        """Return what the rules say of an application.

        @param string application_name  The name of the application.
        @return struct result  The rules.
        """
        return self._inform("get_application_rules", (application_name,))

    def get_process_rules(self, namespec: Any) -> Any:
        """Return what the rules say of a process.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @return array result  The rules.
        """
        return self._inform("get_process_rules", (namespec,))

    def get_conflicts(self) -> Any:
        """Return the processes that run more often than their rules want.

        @return array result  The statuses of the processes.
        """
        return self._inform("get_conflicts", ())

    def get_plans(self) -> Any:
        """Return the plans of the master that are under way, and how far they are.

        @return array result  The plans.
        """
        return self._inform("get_plans", ())

    def get_history(self, seconds: Any) -> Any:
        """Return what happened to hosts, masters, plans, conflicts and by operators.

        @param int seconds  How long ago the first of it may be.
        @return array result  What happened, oldest first.
        """
        return self._inform("get_history", (seconds,))

    def why(self, namespec: Any) -> Any:
        """Return why a process is where it is, and why it is nowhere else.

        @param string namespec  The name of the process.
        @return struct result  The rule that applied, refused addresses, last transitions.
        """
        return self._inform("why", (namespec,))

    def get_process_facts(self, namespec: Any) -> Any:
        """Return what each address knows of a process: exit code, signal, run time, restarts.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @return array result  The facts; those that there are none of are empty.
        """
        return self._inform("get_process_facts", (namespec,))

    def get_warnings(self) -> Any:
        """Return what an operator should look at.

        @return array result  Sentences.
        """
        return self._inform("get_warnings", ())

    def get_board(self) -> Any:
        """Return all that the event port does not tell.

        @return struct result  Master, plans, intents, conflicts and warnings.
        """
        return self._inform("get_board", ())

    def plan_start(self, name: Any, strategy: Any = "") -> Any:
        """Return the orders that a start would give; nothing is done.

        @param string name  An application, `group:name` or `group:*`.
        @param string strategy  A starting strategy, by name or number; empty for the rules'.
        @return struct result  The orders, what would be down, problems and notes.
        """
        return self._inform("plan_start", (name, strategy))

    def plan_stop(self, name: Any) -> Any:
        """Return the orders that a stop would give; nothing is done.

        @param string name  An application, `group:name` or `group:*`.
        @return struct result  The orders, what would be down, problems and notes.
        """
        return self._inform("plan_stop", (name,))

    def plan_restart(self, name: Any, strategy: Any = "") -> Any:
        """Return the orders that a restart would give; nothing is done.

        @param string name  An application, `group:name` or `group:*`.
        @param string strategy  A starting strategy, by name or number; empty for the rules'.
        @return struct result  The orders, what would be down, problems and notes.
        """
        return self._inform("plan_restart", (name, strategy))

    def plan_rolling_restart(self, namespec: Any, at_a_time: Any = 1) -> Any:
        """Return the orders that a rolling restart would give; nothing is done.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param int at_a_time  How many are down at a time.
        @return struct result  The orders, what would be down, problems and notes.
        """
        return self._inform("plan_rolling_restart", (namespec, at_a_time))

    def plan_conciliate(self, strategy: Any) -> Any:
        """Return the orders that a conciliation would give; nothing is done.

        @param string strategy  A conciliation strategy, by name or number.
        @return struct result  The orders, what would be down, problems and notes.
        """
        return self._inform("plan_conciliate", (strategy,))

    def plan_drain(self, address_name: Any) -> Any:
        """Return the orders that a drain would give; nothing is done.

        @param string address_name  The name of the address.
        @return struct result  The orders, what would be down, problems and notes.
        """
        return self._inform("plan_drain", (address_name,))

    def plan_loss(self, address_name: Any) -> Any:
        """Return the orders that would follow the loss of a host; nothing is done.

        @param string address_name  The name of the address.
        @return struct result  The orders, what would be down, problems and notes.
        """
        return self._inform("plan_loss", (address_name,))

    def get_host_statistics(self, address_name: Any) -> Any:
        """Return CPU, memory, load, disks and network of a host.

        @param string address_name  The name of the address.
        @return struct result  The numbers.
        """
        return self._inform("get_host_statistics", (address_name,))

    def get_process_statistics(self, address_name: Any) -> Any:
        """Return CPU and memory of the processes of a host, children included.

        @param string address_name  The name of the address.
        @return array result  The numbers of each process that runs.
        """
        return self._inform("get_process_statistics", (address_name,))

    def get_statistics_history(self, address_name: Any, namespec: Any = "") -> Any:
        """Return ten minutes of statistics, which the HTTP door keeps.

        @param string address_name  The name of the address.
        @param string namespec  A process there; empty for none.
        @return struct result  The samples of the host and of the process.
        """
        return self._inform("get_statistics_history", (address_name, namespec))

    def get_versions(self, address_name: Any) -> Any:
        """Return what is installed on a host, and what runs there.

        @param string address_name  The name of the address.
        @return struct result  The versions, and what is to be restarted.
        """
        return self._inform("get_versions", (address_name,))

    # --- what controls ---------------------------------------------------------------------

    def start_args(self, namespec: Any, extra_args: Any = "", wait: Any = True) -> Any:
        """Start a process of this address with arguments added to its command line.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param string extra_args  The arguments, as in a shell; empty for none.
        @param boolean wait  Return when it runs or has failed, not when it was ordered.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("start_args", (namespec, extra_args, wait), wait)

    def tail_process(
        self, namespec: Any, address_name: Any = "", channel: Any = "stdout", length: Any = 1600
    ) -> Any:
        """Return the end of what a process wrote, on whatever address.

        @param string namespec  The name of the process.
        @param string address_name  Where; empty for where it runs.
        @param string channel  What it wrote to: `stdout` or `stderr`.
        @param int length  How many bytes.
        @return string result  The text.
        """
        return self._control("tail_process", (namespec, address_name, channel, length))

    def start_application(self, strategy: Any, application_name: Any, wait: Any = True) -> Any:
        """Start an application in the order of its rules.

        @param string strategy  A starting strategy, by name or number; empty for the rules'.
        @param string application_name  The name of the application.
        @param boolean wait  Return when it runs or has failed, not when it was ordered.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("start_application", (strategy, application_name, wait), wait)

    def stop_application(self, application_name: Any, wait: Any = True) -> Any:
        """Stop an application in the order of its rules, wherever it runs.

        @param string application_name  The name of the application.
        @param boolean wait  Return when it has stopped, not when it was ordered.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("stop_application", (application_name, wait), wait)

    def restart_application(self, strategy: Any, application_name: Any, wait: Any = True) -> Any:
        """Stop an application, then start it, both in the order of its rules.

        @param string strategy  A starting strategy, by name or number; empty for the rules'.
        @param string application_name  The name of the application.
        @param boolean wait  Return when it runs again or has failed, not when it was ordered.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("restart_application", (strategy, application_name, wait), wait)

    def start_process(
        self, strategy: Any, namespec: Any, extra_args: Any = "", wait: Any = True
    ) -> Any:
        """Start a process where its rules and the strategy say.

        @param string strategy  A starting strategy, by name or number; empty for the rules'.
        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param string extra_args  The arguments, as in a shell; empty for none.
        @param boolean wait  Return when it runs or has failed, not when it was ordered.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("start_process", (strategy, namespec, extra_args, wait), wait)

    def stop_process(self, namespec: Any, wait: Any = True) -> Any:
        """Stop a process on every address where it runs.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param boolean wait  Return when it has stopped everywhere, not when it was ordered.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("stop_process", (namespec, wait), wait)

    def restart_process(
        self, strategy: Any, namespec: Any, extra_args: Any = "", wait: Any = True
    ) -> Any:
        """Stop a process everywhere, then start it where its rules and the strategy say.

        @param string strategy  A starting strategy, by name or number; empty for the rules'.
        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param string extra_args  The arguments, as in a shell; empty for none.
        @param boolean wait  Return when it runs again or has failed, not when it was ordered.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("restart_process", (strategy, namespec, extra_args, wait), wait)

    def rolling_restart(self, namespec: Any, at_a_time: Any = 1, wait: Any = True) -> Any:
        """Restart processes some at a time, and no more of them after one has failed.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param int at_a_time  How many are down at a time.
        @param boolean wait  Return when all run again or one failed, not when it was ordered.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("rolling_restart", (namespec, at_a_time, wait), wait)

    def conciliate(self, strategy: Any) -> Any:
        """Resolve the conflicts that wait for an operator.

        @param string strategy  A conciliation strategy, by name or number.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("conciliate", (strategy,))

    def restart(self) -> Any:
        """Stop everything in the order of the rules, and restart every supervisord.

        @return boolean result  Always true unless there is a fault.
        """
        return self._control("restart", ())

    def shutdown(self) -> Any:
        """Stop everything in the order of the rules, and shut every supervisord down.

        @return boolean result  Always true unless there is a fault.
        """
        return self._control("shutdown", ())

    def enable(self, namespec: Any) -> Any:
        """Let a process that was disabled, or stopped by an operator, be started again.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("enable", (namespec,))

    def disable(self, namespec: Any) -> Any:
        """Let nobody start a process until it is enabled; one that runs goes on.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("disable", (namespec,))

    def drain(self, address_name: Any, wait: Any = True) -> Any:
        """Move the managed programs of an address elsewhere, and start none there.

        @param string address_name  The name of the address.
        @param boolean wait  Return when all have moved, not when it was ordered.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("drain", (address_name, wait), wait)

    def undrain(self, address_name: Any) -> Any:
        """Let programs be started on an address again that was drained.

        @param string address_name  The name of the address.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("undrain", (address_name,))

    def add_address(self, address_name: Any, host: Any, port: Any = 0, key: Any = "") -> Any:
        """Add an address to the site, or replace its key.

        @param string address_name  The name of the address.
        @param string host  Its host name or IP address.
        @param int port  Its internal_port; 0 for that of the host that is asked.
        @param string key  Its public key; empty for the one that is held, or for none.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("add_address", (address_name, host, port, key))

    def remove_address(self, address_name: Any) -> Any:
        """Take an address out of the site.

        @param string address_name  The name of the address.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("remove_address", (address_name,))

    def invite(self, minutes: Any = 60) -> Any:
        """Return a line by which one new host joins the site.

        @param int minutes  How long the invitation counts.
        @return string result  The line, which is a secret.
        """
        return self._control("invite", (minutes,))

    def fence(self, address_name: Any) -> Any:
        """Isolate an address from all others until it is unfenced; it goes on by itself.

        @param string address_name  The name of another address than the one that is asked.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("fence", (address_name,))

    def unfence(self, address_name: Any) -> Any:
        """Let an address that was fenced come back.

        @param string address_name  The name of another address than the one that is asked.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("unfence", (address_name,))

    def absent(self, address_name: Any) -> Any:
        """Say that an address is switched off: nobody waits for it until it is back.

        @param string address_name  The name of another address than the one that is asked.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("absent", (address_name,))

    def reload_rules(self) -> Any:
        """Have the rules files read anew: they are in force on every address, or on none.

        @return string result  What became of it, a line for each address.
        """
        return self._control("reload_rules", ())

    def read_output(
        self,
        namespec: Any,
        address_name: Any = "",
        channel: Any = "stdout",
        offset: Any = -1600,
        length: Any = 65536,
        file: Any = "",
    ) -> Any:
        """Return what a process wrote from an offset on, on whatever address.

        @param string namespec  The name of the process.
        @param string address_name  Where; empty for where it runs.
        @param string channel  What it wrote to: `stdout` or `stderr`.
        @param int offset  The first byte, from the end if negative; a string beyond 32 bits.
        @param int length  Most bytes to read.
        @param string file  The `file` of the answer before; empty at first.
        @return struct result  The text, and the `offset` and `file` to go on with.
        """
        return self._control("read_output", (namespec, address_name, channel, offset, length, file))

    def check_configuration(self, address_name: Any) -> Any:
        """Run `supvisors check` on a host.

        @param string address_name  The name of the address.
        @return struct result  Its file, whether it has no fault, and the findings.
        """
        return self._control("check_configuration", (address_name,), wait=True)

    def reread_configuration(self, address_name: Any) -> Any:
        """Have a supervisord read its configuration anew; nothing is started or stopped.

        @param string address_name  The name of the address.
        @return struct result  The groups that an update would touch, and a digest of that.
        """
        return self._control("reread_configuration", (address_name,))

    def update_groups(self, address_name: Any, digest: Any) -> Any:
        """Begin on a host what `supervisorctl update` does there.

        @param string address_name  The name of the address.
        @param string digest  That of the reading whose changes are meant.
        @return struct result  How far it is.
        """
        return self._control("update_groups", (address_name, digest))

    def get_update(self, address_name: Any) -> Any:
        """Return how far the last update of a host is.

        @param string address_name  The name of the address.
        @return struct result  Its groups, its problem, and what starts or has failed.
        """
        return self._control("get_update", (address_name,))

    def get_hooks(self) -> Any:
        """Return the hooks of this host.

        @return array result  Each hook with its counts and its problem.
        """
        return self._control("get_hooks", ())

    def test_hook(self, name: Any) -> Any:
        """Send a test message through a hook of this host.

        @param string name  The name of the hook.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("test_hook", (name,), wait=True)

    def open_session(self, role: Any = "operate", user: Any = "local") -> Any:
        """Return a link that signs a browser in at the HTTP door, once and within a minute.

        @param string role  `watch`, `view`, `operate` or `admin`.
        @param string user  The name that causes and logs show.
        @return string result  The link.
        """
        elsewhere = "" if self._access.is_unix else "call it through [unix_http_server]"
        refusal = self._access.refusal(controls=True) or elsewhere
        return self._forward("open_session", (role, user), refusal)
