"""The Typer application: selects a subcommand, runs it and reports its errors in one line."""

from __future__ import annotations

import errno
import gc
import os
import sys
import traceback
from typing import Annotated, Any, Final, get_type_hints

import typer
from typer.core import TyperCommand, TyperGroup, TyperOption

import supvisors as package
from supvisors.cli.command_table import ALIASES, COMMANDS, GROUPS, RARELY_NEEDED, import_command
from supvisors.cli.errors import FAILURE, SUCCESS, print_error, suppress_broken_pipe
from supvisors.cli.remote.names import rejoin_colons
from supvisors.cli.show.output import prepare
from supvisors.client.errors import CommandError
from supvisors.client.server_url import is_url

__all__ = ["app", "load_command", "run"]

#: The error numbers of a write that fails because a disk, quota or file size limit is reached.
_DISK_FULL_ERRNOS: Final = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})
#: Set by the shell that asks for completions.
_COMPLETE_VARIABLE = "_SUPVISORS_COMPLETE"
_CONF_HELP: Final = "Path of supervisord.conf."
#: The key in the parser's `Context.meta` under which the value of `-s` is passed to the command.
_URL_KEY: Final = "supvisors.serverurl"
#: The key in `Context.meta` that makes the help list every command.
_HELP_ALL_KEY: Final = "supvisors.help_all"


class _MainGroup(TyperGroup):
    """The top-level command group, which imports a command only when it is run.

    The help and shell completion use stubs that have only a name and a help line.
    """

    def __init__(self, **arguments: Any) -> None:
        stubs = {name: TyperCommand(name, help=row.help) for name, row in COMMANDS.items()}
        stubs |= {alias: TyperCommand(alias, hidden=True) for alias in ALIASES}
        super().__init__(**{**arguments, "commands": stubs})
        self.params.append(_url_option(is_hidden=False))

    def resolve_command(self, ctx: Any, args: list[str]) -> tuple[Any, Any, list[str]]:
        name, _, rest = super().resolve_command(ctx, [ALIASES.get(args[0], args[0]), *args[1:]])
        if name is None:  # the shell is completing a partial command name
            return name, None, rest
        command = load_command(name)
        _set_default_conf(command, ctx.params.get("_conf"))
        return name, command, rest

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        width = max(map(len, COMMANDS))
        omitted = frozenset() if ctx.meta.get(_HELP_ALL_KEY) else RARELY_NEEDED
        for title, rows in GROUPS.items():
            names = [name for name in rows if name not in omitted]
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), rows[name].help) for name in names])


def load_command(name: str) -> Any:
    """Import a command, and return Typer's parser for it, including any subcommands."""
    command = import_command(name)
    if not isinstance(command, typer.Typer):
        function = command
        # Typer would otherwise evaluate the annotations four times.
        function.__annotations__ = get_type_hints(function, include_extras=True)
        command = typer.Typer(add_completion=False, rich_markup_mode=None)
        # A negative count is an argument, so that its error can give the valid range.
        command.command(context_settings={"ignore_unknown_options": name == "scale"})(function)
    parser = typer.main.get_command(command)
    _accept_conf_before_subcommands(parser)
    _accept_url(parser)
    return parser


def _url_option(*, is_hidden: bool) -> TyperOption:
    return TyperOption(
        param_decls=["-s", "--serverurl"],
        metavar="URL",
        help="Instead of -c: the supervisord to connect to, as http://HOST:PORT or unix:///PATH. "
        "The credentials are read from SUPVISORS_USERNAME and SUPVISORS_PASSWORD.",
        hidden=is_hidden,
        is_eager=True,
        expose_value=False,
        callback=_store_url,
    )


def _store_url(ctx: Any, _option: Any, url: str | None) -> None:
    if url is None:
        return
    if not is_url(url):
        raise typer.BadParameter(f"{url!r} is neither http://HOST:PORT nor unix:///PATH")
    ctx.meta[_URL_KEY] = url


