"""`supvisors cluster update`, which shows a preview, begins a deployment and follows it.

Nothing is changed unless all hosts have responded to the preview.
"""

from __future__ import annotations

import shlex
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Final

import click

from supvisors.api.results import DeploymentBody, PreviewBody, RereadBody
from supvisors.api.table import DEPLOYMENT_TIMEOUT_S, HEALTHY_TIME_S
from supvisors.cli.commands.fleet import only_argument, print_json, without_option
from supvisors.cli.commands.programs import healthy_time_option
from supvisors.cli.errors import FAILURE, SUCCESS, suppress_broken_pipe
from supvisors.cli.remote import all_hosts, server
from supvisors.cli.remote.all_hosts import HostResponses
from supvisors.cli.remote.caller import user_name
from supvisors.cli.remote.deployment import ATTACH_HINT, Follower, error_of, outcome
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import address_argument, json_option
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.progress import waiting_for
from supvisors.cli.show.question import ask_user, dry_run_option, yes_option
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.domain.deployments import DeploymentState, Relation
from supvisors.text.plain_text import printable

_KINDS: Final = ("removed", "changed", "added", "stops", "restarts", "new")
#: The keys of a `RereadBody` that `--json` omits.
_PRIVATE_KEYS: Final = ("rules", "definitions", "digest", "environments")
#: The warnings that the result of a deployment repeats, because they may be its consequence.
_RELATED_WARNINGS: Final = (
    "host_outdated",
    "host_unfit",
    "floating_address_taken",
    "requirement_unknown",
)


