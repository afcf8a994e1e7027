"""The main command: selects a subcommand, runs it and reports its errors in one line."""

from __future__ import annotations

# Only an internal error needs it.
__lazy_modules__ = ["traceback"]

import errno
import gc
import os
import sys
import traceback
from collections.abc import Callable
from typing import Any, Final

import click

import supvisors as package
from supvisors.cli.command_table import ALIASES, COMMANDS, GROUPS, RARELY_NEEDED, load_command
from supvisors.cli.errors import FAILURE, SUCCESS, print_error, suppress_broken_pipe
from supvisors.cli.parsing import CommandFunction
from supvisors.cli.setup.conf_option import group_conf_option
from supvisors.cli.show.output import prepare
from supvisors.client.errors import CommandError

__all__ = ["app", "run"]

#: The error numbers of a write that fails because a disk, quota or file size limit is reached.
_DISK_FULL_ERRNOS: Final = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})
#: Set by the shell that asks for completions.
_COMPLETE_VARIABLE = "_SUPVISORS_COMPLETE"
#: The exit status after Ctrl-C, as shells report it.
_INTERRUPTED: Final = 130
#: The key in `Context.meta` that makes the help list every command.
_HELP_ALL_KEY: Final = "supvisors.help_all"


class _MainGroup(click.Group):
    """The top-level command group, which imports a command only when it is run.

    The help and shell completion use stubs that have only a name and a help line.
    """

    def __init__(self, **arguments: Any) -> None:
        stubs = [click.Command(name, help=row.help) for name, row in COMMANDS.items()]
        stubs += [click.Command(alias, hidden=True) for alias in ALIASES]
        super().__init__(commands=stubs, **arguments)

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(self.commands)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        name, _, rest = super().resolve_command(ctx, [ALIASES.get(args[0], args[0]), *args[1:]])
        if name is None:  # the shell is completing a partial command name
            return name, None, rest
        return name, load_command(name), rest

    def invoke(self, ctx: click.Context) -> Any:
        try:
            return super().invoke(ctx)
        except KeyboardInterrupt:
            ctx.exit(_INTERRUPTED)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        width = max(map(len, COMMANDS))
        omitted = frozenset() if ctx.meta.get(_HELP_ALL_KEY) else RARELY_NEEDED
        for title, rows in GROUPS.items():
            names = [name for name in rows if name not in omitted]
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), rows[name].help) for name in names])


def _exiting_option(
    name: str, action: Callable[[click.Context], None], **settings: Any
) -> Callable[[CommandFunction], CommandFunction]:
    """Return a decorator for an option that runs an action and exits, as `--help` does."""

    def callback(ctx: click.Context, _option: click.Parameter, is_given: bool) -> None:
        if is_given and not ctx.resilient_parsing:
            action(ctx)
            ctx.exit()

    return click.option(
        name, is_flag=True, is_eager=True, expose_value=False, callback=callback, **settings
    )


def _show_version(ctx: click.Context) -> None:
    ctx.invoke(load_command("version"))


def _show_all_help(ctx: click.Context) -> None:
    ctx.meta[_HELP_ALL_KEY] = True
    print(ctx.get_help())


def _show_completion(ctx: click.Context) -> None:
    from supvisors.cli import completion

    print(completion.script(ctx.command, _COMPLETE_VARIABLE))


def _install_completion(ctx: click.Context) -> None:
    from supvisors.cli import completion

    path = completion.install(completion.script(ctx.command, _COMPLETE_VARIABLE))
    print(f"installed {path}; completion works in the shells that you start from now on")


@click.group(
    cls=_MainGroup,
    invoke_without_command=True,
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="Run 'supvisors COMMAND -h' for help on a command, and 'supvisors --help-all' to list "
    "the rarely needed commands too. The exit status is 0 on success, 1 on failure and 2 on "
    "incorrect usage.",
)
@_exiting_option("--version", _show_version, help="Show the version.")
@_exiting_option("--help-all", _show_all_help, hidden=True)
@_exiting_option(
    "--install-completion", _install_completion, help="Install completion for your shell."
)
@_exiting_option(
    "--show-completion", _show_completion, help="Print the completion script for your shell."
)
@click.pass_context
def app(ctx: click.Context) -> None:
    """Monitor and control the programs of many Supervisor instances as one cluster.

    To get started:

    \b
      supvisors demo     try a temporary cluster on this machine
      supvisors init     add Supvisors to the Supervisor of this host
      supvisors status   show all hosts and programs

    Most commands connect to the local supervisord. Without -c CONF, they search for its
    configuration file in the same places as supervisorctl.
    """
    if ctx.invoked_subcommand is None:
        print(ctx.get_help())


group_conf_option(app, lists_url=True)


def run() -> None:
    """Run the command given on the command line, and exit with its status."""
    if not hasattr(package, "__version__"):  # classic Supvisors has replaced or removed the file
        from supvisors.files.installation import explain_overwritten_files

        sys.exit(_fail(explain_overwritten_files()))
    if os.environ.get(_COMPLETE_VARIABLE) == "bash_complete":
        from supvisors.cli.remote.names import rejoin_colons

        rejoin_colons(os.environ)
    status: int | None = SUCCESS
    try:
        prepare()
        with suppress_broken_pipe():
            status = app(prog_name="supvisors", standalone_mode=False)
    except click.ClickException as error:
        status = _fail(_usage_error_message(error), error.exit_code)
    except CommandError as error:
        is_usage = error.fault == "INCORRECT_PARAMETERS"
        status = _fail(str(error), click.BadParameter.exit_code if is_usage else FAILURE)
    except click.Abort:
        status = _fail("interrupted")
    except Exception as error:  # noqa: BLE001 - show one line instead of a traceback
        is_disk_full = isinstance(error, OSError) and error.errno in _DISK_FULL_ERRNOS
        status = _fail(
            _disk_full_message(error) if is_disk_full else _internal_error_message(error)
        )
    gc.freeze()  # skips the slow garbage collection of all modules at interpreter exit
    sys.exit(status or SUCCESS)


def _fail(text: str, status: int = FAILURE) -> int:
    print_error(text)
    return status


def _usage_error_message(error: click.ClickException) -> str:
    context = getattr(error, "ctx", None)
    command = context.command_path if context else "supvisors"
    message = error.format_message().strip().removeprefix("Invalid value: ")
    if isinstance(error, click.NoSuchCommand | click.NoSuchOption) and error.possibilities:
        # Click would sort them by name, instead of listing the closest one first.
        message = f"{error.message} Did you mean {' or '.join(map(repr, error.possibilities))}?"
    return f"{message}{'' if message.endswith(('.', '?')) else '.'} See '{command} --help'"


def _disk_full_message(error: Exception) -> str:
    file = getattr(error, "filename", None) or "a file"
    return f"cannot write {file} ({getattr(error, 'strerror', error)}). Hint: free some disk space"


def _internal_error_message(error: Exception) -> str:
    frame = traceback.extract_tb(error.__traceback__)[-1]
    return (
        f"internal error, {type(error).__name__} at {frame.filename}:{frame.lineno}: {error}. "
        "Hint: if you have upgraded Supvisors, finish the upgrade, because the agent may still run "
        "the old version; otherwise please report this as a bug"
    )
