"""The help texts of the XML-RPC methods, where they differ from those in the command table.

`rpc_interface.py` puts them into docstrings, which Supervisor serves as `system.methodHelp`. A new
command needs an entry here only in `RESULTS`, and only if it returns a value.
"""

#: Command name -> description. The default is the summary in the table.
SUMMARIES = {
    "get_api_version": "Return the version of the supvisors namespace.",
    "get_status": (
        "Return a consistent snapshot of the whole cluster.\n"
        "\n"
        "The keys `supvisors`, `addresses`, `applications`, `processes` and `health` hold the\n"
        "statuses. `master` is the name of the master, or empty if there is none. `warnings` is a\n"
        "list of warning messages, and `problems` groups them by cause. `cluster_health` and\n"
        "`application_health` are Healthy, Progressing, Degraded or Down."
    ),
    "get_supvisors_state": (
        "Return the state of the cluster, with the same keys as a `supvisors` event."
    ),
    "get_plans": "Return the plans (sequences of starts and stops) that the master is executing.",
    "get_summary": "Return the master, ongoing work, operator requests, conflicts and warnings.",
    "get_history": "Return the history of host states, elections, plans, conflicts and commands.",
    "conciliate": (
        "Resolve all conflicts, in which a process runs on more hosts than its rules allow."
    ),
    "get_backup": "Return a backup of the cluster's state, without secrets.",
    "get_all_addresses_info": "Return the status of all hosts, in the order of `address_list`.",
    "get_address_info": "Return the status of a host, with the same keys as an `address` event.",
    "get_process_statistics": (
        "Return the CPU and memory usage of each process on a host, including its children."
    ),
    "get_statistics_history": (
        "Return the last ten minutes of statistics. Requires the Supvisors HTTP server."
    ),
    "fence": "Isolate a host from the cluster until it is unfenced. The host itself keeps running.",
    "absent": "Declare that a host is switched off, so that the cluster does not wait for it.",
    "recover_quorum": (
        "Restore the quorum after most voters are off or lost, by counting only reachable ones."
    ),
    "promote": "Make a host a director, which can be elected master (star and NATS topologies).",
    "demote": "Make a director a member, which cannot be elected master (star and NATS only).",
    "get_strategies": "Return the configured and available starting and conciliation strategies.",
    "restore_backup": "Restore the cluster's state from a backup, keeping any newer changes.",
    "get_update": "Return the progress of the last configuration update on a host.",
    "plan_on_host": "Preview the steps of an action on a process on one host, changing nothing.",
    "add_address": "Add a host to the cluster, or replace its key.",
    "preview_removal": "Preview the removal of hosts, without changing anything.",
    "get_versions": "Return the installed and the running versions on a host.",
    "reread_configuration": (
        "Make a supervisord reread its configuration, without starting or stopping anything."
    ),
    "update_groups": "Start the equivalent of `supervisorctl update` on a host.",
    "get_all_applications_info": "Return the status of all applications, sorted by name.",
    "get_application_info": (
        "Return the status of an application, with the same keys as an `application` event."
    ),
    "stop_application": "Stop an application on all hosts, following its stop sequence.",
    "restart_application": (
        "Stop an application and start it again, following its stop and start sequences."
    ),
    "get_all_process_info": "Return the status of all processes, sorted by name.",
    "get_process_info": (
        "Return the status of a process or a group, with the same keys as a `process` event."
    ),
    "tail_process": "Return the end of the log of a process on any host.",
    "read_output": "Return part of the log of a process on any host, starting at a byte offset.",
    "start_process": (
        "Start a process on a host that its rules allow, chosen by the starting strategy."
    ),
    "start_args": "Start a process on this host, with extra command-line arguments.",
    "stop_process": "Stop a process on every host where it runs.",
    "restart_process": (
        "Stop a process everywhere, then start it on a host chosen by the starting strategy."
    ),
    "start_on_host": "Start a process on one host.",
    "stop_on_host": "Stop a process on one host only.",
    "restart_on_host": "Restart a process on one host only.",
    "move_process": "Stop a single-instance process, then start it on the given host.",
    "enable": "Allow a process to be started again after an operator disabled it.",
    "disable": "Prevent a process from being started until it is enabled. This does not stop it.",
    "plan_loss": "Preview what would happen if a host were lost, without changing anything.",
    "get_dump": "Return the state from which the master decides starts and stops, for bug reports.",
    "get_hooks": "Return the notification hooks of this host.",
    "test_hook": "Send a test message through a notification hook of this host.",
    "open_session": (
        "Create a sign-in link for the web UI. It can be used once and expires after a minute."
    ),
}

