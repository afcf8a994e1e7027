"""`supvisors status --conflicts` and `conciliate`: list and resolve duplicate copies."""

from __future__ import annotations

import json
from functools import partial
from typing import Final

import click

from supvisors.cli.command_table import top_level
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.parsing import complete_from
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import print_result, with_progress
from supvisors.cli.remote.names import as_namespec, json_option, keep_option, plan_involves
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.tables import open_console, print_table, state_text
from supvisors.client.supervisord import AgentClient
from supvisors.domain.model import namespec
from supvisors.domain.rules import ConciliationStrategy

STRATEGIES: Final = [strategy.name for strategy in ConciliationStrategy if strategy != "USER"]
CHOICES: Final = """\
Check which copy is in service, then run 'supvisors conciliate --keep HOST NAME'.
To resolve all conflicts at once, run 'supvisors conciliate STRATEGY':
  INFANTICIDE      keeps the oldest copy, which undoes a mistaken start
  SENICIDE         keeps the newest copy, and stops the one that ran before
  RESTART          stops all copies and starts one
  STOP             stops all copies
  RUNNING_FAILURE  stops all copies and applies the running_failure_strategy
'supvisors what-if conciliate STRATEGY' shows which copies would stop."""


def show_conflicts(agent: AgentClient, as_json: bool) -> None:
    """Print the programs that should run once but run on several hosts."""
    found = agent.get_conflicts()
    with suppress_broken_pipe():
        if as_json:
            print(json.dumps(found, indent=2))
        elif not found:
            print("no program is in conflict")
        else:
            rows = (
                (
                    namespec(body["application_name"], body["process_name"]),
                    state_text(body),
                    ", ".join(body["addresses"]),
                )
                for body in found
            )
            print_table(open_console(), ("PROCESS", "STATE", "HOSTS"), rows, is_first=True)
            print(f"\n{CHOICES}")


@top_level("Troubleshoot", 50)
@click.argument(
    "strategy",
    metavar="STRATEGY|NAME",
    help=f"{', '.join(STRATEGIES)}. "
    "The default is conciliation_strategy in [supvisors]. "
    "With --keep, the name of the program or application.",
    shell_complete=complete_from(STRATEGIES),
)
@keep_option
@json_option
@conf_option
def conciliate(
    strategy: str = "", keep: str | None = None, as_json: bool = False, conf: str | None = None
) -> None:
    """Resolve conflicts by stopping duplicate copies of programs.

    A conflict is a program that runs on several hosts although its rule allows only one copy, for
    example after a network partition. 'supvisors status --conflicts' lists them.

    'supvisors conciliate --keep HOST NAME' resolves the conflicts of one program or application. It
    keeps the copies on HOST and waits until the other copies have stopped.

    A strategy applies to all current conflicts. Check first which copy is in service:
    'supvisors status' shows the uptimes, and 'supvisors what-if conciliate STRATEGY' shows which
    copies would stop.

    \b
      INFANTICIDE      Keep the oldest copy. After a mistaken start,
                       this keeps the copy that was in service.
      SENICIDE         Keep the newest copy. After a mistaken start,
                       this stops the copy that was in service.
      RESTART          Stop all copies, then start one.
      STOP             Stop all copies.
      RUNNING_FAILURE  Stop all copies, then apply the program's
                       running_failure_strategy, as after a crash.

    The age of a copy is the time since its last state change. For a disabled program, RESTART and
    RUNNING_FAILURE keep the oldest copy, because no new copy could be started.

    With a strategy, the command exits as soon as the master has accepted the request.
    """
    if keep is not None:
        _keep_copy(strategy, keep, as_json, conf)
        return
    if ":" in strategy:
        raise click.BadParameter(
            f"{strategy} is not a strategy. Hint: to resolve the conflict of one program, run "
            f"'supvisors conciliate --keep HOST {strategy}'"
        )
    server.connect(conf).conciliate(strategy=strategy)
    text = "conflicts are being resolved: 'supvisors status --conflicts' lists those that remain"
    print_result("conciliate", True, text, as_json)


def _keep_copy(name: str, host: str, as_json: bool, conf: str | None) -> None:
    if not name:
        raise click.BadParameter("--keep needs a program: supvisors conciliate --keep HOST NAME")
    agent = server.connect(conf)
    call = partial(agent.keep_copy, as_namespec(name), host)
    with_progress(agent, call, f"stop of the other copies of {name}", partial(plan_involves, name))
    where = "with one copy of each process" if host == "*" else f"on {host} only"
    print_result("keep_copy", True, f"{name} is now running {where}", as_json)
