"""The work that `supvisors cluster join` and `cluster leave` do on this host.

`join` makes every check that it can before it contacts the cluster. It writes the configuration
last, so an interrupted run can be repeated. Neither command replaces or removes an existing key.
"""

from __future__ import annotations

import itertools
import os
import time
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from typing import Final

from supvisors.api.results import StatusBody
from supvisors.bus.invitation import (
    Invitation,
    JoinRequest,
    Welcome,
    decode_welcome,
    encode_join,
    read_invitation,
)
from supvisors.bus.zmq.invitation_port import (
    DirectorUnreachableError,
    NoResponseError,
    find_route,
    send_join_request,
)
from supvisors.cli.errors import print_error, print_notice
from supvisors.cli.remote import activate
from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.conf_option import Web
from supvisors.cli.setup.file_change import FileChange, content_of
from supvisors.cli.setup.host_setup import RULES_NAME, HostSetup, files_with, has_factory
from supvisors.cli.setup.key_target import KeyTarget, key_target_of
from supvisors.cli.setup.marked_block import EXAMPLE, INIT, JOIN
from supvisors.cli.setup.section import examine_rules, examine_section, stored_rules
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.cli.setup.web_setup import web_or_default
from supvisors.cli.show.progress import waiting_for
from supvisors.client import conf_file
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.config import AddressEntry, ConfigError, locate_in_files
from supvisors.config.addresslist import UNNAMED
from supvisors.config.table import BUS_PORT_OFFSETS
from supvisors.daemon.private_files import make_directory
from supvisors.domain.model import application_of
from supvisors.domain.notice import WITNESS_NOTE
from supvisors.plugin.config.config_hook import FACTORY
from supvisors.rules import ClusterRules, find_files, parse_files
from supvisors.storage import table_file
from supvisors.storage.record_file import ABSENCES, FENCES, REPORTS, ROSTER, StateError, StateFile

#: How long `leave` waits for the agent to save the removal of its host.
REMOVAL_SAVED_TIMEOUT_S: Final = 10.0
#: How long `join --reload` waits for the other hosts after the inviting one has connected.
OTHER_HOSTS_TIMEOUT_S: Final = 10.0
#: The cluster sets these options, and a later section cannot unset an option.
_CLUSTER_WIDE_OPTIONS: Final = ("quorum", "directors", "core", "cluster")
_RESTART_AGENT: Final = "run 'supervisorctl reread' and 'supervisorctl restart supvisors'"
_STORED_DATA: Final = "the host list and the keys"


def join_cluster(
    line: str,
    requested: AddressEntry,
    conf: str | None,
    *,
    example: bool,
    reload: bool,
    web: Web | None = None,
) -> None:
    """Join a cluster with an invitation. Empty fields of `requested` get their defaults.

    Raises:
        CommandError: this host has not joined, or `reload` failed after it had.
    """
    invitation = _parse_invitation(line)
    requested = replace(requested, name=requested.name or invitation.name)
    setup = HostSetup(conf)
    local = setup.local_options(requested.port or 0)
    target = setup.key_target(local)
    _check_not_in_cluster(setup, target)
    web = web_or_default(web)
    # The cluster's options are not known yet. This one makes the plan write the block.
    trial = {**local, "require_keys": "false"}
    setup.plan(JOIN, trial, rules=_rules_change(setup, target, b""), example=example, web=web)
    pid = setup.check_interpreter(reload=reload)
    if reload:
        activate.check_reload(setup.planned, pid)
    own, welcome = _register(setup, target, invitation, requested, reload=reload)
    try:
        options = {**_cluster_options(own, welcome), **local}
        _configure(setup, target, options, welcome, example=example, web=web)
    except CommandError as error:
        raise CommandError(
            f"{error}. The cluster already lists {own.name}, so use the same invitation again, or "
            f"first run 'supvisors cluster remove {own.name}' on {invitation.director}"
        ) from error
    _announce_join(own.name, invitation.director, welcome)
    _warn_of_other_rules(target, welcome, invitation.director)
    _warn_of_autostart(setup, find_files(target.settings) or [setup.rules_file])
    if reload:
        listed = {entry.name for entry in welcome.roster if not entry.removed}
        _reload(setup.planned, pid, {own.name, invitation.director}, listed)
    elif not example and activate.is_agent_running(setup.file):
        print(f"Next, {_restart_step(setup.reading, setup.planned)}. Your programs keep running.")
    else:
        print(f"Next, {activate.activation_step(setup.file, pid)}")
    activate.announce_web(setup.planned, setup.conf_option, wait=reload)


