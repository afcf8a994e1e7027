"""The command-line options that `init` and `cluster join` share."""

from __future__ import annotations

import re
from typing import Final

import click

from supvisors.cli.setup.conf_option import Web

_HOST_PORT: Final = re.compile(r"(?P<host>\[[^\[\]]+\]|[^:\[\]]+)(?::(?P<port>[1-9][0-9]{0,4}))?")


web_option = click.option(
    "--web",
    type=click.Choice(Web, case_sensitive=False),
    help="Where to serve the web UI: on loopback (the default), on the network with a "
    "generated TLS certificate, or not at all.",
)
name_option = click.option(
    "--name",
    metavar="NAME",
    help="The name of this host in the cluster. The default is supervisord's identifier if "
    "you have set one, otherwise the host name.",
)
example_option = click.option(
    "--example",
    is_flag=True,
    help="Also install a small example application: a web server and its database.",
)
reload_option = click.option(
    "--reload",
    is_flag=True,
    help="Reload supervisord afterwards, and wait until Supvisors is ready. This stops all "
    "programs of this supervisord, and then starts those with autostart = true.",
)


def parse_host_port(text: str | None) -> tuple[str, int]:
    """Return the host and the port of `HOST[:PORT]`. A missing host is '', a missing port is 0."""
    if text is None:
        return "", 0
    match = _HOST_PORT.fullmatch(text)
    if match is None:
        raise click.BadParameter(f"{text!r} is not of the form host, host:port or [IPv6]:port")
    return match["host"].strip("[]"), int(match["port"] or 0)
