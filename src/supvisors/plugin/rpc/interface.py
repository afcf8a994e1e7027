"""The XML-RPC namespace `supvisors` on supervisord's HTTP servers.

Invariants: every method is listed on every server, and refused where the access policy forbids it.
"""

from __future__ import annotations

from typing import Any

from supervisor.xmlrpc import Faults

from supvisors.plugin.rpc.access import RpcAccess
from supvisors.plugin.rpc.callers import why_refused
from supvisors.plugin.rpc.forwarding import PendingCalls
from supvisors.plugin.rpc.responses import fault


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
        """Return the state of the cluster, with the same keys as a `supvisors` event.

        @return struct result  The state.
        """
        return self._inform("get_supvisors_state", ())

    def get_master_address(self) -> Any:
        """Return the name of the master, or an empty string if there is none.

        @return string result  The name of the host.
        """
        return self._inform("get_master_address", ())

    def get_address_info(self, address_name: Any) -> Any:
        """Return the status of a host, with the same keys as an `address` event.

        @param string address_name  The name of the host.
        @return struct result  The status.
        """
        return self._inform("get_address_info", (address_name,))

    def get_all_addresses_info(self) -> Any:
        """Return the status of all hosts, in the order of `address_list`.

        @return array result  The statuses.
        """
        return self._inform("get_all_addresses_info", ())

    def get_application_info(self, application_name: Any) -> Any:
        """Return the status of an application, with the same keys as an `application` event.

        @param string application_name  The name of the application.
        @return struct result  The status.
        """
        return self._inform("get_application_info", (application_name,))

    def get_all_applications_info(self) -> Any:
        """Return the status of all applications, sorted by name.

        @return array result  The statuses.
        """
        return self._inform("get_all_applications_info", ())

    def get_process_info(self, namespec: Any) -> Any:
        """Return the status of a process or a group, with the same keys as a `process` event.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @return array result  The statuses.
        """
        return self._inform("get_process_info", (namespec,))

    def get_all_process_info(self) -> Any:
        """Return the status of all processes, sorted by name.

        @return array result  The statuses.
        """
        return self._inform("get_all_process_info", ())

    def get_status(self) -> Any:
        """Return a consistent snapshot of the whole cluster.

        The keys `supvisors`, `addresses`, `applications` and `processes` hold the statuses.
        `master` is the name of the master, or empty if there is none. `warnings` is a list of
        warning messages.

        @return struct result  The statuses.
        """
        return self._inform("get_status", ())

    def get_strategies(self) -> Any:
        """Return the active and the available strategies.

        @return struct result  The strategies.
        """
        return self._inform("get_strategies", ())

    def get_application_rules(self, application_name: Any) -> Any:
        """Return the rules of an application.

        @param string application_name  The name of the application.
        @return struct result  The rules.
        """
        return self._inform("get_application_rules", (application_name,))

    def get_process_rules(self, namespec: Any) -> Any:
        """Return the rules of a process or a group.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @return array result  The rules.
        """
        return self._inform("get_process_rules", (namespec,))

    def get_conflicts(self) -> Any:
        """Return the processes that run on more hosts than their rules allow.

        @return array result  The statuses of the processes.
        """
        return self._inform("get_conflicts", ())

    def get_plans(self) -> Any:
        """Return the plans (sequences of starts and stops) that the master is executing.

        @return array result  The plans.
        """
        return self._inform("get_plans", ())

    def get_history(self, seconds: Any) -> Any:
        """Return the history of host states, elections, plans, conflicts and commands.

        @param int seconds  How many seconds of history to return.
        @return array result  The history entries, oldest first.
        """
        return self._inform("get_history", (seconds,))

    def why(self, namespec: Any) -> Any:
        """Explain the state and the placement of a process.

        @param string namespec  The name of the process.
        @return struct result  Its rules, the hosts that cannot run it, and recent state changes.
        """
        return self._inform("why", (namespec,))

    def get_process_facts(self, namespec: Any) -> Any:
        """Return a process's exit code, signal, run time and restart count on each host.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @return array result  One struct per process and host. Missing values are empty strings.
        """
        return self._inform("get_process_facts", (namespec,))

    def get_warnings(self) -> Any:
        """Return the current warnings.

        @return array result  The warning messages.
        """
        return self._inform("get_warnings", ())

    def get_board(self) -> Any:
        """Return a summary of the cluster state that events do not cover.

        @return struct result  Master, plans, intents, conflicts and warnings.
        """
        return self._inform("get_board", ())

    def plan_start(self, name: Any, strategy: Any = "") -> Any:
        """Preview the steps of a start, without changing anything.

        @param string name  An application, `group:name` or `group:*`.
        @param string strategy  A starting strategy, by name or number; empty for the default.
        @return struct result  The steps, the processes left stopped, and any problems and notes.
        """
        return self._inform("plan_start", (name, strategy))

    def plan_stop(self, name: Any) -> Any:
        """Preview the steps of a stop, without changing anything.

        @param string name  An application, `group:name` or `group:*`.
        @return struct result  The steps, the processes left stopped, and any problems and notes.
        """
        return self._inform("plan_stop", (name,))

    def plan_restart(self, name: Any, strategy: Any = "") -> Any:
        """Preview the steps of a restart, without changing anything.

        @param string name  An application, `group:name` or `group:*`.
        @param string strategy  A starting strategy, by name or number; empty for the default.
        @return struct result  The steps, the processes left stopped, and any problems and notes.
        """
        return self._inform("plan_restart", (name, strategy))

    def plan_rolling_restart(self, namespec: Any, at_a_time: Any = 1) -> Any:
        """Preview the steps of a rolling restart, without changing anything.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param int at_a_time  How many processes to restart in each batch.
        @return struct result  The steps, the processes left stopped, and any problems and notes.
        """
        return self._inform("plan_rolling_restart", (namespec, at_a_time))

    def plan_on_host(self, namespec: Any, action: Any, address_name: Any) -> Any:
        """Preview the steps of a command that names a host, without changing anything.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param string action  `start`, `stop`, `restart`, `move` or `keep`.
        @param string address_name  The name of the host.
        @return struct result  The steps, the processes left stopped, and any problems and notes.
        """
        return self._inform("plan_on_host", (namespec, action, address_name))

    def plan_conciliate(self, strategy: Any) -> Any:
        """Preview how conflicts would be resolved, without changing anything.

        @param string strategy  A conciliation strategy, by name or number.
        @return struct result  The steps, the processes left stopped, and any problems and notes.
        """
        return self._inform("plan_conciliate", (strategy,))

    def plan_drain(self, address_name: Any) -> Any:
        """Preview the steps of draining a host, without changing anything.

        @param string address_name  The name of the host.
        @return struct result  The steps, the processes left stopped, and any problems and notes.
        """
        return self._inform("plan_drain", (address_name,))

    def plan_loss(self, address_name: Any) -> Any:
        """Preview what would happen if a host were lost, without changing anything.

        @param string address_name  The name of the host.
        @return struct result  The steps, the processes left stopped, and any problems and notes.
        """
        return self._inform("plan_loss", (address_name,))

    def get_dump(self) -> Any:
        """Return the input from which starts and stops are decided, for a bug report.

        @return string result  The input as TOML, without secrets.
        """
        return self._inform("get_dump", ())

    def get_host_statistics(self, address_name: Any) -> Any:
        """Return the CPU, memory, load, disk and network usage of a host.

        @param string address_name  The name of the host.
        @return struct result  The measurements.
        """
        return self._inform("get_host_statistics", (address_name,))

    def get_process_statistics(self, address_name: Any) -> Any:
        """Return the CPU and memory usage of each process on a host, including its children.

        @param string address_name  The name of the host.
        @return array result  The measurements of each running process.
        """
        return self._inform("get_process_statistics", (address_name,))

    def get_statistics_history(self, address_name: Any, namespec: Any = "") -> Any:
        """Return the last ten minutes of statistics. Requires the Supvisors HTTP server.

        @param string address_name  The name of the host.
        @param string namespec  A process on that host; empty for the host only.
        @return struct result  The samples of the host and of the process.
        """
        return self._inform("get_statistics_history", (address_name, namespec))

    def get_versions(self, address_name: Any) -> Any:
        """Return the installed and the running versions on a host.

        @param string address_name  The name of the host.
        @return struct result  The versions, and which process needs a restart.
        """
        return self._inform("get_versions", (address_name,))

    # --- what controls ---------------------------------------------------------------------

    def start_args(self, namespec: Any, extra_args: Any = "", wait: Any = True) -> Any:
        """Start a process on this host, with extra command-line arguments.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param string extra_args  Extra arguments, quoted as in a shell; empty for none.
        @param boolean wait  If true, wait until the start has succeeded or failed.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("start_args", (namespec, extra_args, wait), wait)

    def tail_process(
        self, namespec: Any, address_name: Any = "", channel: Any = "stdout", length: Any = 1600
    ) -> Any:
        """Return the end of the log of a process on any host.

        @param string namespec  The name of the process.
        @param string address_name  The host; empty for the one where the process runs or last ran.
        @param string channel  `stdout` or `stderr`.
        @param int length  The maximum number of bytes to read.
        @return string result  The text.
        """
        return self._control("tail_process", (namespec, address_name, channel, length))

    def start_application(self, strategy: Any, application_name: Any, wait: Any = True) -> Any:
        """Start an application, following its start sequence.

        @param string strategy  A starting strategy, by name or number; empty for the default.
        @param string application_name  The name of the application.
        @param boolean wait  If true, wait until the start has succeeded or failed.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("start_application", (strategy, application_name, wait), wait)

    def stop_application(self, application_name: Any, wait: Any = True) -> Any:
        """Stop an application on all hosts, following its stop sequence.

        @param string application_name  The name of the application.
        @param boolean wait  If true, wait until the application has stopped.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("stop_application", (application_name, wait), wait)

    def restart_application(self, strategy: Any, application_name: Any, wait: Any = True) -> Any:
        """Stop an application and start it again, following its stop and start sequences.

        @param string strategy  A starting strategy, by name or number; empty for the default.
        @param string application_name  The name of the application.
        @param boolean wait  If true, wait until the restart has succeeded or failed.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("restart_application", (strategy, application_name, wait), wait)

    def start_process(
        self, strategy: Any, namespec: Any, extra_args: Any = "", wait: Any = True
    ) -> Any:
        """Start a process on a host that its rules allow, chosen by the starting strategy.

        @param string strategy  A starting strategy, by name or number; empty for the default.
        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param string extra_args  Extra arguments, quoted as in a shell; empty for none.
        @param boolean wait  If true, wait until the start has succeeded or failed.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("start_process", (strategy, namespec, extra_args, wait), wait)

    def stop_process(self, namespec: Any, wait: Any = True) -> Any:
        """Stop a process on every host where it runs.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param boolean wait  If true, wait until the process has stopped on all hosts.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("stop_process", (namespec, wait), wait)

    def restart_process(
        self, strategy: Any, namespec: Any, extra_args: Any = "", wait: Any = True
    ) -> Any:
        """Stop a process everywhere, then start it on a host chosen by the starting strategy.

        @param string strategy  A starting strategy, by name or number; empty for the default.
        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param string extra_args  Extra arguments, quoted as in a shell; empty for none.
        @param boolean wait  If true, wait until the restart has succeeded or failed.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("restart_process", (strategy, namespec, extra_args, wait), wait)

    def rolling_restart(self, namespec: Any, at_a_time: Any = 1, wait: Any = True) -> Any:
        """Restart processes in batches, stopping at the first failure.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param int at_a_time  How many processes to restart in each batch.
        @param boolean wait  If true, wait until all processes have restarted or one has failed.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("rolling_restart", (namespec, at_a_time, wait), wait)

    def start_on_host(
        self, namespec: Any, address_name: Any, extra_args: Any = "", wait: Any = True
    ) -> Any:
        """Start a process on one host.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param string address_name  The name of the host.
        @param string extra_args  Extra arguments, quoted as in a shell; empty for none.
        @param boolean wait  If true, wait until the start has succeeded or failed.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("start_on_host", (namespec, address_name, extra_args, wait), wait)

    def stop_on_host(self, namespec: Any, address_name: Any, wait: Any = True) -> Any:
        """Stop a process on one host only.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param string address_name  The name of the host.
        @param boolean wait  If true, wait until the process has stopped on that host.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("stop_on_host", (namespec, address_name, wait), wait)

    def restart_on_host(
        self, namespec: Any, address_name: Any, extra_args: Any = "", wait: Any = True
    ) -> Any:
        """Restart a process on one host only.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param string address_name  The name of the host.
        @param string extra_args  Extra arguments, quoted as in a shell; empty for none.
        @param boolean wait  If true, wait until the restart has succeeded or failed.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("restart_on_host", (namespec, address_name, extra_args, wait), wait)

    def move_process(self, namespec: Any, address_name: Any, wait: Any = True) -> Any:
        """Stop a single-instance process, then start it on the given host.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param string address_name  The host on which it should run.
        @param boolean wait  If true, wait until the move has succeeded or failed.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("move_process", (namespec, address_name, wait), wait)

    def keep_copy(self, namespec: Any, address_name: Any, wait: Any = True) -> Any:
        """Resolve a conflict by keeping the copy on one host and stopping the others.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @param string address_name  The host whose copy keeps running.
        @param boolean wait  If true, wait until the other copies have stopped.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("keep_copy", (namespec, address_name, wait), wait)

    def conciliate(self, strategy: Any) -> Any:
        """Resolve all conflicts, in which a process runs on more hosts than its rules allow.

        @param string strategy  A conciliation strategy, by name or number.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("conciliate", (strategy,))

    def restart(self) -> Any:
        """Stop all applications in stop order, then restart every supervisord.

        @return boolean result  Always true unless there is a fault.
        """
        return self._control("restart", ())

    def shutdown(self) -> Any:
        """Stop all applications in stop order, then shut down every supervisord.

        @return boolean result  Always true unless there is a fault.
        """
        return self._control("shutdown", ())

    def enable(self, namespec: Any) -> Any:
        """Allow a process to be started again after an operator disabled it.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("enable", (namespec,))

    def disable(self, namespec: Any) -> Any:
        """Prevent a process from being started until it is enabled. This does not stop it.

        @param string namespec  The name of the process, or `group:*` for a whole group.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("disable", (namespec,))

    def drain(self, address_name: Any, wait: Any = True) -> Any:
        """Move a host's managed programs to other hosts, and start no new ones on it.

        @param string address_name  The name of the host.
        @param boolean wait  If true, wait until all programs have moved.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("drain", (address_name, wait), wait)

    def undrain(self, address_name: Any) -> Any:
        """Allow programs to start on a drained host again.

        @param string address_name  The name of the host.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("undrain", (address_name,))

    def promote(self, address_name: Any) -> Any:
        """Make a member a director, in a star or in NATS mode.

        @param string address_name  The name of the host.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("promote", (address_name,))

    def demote(self, address_name: Any) -> Any:
        """Make a director a member, in a star or in NATS mode.

        @param string address_name  The name of the host.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("demote", (address_name,))

    def add_address(self, address_name: Any, host: Any, port: Any = 0, key: Any = "") -> Any:
        """Add a host to the cluster, or replace its key.

        @param string address_name  The name of the host in the cluster.
        @param string host  The DNS name or IP address of the host; may be empty for a removed host.
        @param int port  The host's internal_port; 0 for the same as on the called host.
        @param string key  The host's public key; empty to keep the stored key, if any.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("add_address", (address_name, host, port, key))

    def remove_address(self, address_name: Any) -> Any:
        """Remove a host from the cluster.

        @param string address_name  The name of the host.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("remove_address", (address_name,))

    def replace_address(self, address_name: Any) -> Any:
        """Let another machine take the name of a host that is dead.

        @param string address_name  The name of the host.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("replace_address", (address_name,))

    def remove_addresses(self, address_names: Any, only_dead: Any = False) -> Any:
        """Remove several hosts, or none if one of them cannot be removed.

        @param string address_names  The names of the hosts, separated by commas.
        @param boolean only_dead  Whether to remove no host unless all of them are dead.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("remove_addresses", (address_names, only_dead))

    def preview_removal(self, address_names: Any = "") -> Any:
        """Preview the removal of hosts, without changing anything.

        @param string address_names  Names separated by commas; empty for all hosts not RUNNING.
        @return array result  For each host, whether it is dead, and what may still run on it.
        """
        return self._inform("preview_removal", (address_names,))

    def invite(self, minutes: Any = 60, address_name: Any = "") -> Any:
        """Create an invitation with which one new host can join the cluster.

        @param int minutes  How many minutes the invitation is valid.
        @param string address_name  The name of the new host; empty to let that host choose one.
        @return string result  The invitation. Keep it secret.
        """
        return self._control("invite", (minutes, address_name))

    def fence(self, address_name: Any) -> Any:
        """Isolate a host from the cluster until it is unfenced. The host itself keeps running.

        @param string address_name  The name of a host other than the one that receives the call.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("fence", (address_name,))

    def unfence(self, address_name: Any) -> Any:
        """Allow a fenced host to rejoin the cluster.

        @param string address_name  The name of a host other than the one that receives the call.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("unfence", (address_name,))

    def absent(self, address_name: Any) -> Any:
        """Declare that a host is switched off, so that the cluster does not wait for it.

        @param string address_name  The name of a host other than the one that receives the call.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("absent", (address_name,))

    def recover_quorum(self) -> Any:
        """Continue with the reachable directors after a majority of the voters is lost for good.

        @return boolean result  Always true unless there is a fault.
        """
        return self._control("recover_quorum", ())

    def reload_rules(self) -> Any:
        """Install this host's rules file on all hosts.

        @return string result  The outcome, with one line for each host.
        """
        return self._control("reload_rules", (), wait=True)

    def apply_rules(self, text: Any, file: Any = "", dry_run: Any = False) -> Any:
        """Validate the text of a rules file, and install it on all hosts.

        @param string text  The content of a rules file.
        @param string file  The name of that file, for error messages.
        @param boolean dry_run  Only return what would change.
        @return struct result  The digest, the changes, warnings, and the outcome for each host.
        """
        return self._control("apply_rules", (text, file, dry_run), wait=True)

    def get_backup(self) -> Any:
        """Return a backup of the cluster's state, without secrets.

        @return string result  The text of a backup file.
        """
        return self._control("get_backup", ())

    def restore_backup(self, text: Any, dry_run: Any = False, force: Any = False) -> Any:
        """Restore a backup, keeping everything that is newer.

        @param string text  The content of a backup file.
        @param boolean dry_run  Only return what would change.
        @param boolean force  Accept a backup of another cluster.
        @return struct result  The changes, the skipped parts, and the hosts that must report first.
        """
        return self._control("restore_backup", (text, dry_run, force), wait=True)

    def read_output(
        self,
        namespec: Any,
        address_name: Any = "",
        channel: Any = "stdout",
        offset: Any = -1600,
        length: Any = 65536,
        file: Any = "",
    ) -> Any:
        """Return part of the log of a process on any host, starting at a byte offset.

        @param string namespec  The name of the process.
        @param string address_name  The host; empty for the one where the process runs or last ran.
        @param string channel  `stdout` or `stderr`.
        @param int offset  Negative counts from the end. Pass a string if it exceeds 32 bits.
        @param int length  The maximum number of bytes to read.
        @param string file  The `file` value of the previous response; empty for the first call.
        @return struct result  The text, and the `offset` and `file` for the next call.
        """
        return self._control("read_output", (namespec, address_name, channel, offset, length, file))

    def check_configuration(self, address_name: Any) -> Any:
        """Run `supvisors check` on a host.

        @param string address_name  The name of the host.
        @return struct result  The checked file, whether it is free of errors, and the findings.
        """
        return self._control("check_configuration", (address_name,), wait=True)

    def reread_configuration(self, address_name: Any) -> Any:
        """Make a supervisord reread its configuration, without starting or stopping anything.

        @param string address_name  The name of the host.
        @return struct result  The groups that an update would change, and a digest of the changes.
        """
        return self._control("reread_configuration", (address_name,))

    def update_groups(self, address_name: Any, digest: Any) -> Any:
        """Start the equivalent of `supervisorctl update` on a host.

        @param string address_name  The name of the host.
        @param string digest  The digest returned by `reread_configuration`.
        @return struct result  The progress, as returned by `get_update`.
        """
        return self._control("update_groups", (address_name, digest))

    def get_update(self, address_name: Any) -> Any:
        """Return the progress of the last update on a host.

        @param string address_name  The name of the host.
        @return struct result  The updated and waiting groups, any error, and the health of groups.
        """
        return self._control("get_update", (address_name,))

    def get_hooks(self) -> Any:
        """Return the hooks of this host.

        @return array result  Each hook with its delivery counts and its last error.
        """
        return self._control("get_hooks", ())

    def test_hook(self, name: Any) -> Any:
        """Send a test message through a hook of this host.

        @param string name  The name of the hook.
        @return boolean result  Always true unless there is a fault.
        """
        return self._control("test_hook", (name,), wait=True)

    def open_session(self, role: Any = "operate", user: Any = "local") -> Any:
        """Create a sign-in link for the web UI. It can be used once and expires after a minute.

        @param string role  `watch`, `view`, `operate` or `admin`.
        @param string user  The user name to show in the history and in logs.
        @return string result  The link.
        """
        elsewhere = (
            ""
            if self._access.is_unix
            else "this method is available only through [unix_http_server]"
        )
        refusal = self._access.refusal(controls=True) or elsewhere
        return self._forward("open_session", (role, user), refusal)