def _restart_step(before: ParsedConf, after: ParsedConf) -> str:
    """Return how to apply a change of `[supvisors]` without restarting the user's programs."""
    had_web, has_web = ("http_port" in each.collected.options for each in (before, after))
    if had_web != has_web:  # the agent's section changes too
        return activate.update_step(after.file)
    return (
        f"{_RESTART_AGENT}, then 'supervisorctl update supvisors_http'"
        if has_web
        else _RESTART_AGENT
    )


def _register(
    setup: HostSetup,
    target: KeyTarget,
    invitation: Invitation,
    requested: AddressEntry,
    *,
    reload: bool,
) -> tuple[JoinRequest, Welcome]:
    """Ask the inviting host to add this host; return the request and the response."""
    with ExitStack() as undo:
        try:
            ip, own_ip = find_route(invitation)
            own = _own_entry(setup, target, requested, own_ip)
            setup.check_ports(target.settings.event_port, own, reload=reload)
            target.prepare({}, undo)
            key = _own_key(target, invitation)
            request = JoinRequest(
                invitation.secret, own.name, own.host, own.port or 0, key, setup.reading.identifier
            )
            with waiting_for(f"{invitation.director} to add this host"):
                welcome = decode_welcome(send_join_request(invitation, ip, encode_join(request)))
        except (NoResponseError, KeyboardInterrupt) as error:
            undo.pop_all()  # the cluster may have stored the key, so a retry needs the same one
            raise CommandError(str(error) or "interrupted") from error
        except DirectorUnreachableError as error:
            raise CommandError(str(error)) from error
        if welcome.refusal:
            raise CommandError(welcome.refusal)
        undo.pop_all()
    return request, welcome


def _configure(
    setup: HostSetup,
    target: KeyTarget,
    options: dict[str, str],
    welcome: Welcome,
    *,
    example: bool,
    web: Web,
) -> None:
    """Write the keys, host list and rules that the cluster sent, and then the configuration."""
    rules = _rules_change(setup, target, welcome.rules)
    if rules is not None:
        options = {**options, "rules_file": rules.file}
    changes = _with_backup(setup.plan(JOIN, options, rules=rules, example=example, web=web), rules)
    with ExitStack() as undo:
        target.prepare(setup.private_files, undo)
        undo.callback(_forget_other_hosts, target)
        _save_cluster_state(target, welcome)
        for change in changes:
            undo.callback(change.revert)
            change.apply()
        undo.pop_all()
    for change in changes:
        print(f"{'Created' if change.before is None else 'Updated'} {change.file}")


def _parse_invitation(line: str) -> Invitation:
    try:
        invitation = read_invitation(line)
    except ValueError as error:
        fix = "pass the whole line that 'supvisors cluster invite' prints"
        raise CommandError(str(error), fix) from None
    if time.time() >= invitation.expires_s:
        raise CommandError(
            "the invitation has expired",
            f"run 'supvisors cluster invite' on {invitation.director} again; if the invitation "
            "is new, check the clocks of both hosts",
        )
    return invitation


def _check_not_in_cluster(setup: HostSetup, target: KeyTarget) -> None:
    """Reject a host that already belongs to a cluster."""
    others = [name for name in target.names if name != target.settings.local.name]
    # Without any Supvisors configuration, a roster is only left over from an interrupted run.
    is_configured = setup.has_plugin or setup.has_section
    if (others and is_configured) or setup.has_block(JOIN):
        names = f" (with {', '.join(others[:5])})" if others else ""
        problem = f"this host already belongs to a cluster{names}"
        raise CommandError(problem, "to join another cluster, run 'supvisors cluster leave' first")
    for option in _CLUSTER_WIDE_OPTIONS:
        if option in setup.reading.collected.options:
            file, line = locate_in_files(*setup.reading.files)(option)
            problem = f"{file}:{line} sets {option}, but a joining host gets it from the cluster"
            raise CommandError(problem, "remove that line, then run this command again")


def _own_entry(
    setup: HostSetup, target: KeyTarget, requested: AddressEntry, ip: str
) -> AddressEntry:
    """Return this host's name, address and port, with defaults for those the user left out."""
    local = target.settings.local
    if "address_list" not in setup.reading.collected.options:
        local = replace(local, name=setup.default_name, host=ip)
    own = AddressEntry(
        requested.name or local.name, requested.host or local.host, requested.port or local.port
    )
    if own.name == UNNAMED:
        problem = f"a host cannot be named {UNNAMED}, the default identifier of every supervisord"
        raise CommandError(problem, "choose another name with --name")
    setup.check_own_address(own.name, own.host)
    event_port = target.settings.event_port
    if event_port - (own.port or 0) in BUS_PORT_OFFSETS:
        problem = (
            f"port {own.port} conflicts with event_port {event_port}, which is among the ports "
            "that the agent would use to communicate with other hosts"
        )
        raise CommandError(problem, "choose another port with --at HOST:PORT")
    return own