#: `command.parameter`, or `parameter` for all commands -> description. The keys use the XML-RPC
#: names of the parameters. The default is the help text in the table.
PARAMETERS = {
    "address_name": "The name of the host.",
    "application_name": "The name of the application.",
    "namespec": "The name of the process, or `group:*` for a whole group.",
    "strategy": "A starting strategy, by name or number; empty for the default.",
    "extra_args": "Extra arguments, quoted as in a shell; empty for none.",
    "wait": "If true, wait until the start has succeeded or failed.",
    "conciliate.strategy": "A conciliation strategy, by name or number.",
    "invite.address_name": "The name of the new host; empty to let that host choose one.",
    "get_statistics_history.namespec": "A process on that host; empty for the host only.",
    "drain.wait": "If true, wait until all programs have moved.",
    "fence.address_name": "The name of a host other than the one that receives the call.",
    "unfence.address_name": "The name of a host other than the one that receives the call.",
    "absent.address_name": "The name of a host other than the one that receives the call.",
    "add_address.address_name": "The name of the host in the cluster.",
    "add_address.port": "The host's internal_port; 0 for the same as on the called host.",
    "add_address.key": "The host's public key; empty to keep the stored key, if any.",
    "remove_addresses.address_names": "The names of the hosts, separated by commas.",
    "remove_addresses.only_dead": "Whether to remove no host unless all of them are dead.",
    "preview_removal.address_names": "Names separated by commas; empty for all hosts not RUNNING.",
    "update_groups.digest": "The digest returned by `reread_configuration`.",
    "stop_application.wait": "If true, wait until the application has stopped.",
    "restart_application.wait": "If true, wait until the restart has succeeded or failed.",
    "stop_all_applications.wait": "If true, wait until all applications have stopped.",
    "why.namespec": "The name of the process.",
    "tail_process.namespec": "The name of the process.",
    "tail_process.address_name": "The host; empty for the one where the process runs or last ran.",
    "read_output.namespec": "The name of the process.",
    "read_output.address_name": "The host; empty for the one where the process runs or last ran.",
    "read_output.offset": "Negative counts from the end. Pass a string if it exceeds 32 bits.",
    "read_output.file": "The `file` value of the previous response; empty for the first call.",
    "stop_process.wait": "If true, wait until the process has stopped on all hosts.",
    "restart_process.wait": "If true, wait until the restart has succeeded or failed.",
    "rolling_restart.wait": "If true, wait until all processes have restarted or one has failed.",
    "stop_on_host.wait": "If true, wait until the process has stopped on that host.",
    "restart_on_host.wait": "If true, wait until the restart has succeeded or failed.",
    "move_process.address_name": "The host on which it should run.",
    "move_process.wait": "If true, wait until the move has succeeded or failed.",
    "keep_copy.address_name": "The host whose copy keeps running.",
    "keep_copy.wait": "If true, wait until the other copies have stopped.",
    "plan_start.name": "An application, `group:name` or `group:*`.",
    "plan_stop.name": "An application, `group:name` or `group:*`.",
    "plan_restart.name": "An application, `group:name` or `group:*`.",
    "plan_conciliate.strategy": "A conciliation strategy, by name or number.",
    "test_hook.name": "The name of the hook.",
    "open_session.role": "`watch`, `view`, `operate` or `admin`.",
}

NO_RESULT = "Always true unless there is a fault."
PREVIEW_RESULT = "The steps, the processes left stopped, and any problems and notes."

#: Command name -> description of its result, except for the two cases above.
RESULTS = {
    "get_api_version": "The version.",
    "get_status": "The statuses.",
    "get_supvisors_state": "The state.",
    "get_master_address": "The name of the host.",
    "get_strategies": "The strategies.",
    "get_conflicts": "The statuses of the processes.",
    "get_plans": "The plans.",
    "get_warnings": "The warning messages.",
    "get_summary": "Master, plans, intents, conflicts and warnings.",
    "get_availability": "The durations, in total and for each period of 30 minutes.",
    "get_history": "The history entries, oldest first.",
    "invite": "The invitation. Keep it secret.",
    "reload_rules": "The outcome, with one line for each host.",
    "apply_rules": "The digest, the changes, warnings, and the outcome for each host.",
    "get_backup": "The text of a backup file.",
    "restore_backup": "The changes, the skipped parts, and the hosts that must report first.",
    "get_all_addresses_info": "The statuses.",
    "get_address_info": "The status.",
    "get_host_statistics": "The measurements.",
    "get_process_statistics": "The measurements of each running process.",
    "get_statistics_history": "The samples of the host and of the process.",
    "preview_removal": "For each host, whether it is dead, and what may still run on it.",
    "get_versions": "The versions, and which process needs a restart.",
    "check_configuration": "The checked file, whether it is free of errors, and the findings.",
    "reread_configuration": "The groups that an update would change, and a digest of the changes.",
    "update_groups": "The progress, as returned by `get_update`.",
    "get_update": "The updated and waiting groups, any error, and the health of groups.",
    "get_all_applications_info": "The statuses.",
    "get_application_info": "The status.",
    "get_application_rules": "The rules.",
    "get_all_process_info": "The statuses.",
    "get_process_info": "The statuses.",
    "get_process_rules": "The rules.",
    "get_process_facts": "One struct per process and host. Missing values are empty strings.",
    "why": "Its rules, the hosts that cannot run it, and recent state changes.",
    "why_application": "One struct per process.",
    "start_any_process": "The namespec of the process that was started.",
    "tail_process": "The text.",
    "read_output": "The text, and the `offset` and `file` for the next call.",
    "get_dump": "The input as TOML, without secrets.",
    "get_hooks": "Each hook with its delivery counts and its last error.",
    "open_session": "The link.",
}