def _accept_url(command: Any) -> None:
    """Accept `-s URL` wherever `-c` is accepted, and pass the URL to the command in its place.

    Only the main help lists the option, because commands that need the file itself reject a URL.
    """
    for parameter in [each for each in command.params if "--conf" in each.opts]:
        command.params.append(_url_option(is_hidden=True))
        if parameter.expose_value:
            parameter.callback = _conf_or_url
    if isinstance(command, TyperGroup):
        for subcommand in command.commands.values():
            _accept_url(subcommand)


def _conf_or_url(ctx: Any, _option: Any, conf: str | None) -> str | None:
    url: str | None = ctx.meta.get(_URL_KEY)
    if url is not None and conf is not None:
        raise typer.BadParameter("-s cannot be combined with -c")
    return url or conf


def _accept_conf_before_subcommands(command: Any) -> None:
    if not isinstance(command, TyperGroup):
        return
    option = TyperOption(
        param_decls=["-c", "--conf"],
        metavar="CONF",
        help=_CONF_HELP,
        expose_value=False,
        callback=lambda _ctx, _option, conf: _set_default_conf(command, conf),
    )
    command.params.append(option)
    for subcommand in command.commands.values():
        _accept_conf_before_subcommands(subcommand)


def _set_default_conf(command: Any, conf: str | None) -> None:
    """Make `conf` the default of `-c` for a command, or for all its subcommands."""
    if conf is None:
        return
    if isinstance(command, TyperGroup):
        for subcommand in command.commands.values():
            _set_default_conf(subcommand, conf)
        return
    for parameter in command.params:
        if "--conf" in parameter.opts:
            parameter.default = conf


def _show_version(is_requested: bool) -> None:
    if is_requested:
        import_command("version")()
        raise typer.Exit


def _show_all_help(ctx: typer.Context, is_requested: bool) -> None:
    if is_requested:
        ctx.meta[_HELP_ALL_KEY] = True
        print(ctx.get_help())
        raise typer.Exit


app = typer.Typer(
    cls=_MainGroup,
    rich_markup_mode=None,
    invoke_without_command=True,
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="Run 'supvisors COMMAND -h' for help on a command, and 'supvisors --help-all' to list "
    "the rarely needed commands too. The exit status is 0 on success, 1 on failure and 2 on "
    "incorrect usage.",
)


@app.callback()
def supvisors(
    ctx: typer.Context,
    _conf: Annotated[
        str | None, typer.Option("-c", "--conf", metavar="CONF", help=_CONF_HELP)
    ] = None,
    _version: Annotated[
        bool,
        typer.Option("--version", is_eager=True, callback=_show_version, help="Show the version."),
    ] = False,
    _help_all: Annotated[
        bool,
        typer.Option("--help-all", is_eager=True, callback=_show_all_help, hidden=True),
    ] = False,
) -> None:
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


def run() -> None:
    """Run the command given on the command line, and exit with its status."""
    if not hasattr(package, "__version__"):  # classic Supvisors has replaced or removed the file
        from supvisors.files.installation import explain_overwritten_files

        sys.exit(_fail(explain_overwritten_files()))
    if os.environ.get(_COMPLETE_VARIABLE) == "complete_bash":
        rejoin_colons(os.environ)
    status: int | None = SUCCESS
    try:
        prepare()
        with suppress_broken_pipe():
            status = app(prog_name="supvisors", standalone_mode=False)
    except typer.TyperException as error:
        status = _fail(_usage_error_message(error), error.exit_code)
    except CommandError as error:
        is_usage = error.fault == "INCORRECT_PARAMETERS"
        status = _fail(str(error), typer.BadParameter.exit_code if is_usage else FAILURE)
    except typer.Abort:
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


def _usage_error_message(error: typer.TyperException) -> str:
    context = getattr(error, "ctx", None)
    command = context.command_path if context else "supvisors"
    message = error.format_message().strip().removeprefix("Invalid value: ")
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