def _own_key(target: KeyTarget, invitation: Invitation) -> str:
    with target.open(create=True) as store:
        if invitation.has_keys:
            return store.public() if store.has_own() else store.init()
        if store.has_own():
            raise CommandError(
                "this host has a key, but the cluster does not use keys",
                f"run 'supvisors keys init' on the other hosts, or remove {store.own_path}",
            )
    return ""


def _save_cluster_state(target: KeyTarget, welcome: Welcome) -> None:
    """Save the public keys and the list of the cluster's hosts (the roster) in `state_dir`."""
    directory = target.settings.state_dir
    assert directory is not None, "a key target always has a state_dir"
    _forget_other_hosts(target)
    with target.open(create=True) as store:
        for name, (key, *pending) in welcome.keys.items():
            store.add(name, key)
            if pending:
                store.add_pending(name, pending[0])
        try:
            make_directory(directory)
            if "cluster" not in welcome.options:  # a member does not store the roster
                StateFile(directory, ROSTER).save(welcome.roster)
        except (OSError, StateError) as error:
            raise CommandError(
                str(error), "fix this problem, then run this command again"
            ) from error


def _rules_change(setup: HostSetup, target: KeyTarget, rules: bytes | None) -> FileChange | None:
    """Return the file edit that saves the cluster's rules; None if this host has rules files."""
    if rules is None or target.settings.has_rules_files:
        return None
    return FileChange(setup.rules_file, content_of(setup.rules_file), rules)


def _with_backup(changes: list[FileChange], rules: FileChange | None) -> list[FileChange]:
    """Return `changes`, preceded by a backup of the rules file if they would overwrite it."""
    if rules is None or rules.before in (None, rules.after):
        return changes
    names = (f"{rules.file}.old{number or ''}" for number in itertools.count())
    backup = next(name for name in names if not os.path.lexists(name))
    return [FileChange(backup, None, rules.before, copy_of=rules.file), *changes]


def _cluster_options(own: JoinRequest, welcome: Welcome) -> dict[str, str]:
    """Return the `[supvisors]` options to write for the cluster that this host has joined.

    `address_list` names all hosts, in case the host list saved in `state_dir` is lost.
    """
    listed = [AddressEntry(e.name, e.host, e.port) for e in welcome.roster if not e.removed]
    return {
        "address_list": ", ".join(map(str, listed)),
        "internal_port": str(own.port),
        **({"require_keys": "true"} if own.key else {}),
        **welcome.options,
    }


def _announce_join(name: str, director: str, welcome: Welcome) -> None:
    """Print that this host has joined, and that a witness is needed if it is the second one."""
    print(f"{name} has joined the cluster of {director}.", flush=True)
    is_default_mesh = not any(option in welcome.options for option in _CLUSTER_WIDE_OPTIONS)
    if is_default_mesh and sum(not entry.removed for entry in welcome.roster) == 2:
        print(f"Note: {WITNESS_NOTE}.", flush=True)


def _warn_of_other_rules(target: KeyTarget, welcome: Welcome, director: str) -> None:
    paths = find_files(target.settings)
    if not paths or welcome.rules is None:
        return
    own = _digest({path: content_of(path) or b"" for path in paths}, welcome, target)
    if own is None or own != _digest({director: welcome.rules}, welcome, target):
        file = ", ".join(paths)
        print_notice(
            f"this host keeps its own rules file {file}, which differs from the one on {director}. "
            "Hint: all hosts need the same rules, so copy that file here"
        )


def _digest(files: dict[str, bytes], welcome: Welcome, target: KeyTarget) -> str | None:
    """Return the digest of rules files in the joined cluster, or None if they are invalid."""
    names = None if target.settings.rule_names is None else [each.name for each in welcome.roster]
    try:
        return parse_files(files, names, target.settings)[0].digest
    except ConfigError:
        return None


