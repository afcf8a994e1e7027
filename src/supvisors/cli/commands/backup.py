"""`supvisors cluster backup` and `restore`."""

from __future__ import annotations

import os
import time
from typing import Final

import click

from supvisors.api.results import RestoreBody
from supvisors.cli.errors import print_error
from supvisors.cli.parsing import PATH
from supvisors.cli.remote import all_hosts, server
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import json_option
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.question import ask_user, dry_run_option, yes_option
from supvisors.client.errors import CommandError
from supvisors.files.writing import write_file
from supvisors.text.plain_text import in_xml, printable

#: A longer file is not a backup, and would not fit through supervisord.
BYTES_MAX: Final = 32 * 1024 * 1024
POLL_S: Final = 1.0

file_argument = click.argument("file", type=PATH, metavar="FILE", help="The backup file.")


@file_argument
@json_option
@conf_option
def backup(file: str, as_json: bool = False, conf: str | None = None) -> None:
    """Save the state of the cluster in a file.

    The backup has the hosts, fences, drains, stored rules, completed jobs, and the programs that
    operators have started, stopped or disabled. It has no secret keys, HTTP tokens, NATS
    credentials, extra arguments, configuration files or event journal. An existing FILE is
    replaced.
    """
    # The file is renamed into place, which would replace a device such as /dev/stdout.
    path = os.path.realpath(file)
    if os.path.exists(file) and not os.path.isfile(path):
        raise CommandError(f"{file} is not a regular file", "give the path of a file")
    text = server.connect(conf).get_backup()
    try:
        write_file(path, f"{text}\n".encode())
    except OSError as error:
        raise CommandError(
            f"cannot write {file} ({error.strerror})", "check the directory and the free space"
        ) from error
    done = f"saved the state of the cluster in {file}; it has no secrets, unless the rules have any"
    print_result("get_backup", {"file": path}, printable(done), as_json)


@file_argument
@dry_run_option
@click.option("--force", is_flag=True, help="Accept a backup that seems to be of another cluster.")
@click.option(
    "--timeout",
    "timeout_s",
    type=click.IntRange(min=0),
    metavar="SECONDS",
    help="How long to wait for the hosts to report.",
)
@yes_option
@json_option
@conf_option
def restore(
    file: str,
    dry_run: bool = False,
    force: bool = False,
    timeout_s: int = 30,
    yes: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Restore the state of the cluster from a backup.

    The command shows what it would change, and asks for confirmation. It keeps everything that is
    newer than the backup: it never undoes a newer stop, restarts a running program or repeats a
    completed job. You can safely run it again.
    """
    text = _read(file)
    agent = server.connect(conf)
    if as_json and not (yes or dry_run):
        raise click.BadParameter("--json cannot ask for confirmation. Hint: pass --yes")
    if dry_run or not yes:
        with server.sending_file():
            preview = agent.restore_backup(text, dry_run=True, force=force)
        print_result("restore_backup", preview, _describe(preview), as_json)
        if dry_run or not preview["changes"]:
            return
        ask_user("The cluster will be changed as shown.")
    deadline_s = time.monotonic() + timeout_s
    with server.sending_file():
        result = agent.restore_backup(text, force=force)
    if result["waiting_for"]:
        print_error(f"waiting for {all_hosts.names(result['waiting_for'])} to report")
    while result["waiting_for"] and time.monotonic() < deadline_s:
        time.sleep(POLL_S)
        earlier = result["changes"]
        with server.sending_file():
            result = agent.restore_backup(text, force=force)
        result["changes"] = list(dict.fromkeys([*earlier, *result["changes"]]))
    if result["waiting_for"]:
        raise CommandError(
            "only the hosts were restored, because programs could start twice while these hosts "
            f"do not report: {all_hosts.names(result['waiting_for'])}",
            "start them, or run 'supvisors absent HOST' for each one that is switched off. Then "
            "run this command again",
        )
    done = "the backup was restored"
    print_result("restore_backup", result, f"{_describe(result)}\n{done}" if yes else done, as_json)


def _read(file: str) -> str:
    try:
        with open(file, "rb") as stream:
            data = stream.read(BYTES_MAX + 1)
    except OSError as error:
        raise CommandError(
            f"cannot read {file} ({error.strerror})", "give the path of a backup"
        ) from error
    if len(data) > BYTES_MAX:
        raise CommandError(f"{file} is larger than {BYTES_MAX} bytes", "give the path of a backup")
    return in_xml(data.decode(errors="replace"))  # the agent explains what is wrong with it


def _describe(body: RestoreBody) -> str:
    created_at = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(body["taken_ms"] / 1000))
    lines = [f"backup of {created_at}:"]
    lines += [f"  {change}" for change in body["changes"]] or ["  nothing to change"]
    lines += (f"not restored: {each}" for each in body["skipped"])
    if body["waiting_for"]:
        lines.append(f"these hosts must report first: {all_hosts.names(body['waiting_for'])}")
    return "\n".join(map(printable, lines))
