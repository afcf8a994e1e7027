"""The options `-c` and `-s`, which select a command's supervisord, and the values of `--web`."""

from __future__ import annotations

from collections.abc import Callable
from enum import StrEnum
from functools import partial
from typing import Any, Final, TypeVar

import click

from supvisors.cli.parsing import PATH
from supvisors.client.server_url import is_url

_Command = TypeVar("_Command", bound=Callable[..., Any])

#: The keys in `Context.meta`, which a group shares with its subcommands.
_CONF_KEY: Final = "supvisors.conf"
_URL_KEY: Final = "supvisors.serverurl"


class Web(StrEnum):
    """Where the web UI is served."""

    LOOPBACK = "loopback"
    NETWORK = "network"
    OFF = "off"


def conf_option(command: _Command) -> _Command:
    """Add `-c` and `-s` to a command, which receives the file or the URL as `conf`.

    Only the main help lists `-s`, because commands that need the file itself reject a URL.
    """
    return _file_option(callback=_conf_or_url)(_url_option(hidden=True)(command))


def group_conf_option(group: _Command, *, lists_url: bool = False) -> _Command:
    """Add `-c` and `-s` to a group, as defaults for its subcommands."""
    with_file = _file_option(expose_value=False, callback=_store_conf)(group)
    return _url_option(hidden=not lists_url)(with_file)


def _store_conf(ctx: click.Context, _option: click.Parameter, conf: str | None) -> None:
    if conf is not None:
        ctx.meta[_CONF_KEY] = conf


def _store_url(ctx: click.Context, _option: click.Parameter, url: str | None) -> None:
    if url is None:
        return
    if not is_url(url):
        raise click.BadParameter(f"{url!r} is neither http://HOST:PORT nor unix:///PATH")
    ctx.meta[_URL_KEY] = url


def _conf_or_url(ctx: click.Context, _option: click.Parameter, conf: str | None) -> str | None:
    if conf is None:
        conf = ctx.meta.get(_CONF_KEY)
    url: str | None = ctx.meta.get(_URL_KEY)
    if url is not None and conf is not None:
        raise click.BadParameter("-s cannot be combined with -c")
    return url or conf


_file_option = partial(
    click.option, "-c", "--conf", type=PATH, metavar="CONF", help="Path of supervisord.conf."
)
_url_option = partial(
    click.option,
    "-s",
    "--serverurl",
    metavar="URL",
    help="Instead of -c: the supervisord to connect to, as http://HOST:PORT or unix:///PATH. "
    "The credentials are read from SUPVISORS_USERNAME and SUPVISORS_PASSWORD.",
    is_eager=True,
    expose_value=False,
    callback=_store_url,
)