def _warn_of_autostart(setup: HostSetup, files: list[str]) -> None:
    rules = examine_rules(files[0], None, *files[1:]).rules
    for section, group in setup.reading.autostarted:
        if rules is not None and rules.is_managed(group) and not rules.application(group).failover:
            print_notice(
                f"the cluster manages {group}, but this supervisord also starts it, so it can run "
                f"twice. Hint: set autostart = false in [{section}]"
            )


def _reload(planned: ParsedConf, pid: int, required: set[str], listed: set[str]) -> None:
    """Reload supervisord, wait for its agent to connect to the hosts, and print the result.

    Args:
        required: the hosts without which the command fails.
        listed: the hosts to wait for briefly, because some may be down. In a star, only the
            directors and this host.

    Raises:
        CommandError: supervisord cannot be reloaded, or its agent is not ready in time.
    """

    def has_required_hosts(found: StatusBody) -> bool:
        return required.issubset(_hosts_in(found, "RUNNING"))

    def is_connecting(found: StatusBody) -> bool:
        return not listed.isdisjoint(_hosts_in(found, "UNKNOWN", "CHECKING"))

    status = activate.reload_and_wait(planned, pid, has_required_hosts)

    # The agent connects to each host separately, and one that is a moment late would seem down.
    if is_connecting(status):
        deadline_s = time.monotonic() + OTHER_HOSTS_TIMEOUT_S
        status = activate.wait_until_ready(
            planned, lambda found: not is_connecting(found) or time.monotonic() > deadline_s
        )

    running = _hosts_in(status, "RUNNING")
    print(f"Supvisors is running on {', '.join(running)}.", flush=True)
    if missing := sorted(listed.difference(running)):
        print_notice(
            f"this host is not connected to {', '.join(missing)}. Hint: see 'supvisors status'"
        )


def _hosts_in(status: StatusBody, *states: str) -> list[str]:
    return [each["address_name"] for each in status["addresses"] if each["statename"] in states]


# --- leaving -------------------------------------------------------------------------------


def leave_cluster(conf: str | None, *, force: bool) -> None:
    """Remove this host from its cluster, restore its configuration, and forget the other hosts.

    Raises:
        CommandError: this host has not left.
    """
    reading = supervisor_conf.read(conf_file.find(conf))
    target = key_target_of(conf, _STORED_DATA)
    name = target.settings.local.name
    changes = _undo_join(reading)
    if not changes and target.names == [name] and not target.settings.removed:
        raise CommandError(
            f"{name} is not in a cluster with other hosts, so there is nothing to do"
        )
    for change in changes:
        change.check_writable()

    # The last host of a cluster has no other copy to collide with.
    if target.names != [name] or name in target.settings.removed:
        _refuse_second_copies(reading, changes, target, force=force)

    if name not in target.settings.removed and not _request_removal(
        reading, conf, name, force=force
    ):
        print_notice(
            f"the other hosts may still list {name}. Hint: unless you have already done so, run "
            f"'supvisors cluster remove {name}' on a director (a host that can become master)"
        )
    written = reading.collected.options
    hosts = written.get("address_list") or written.get("supvisors_list", "")
    if not changes and ("," in hosts or target.settings.servers):
        file = reading.collected.file
        print(
            f"{name} keeps {_STORED_DATA} of the other hosts, because {file} still refers to them."
        )
        print("Next, remove those hosts from [supvisors], and run 'supvisors cluster leave' again.")
        return
    _forget_other_hosts(target)
    for change in changes:
        change.apply()
        print(f"{'Removed' if change.after is None else 'Restored'} {change.file}")
    print(f"{name} has left the cluster.")
    restored = supervisor_conf.read(reading.file)
    step = "run 'supervisorctl reload', which restarts its programs"
    if has_factory(restored, FACTORY):
        step = _restart_step(reading, restored)
    print(f"Next, if supervisord is running, {step}.")


def _refuse_second_copies(
    reading: ParsedConf, changes: Sequence[FileChange], target: KeyTarget, *, force: bool
) -> None:
    """Raise `CommandError` if this host would start the cluster's programs after it has left.

    With `force`, print the same as a warning.
    """
    factory = FACTORY.encode()
    is_plain = any(
        factory in (e.before or b"") and factory not in (e.after or b"") for e in changes
    )

    # Plain Supervisor follows `autostart`. A host that keeps Supvisors becomes a cluster of its
    # own, which also starts the scheduled jobs and the programs that others require.
    autostarted = {group for _, group in reading.autostarted}
    files = {
        group: file
        for group, file in _failover_files(reading, target).items()
        if group in autostarted or not is_plain
    }
    if not files:
        return

    name = target.settings.local.name
    problem = (
        f"after leaving, {name} would start a second copy of {', '.join(files)} at its next "
        "reload or boot"
    )
    fix = f"remove these groups and their programs from {', '.join(dict.fromkeys(files.values()))}"
    if is_plain:
        fix += ", or give all their programs 'autostart = false'"

    if not force:
        raise CommandError(f"{problem}, so nothing was changed", f"{fix}; --force leaves anyway")
    print_notice(f"{problem}. Hint: {fix}")