@only_argument
@without_option
@click.option(
    "--rolling", type=click.IntRange(min=1), metavar="K", help="Update K hosts at a time."
)
@click.option(
    "--timeout",
    "timeout_s",
    type=click.IntRange(min=1),
    metavar="SECONDS",
    help="Revert the update if a host takes longer than this, plus --healthy-time. The "
    f"default is {DEPLOYMENT_TIMEOUT_S}, or twice the longest 'within' of the groups' "
    "checks if that is more.",
)
@healthy_time_option
@click.option("--no-revert", is_flag=True, help="Keep the new definitions if they fail.")
@click.option("--cancel", is_flag=True, help="Revert the update that is running.")
@dry_run_option
@yes_option
@json_option
@conf_option
def update(
    only: Sequence[str] = (),
    without: Sequence[str] = (),
    rolling: int = 1,
    timeout_s: int | None = None,
    healthy_time_s: int = HEALTHY_TIME_S,
    no_revert: bool = False,
    cancel: bool = False,
    dry_run: bool = False,
    yes: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> int:
    """Load changed configuration files on each host in turn, and revert them if they fail.

    Each supervisord rereads its configuration. The command shows which processes will restart, and
    asks for confirmation. Unchanged programs keep running. Nothing changes if a host does not
    respond or has an invalid configuration, or if a working program could not start again.
    A changed scheduled job finishes its run first. If that outlasts --timeout, nothing is stopped.

    The hosts that run a changed program are updated first, and the standbys last. On each, the
    changed programs must pass their checks and work for --healthy-time. Otherwise all hosts return
    to their previous definitions. Your files, code and data are never changed.

    The master carries out the update, so it goes on if you interrupt this command. Repeat the
    command to follow it again. It needs a master, and must run on a director or a console.
    """
    if cancel and (only or without or dry_run):
        raise click.BadParameter("--cancel reverts the whole update. Hint: give no other argument")

    agent = server.connect(conf, caller=user_name())
    log = _silent if as_json else _print_line
    if cancel:
        return _cancel(agent, log, as_json=as_json)

    named = ",".join(only)
    excluded = ",".join(without)
    preview = _preview(agent, named, excluded)

    if dry_run or not as_json:
        _print_preview(agent, preview, as_json=as_json)
    if dry_run:
        _check_not_refused(preview)
        return FAILURE if preview["problems"] else SUCCESS

    def begin() -> int:
        if _attaches(preview):
            return preview["running"]
        _confirm(preview, is_confirmed=yes, as_json=as_json)
        return agent.begin_deployment(
            hosts=named,
            without=excluded,
            at_a_time=rolling,
            timeout=timeout_s or 0,
            healthy_time=healthy_time_s,
            revert=not no_revert,
            digest=preview["digest"],
        )

    record = _follow(agent, begin, log, _as_json(preview) if as_json else None)
    if record is None:
        return SUCCESS

    if preview["rules"] and record["has_ended"]:
        log("rules: reverted" if record["state"] == DeploymentState.REVERTED else "rules: updated")
    _report_success(agent, record, log)
    if error := error_of(record):
        raise error

    _suggest_spreading(agent, preview, log)
    return SUCCESS


def _preview(agent: AgentClient, named: str, excluded: str) -> PreviewBody:
    try:
        with waiting_for("the hosts to read their files"):
            return agent.preview_deployment(hosts=named, without=excluded)
    except CommandError as error:
        if error.fault != "INCORRECT_PARAMETERS":
            raise
        raise CommandError(str(error)) from error  # an invalid file is no usage error


def _attaches(preview: PreviewBody) -> bool:
    """Return whether these files are being deployed. Invalid ones may be an attempted repair."""
    return preview["relation"] == Relation.ATTACHES and not preview["problems"]


def _cancel(agent: AgentClient, log: Callable[[str], None], *, as_json: bool) -> int:
    record = _follow(agent, agent.cancel_deployment, log, {} if as_json else None)
    assert record is not None, "the master rejects the request if no update is running"

    if record["state"] != DeploymentState.REVERTED and (error := error_of(record)):
        raise error
    log(f"{record['summary']}. Restore the files, or a restart of supervisord will load them")
    return SUCCESS


def _follow(
    agent: AgentClient,
    begin: Callable[[], int],
    log: Callable[[str], None],
    json_keys: dict[str, object] | None,
) -> DeploymentBody | None:
    """Begin a deployment, and return its final record, or None if there was nothing to change.

    Args:
        begin: returns the number of the deployment, or 0.
        json_keys: with `--json`, what to print beside the result, even after an error.
    """
    number = 0
    follower = Follower(agent, log)
    try:
        number = begin()
        return follower.follow(number) if number else None
    except KeyboardInterrupt:
        if not number:
            raise
        raise CommandError(f"update {number} goes on without this command", ATTACH_HINT) from None
    finally:
        if json_keys is not None:
            print_json({**json_keys, **outcome(follower.record, follower.output)})


def _confirm(preview: PreviewBody, *, is_confirmed: bool, as_json: bool) -> None:
    if problems := preview["problems"]:
        raise CommandError(
            f"nothing was updated due to errors on {all_hosts.names(list(problems))}",
            f"fix them, or skip a host with --without {next(iter(problems))}",
        )

    _check_not_refused(preview)

    # The master rejects a command that conflicts with a running update, and names that one.
    has_changes = preview["rules"] or any(each["definitions"] for each in preview["hosts"].values())
    if is_confirmed or not has_changes or preview["relation"] == Relation.CONFLICTS:
        return
    if as_json:
        raise click.BadParameter("--json cannot ask for confirmation. Hint: pass --yes")
    ask_user("These changes will be applied.")


def _check_not_refused(preview: PreviewBody) -> None:
    if not (refusals := preview["refusals"]):
        return
    for refusal in refusals[1:]:
        print(f"error: {printable(refusal)}", file=sys.stderr)
    raise CommandError(f"nothing was updated: {refusals[0]}")


# --- output ------------------------------------------------------------------------------------


def _silent(_line: str) -> None:
    """Print nothing, because standard output has JSON."""


def _print_line(line: str) -> None:
    with suppress_broken_pipe():
        print(printable(line), flush=True)


def _as_json(preview: PreviewBody) -> dict[str, object]:
    """Return the preview for a CI log. The rule options and the digests could reveal secrets."""
    hosts = {
        name: {key: value for key, value in body.items() if key not in _PRIVATE_KEYS}
        for name, body in preview["hosts"].items()
    }
    public = {key: value for key, value in preview.items() if key != "digest"}
    return {**public, "hosts": hosts, "absent": list(preview["skipped"])}


def _print_preview(agent: AgentClient, preview: PreviewBody, *, as_json: bool) -> None:
    if as_json:
        print_json(_as_json(preview))
        return

    running = preview["running"]
    if _attaches(preview):
        _print_line(f"update {running} is already running with these files")
        return

    with suppress_broken_pipe():
        all_hosts.print_grouped({n: _change_lines(each) for n, each in preview["hosts"].items()})
        all_hosts.print_missing(HostResponses[RereadBody](problems=preview["problems"]))
        skipped = preview["skipped"].items()
        all_hosts.print_grouped({name: [f"skipped, because {why}"] for name, why in skipped})
        if preview["rules"]:
            all_hosts.print_grouped({"rules": preview["rules"]})

    if preview["relation"] == Relation.REPLACES:
        _print_line(f"this replaces update {running}, which has not ended")
    if preview["relation"] == Relation.CONFLICTS:
        _print_line(f"update {running} is running with other files")

    # Otherwise the result names them, if the deployment has left them outdated.
    if not any(each["definitions"] for each in preview["hosts"].values()):
        _print_related_warnings(agent, _print_line)


def _change_lines(changes: RereadBody) -> Iterator[str]:
    lines = [f"{kind}: {', '.join(changes[kind])}" for kind in _KINDS if changes[kind]]
    if jobs := changes.get("awaits"):
        lines.append(f"waits for the run of {', '.join(jobs)}, at most until --timeout expires")
    if changes["rechecks"]:
        lines.append(f"new checks, without a restart: {', '.join(changes['rechecks'])}")

    for program, phrases in changes["changed_options"].items():
        lines += (f"{program}: {option} {phrase}" for option, phrase in phrases.items())

    yield from lines or ["no group to update"]
    yield from changes["notes"]


def _report_success(agent: AgentClient, record: DeploymentBody, log: Callable[[str], None]) -> None:
    if record["state"] != DeploymentState.SUCCEEDED:
        return

    if not record["still_failing"]:
        log(record["summary"])
    if untested := record["untested"]:
        log(f"not tested, because no updated host runs them: {all_hosts.names(untested)}")
    if unchecked := record["unchecked"]:
        log(
            f"warning: a check of {all_hosts.names(unchecked)} could not be attempted, or has not "
            "finished. Hint: see 'supvisors status'; a new notify, watchdog or log check is first "
            "tested by a restart"
        )
    _print_related_warnings(agent, log)


def _print_related_warnings(agent: AgentClient, log: Callable[[str], None]) -> None:
    with suppress(CommandError):  # it must not change the exit status
        summary = agent.get_summary()
        for text, details in zip(summary["warnings"], summary["warning_details"], strict=False):
            if details["code"] in _RELATED_WARNINGS:
                log(f"warning: {text}")


def _suggest_spreading(
    agent: AgentClient, preview: PreviewBody, log: Callable[[str], None]
) -> None:
    """Name the command that spreads a new group, which starts on the first host that adds it."""
    added = Counter(group for each in preview["hosts"].values() for group in each["added"])
    for group in (name for name in added if added[name] > 1):
        with suppress(CommandError):  # the update has succeeded
            is_spread = agent.get_application_rules(group)["failover"] == "spread"
            if is_spread and len(agent.get_process_info(f"{group}:*")) > 1:
                command = f"restart {shlex.quote(group)} --rolling 1 --strategy LESS_LOADED"
                log(f"to spread {group} over the hosts, run: supvisors {command}")


@address_argument
@click.argument("group", metavar="GROUP", help="Accept only this group.")
@json_option
@conf_option
def accept(address: str, group: str = "", as_json: bool = False, conf: str | None = None) -> None:
    """Accept the definitions of a host that has missed an update.

    Use this if the host is meant to differ from the others. The warning ends, and the host is an
    ordinary standby until it misses another update. It may also start a group again that the other
    hosts have removed.
    """
    with waiting_for("the master to accept the command"):
        server.connect(conf).accept_outdated(address, group=group)
    scope = f" for {group}" if group else ""
    print_result("accept_outdated", True, f"{address} is no longer outdated{scope}", as_json)