def _failover_files(reading: ParsedConf, target: KeyTarget) -> dict[str, str]:
    """Return the file that defines each group with `failover`, in its section or in XML rules."""
    files = {group: sections[0].file for group, sections in reading.rule_sections.items()}

    stored = stored_rules(target.settings.state_dir, reading.rule_sections)
    rules = stored or examine_section(reading).rules or ClusterRules()
    for process, section in reading.sections.items():
        group = application_of(process)
        if group not in files and rules.application(group).failover:
            files[group], _ = locate_in_files(*reading.files, section=section)("")
    return files


def _undo_join(reading: ParsedConf) -> list[FileChange]:
    """Return the changes that remove the lines and the files that `join` wrote."""
    files = files_with(reading, JOIN)
    if not files:
        return []
    blocks = [JOIN]
    if not files_with(reading, INIT):  # otherwise the example is part of what `init` set up
        blocks.append(EXAMPLE)
        files += files_with(reading, EXAMPLE)
    changes = []
    for file in dict.fromkeys(files):
        before = content_of(file) or b""
        after = before
        for block in blocks:
            after = block.removed_from(after, file)
        changes.append(FileChange(file, before, after or None))
    rules = reading.collected.options.get("rules_file", "")
    written = b"".join(change.before or b"" for change in changes).count(RULES_NAME.encode())
    kept = b"".join(change.after or b"" for change in changes).count(RULES_NAME.encode())
    if written > kept and os.path.basename(rules) == RULES_NAME and os.path.exists(rules):
        changes.append(FileChange(rules, content_of(rules), None))
    return changes


def _request_removal(reading: ParsedConf, conf: str | None, name: str, *, force: bool) -> bool:
    """Ask the cluster to remove this host, and return whether the host was removed.

    Return False if no agent is running here as part of a cluster with other hosts. With `force`,
    also return False if the request is rejected.

    Raises:
        CommandError: the request is rejected, and `force` is not set.
    """
    try:
        agent = AgentClient(reading.client(), print_error)
        if len(agent.get_all_addresses_info()) < 2:
            return False
        has_master = bool(agent.get_master_address())
    except CommandError:
        return False
    try:
        with waiting_for(f"the removal of {name}"):
            agent.remove_address(name)
    except CommandError as error:
        if force:
            return False
        if key_target_of(conf, _STORED_DATA).settings.is_member:
            # The director's hint is to run the command there, which would make the director leave.
            raise CommandError(
                f"{name} is a member, so a director must remove it from the cluster",
                f"run 'supvisors cluster remove {name}' on a director unless you have already "
                "done so, then repeat this command here with --force",
            ) from error
        if has_master:  # it would reject the request of any other host too
            raise
        fix = (
            f"run 'supvisors cluster remove {name}' on a director (a host that can become "
            "master), then repeat this command here with --force"
        )
        raise CommandError(f"{error}; alternatively, {fix}") from error
    # Wait until the agent has saved the removal. Otherwise it would write the roster file again
    # after we have deleted it.
    deadline_s = time.monotonic() + REMOVAL_SAVED_TIMEOUT_S
    with waiting_for("the agent to save the removal"):
        while time.monotonic() < deadline_s:
            settings = key_target_of(conf, _STORED_DATA).settings
            if settings.is_member or name in settings.removed:
                break
            time.sleep(0.1)
    return True


def _forget_other_hosts(target: KeyTarget) -> None:
    """Delete the keys and all other records of the other hosts from `state_dir`."""
    with target.open() as store:
        for name in store.peers():
            store.remove(name)
        store.forget_revoked()
        tables = table_file.FILE_NAME, table_file.DAMAGED_NAME
        for file in (
            ROSTER.file_name,
            ABSENCES.file_name,
            FENCES.file_name,
            REPORTS.file_name,
            *tables,
        ):
            path = os.path.join(target.settings.state_dir or "", file)
            try:
                with suppress(FileNotFoundError):
                    os.unlink(path)
            except OSError as error:
                fix = "run this command as the agent's user, or as root"
                raise CommandError(f"cannot remove {path} ({error.strerror})", fix) from error
