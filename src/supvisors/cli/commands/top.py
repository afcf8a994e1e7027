"""`supvisors top`: parses the options, connects to the agent and starts the full-screen view.

Textual is an optional dependency, so it is imported only when the view opens.
"""

from __future__ import annotations

import os
from contextlib import closing
from dataclasses import replace
from importlib.util import find_spec

import click

from supvisors.cli.command_table import top_level
from supvisors.cli.remote.caller import user_name
from supvisors.cli.remote.server import find_server
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.event_port import (
    configured_event_port,
    curve_keys_of,
    host_option,
    key_option,
    port_option,
    server_key_option,
)
from supvisors.cli.top.agent_client import AgentConnection
from supvisors.cli.top.cluster_model import ClusterModel
from supvisors.cli.top.controller import Controller
from supvisors.cli.top.port_reader import PortReader
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import Server
from supvisors.config import EVENT_HOST
from supvisors.files.installation import extra_hint


@top_level("Monitor", 20)
@click.option(
    "--watch", is_flag=True, help="Read-only mode: disable the keys that start and stop programs."
)
@host_option
@port_option
@server_key_option
@key_option
@conf_option
def top(
    watch: bool = False,
    host: str = EVENT_HOST,
    port: int | None = None,
    server_key: str | None = None,
    key: str | None = None,
    conf: str | None = None,
) -> int:
    """Monitor and control the cluster in a full-screen view.

    The screens show problems, hosts, applications, processes, the timeline, plans and conflicts.
    Press ? to list all keys, and q to quit.

    The state is read from the event port, and commands are sent through the local supervisord. With
    --host, the view is read-only.
    """
    if find_spec("textual") is None:
        problem = "'supvisors top' requires Textual, which is not installed"
        raise CommandError(problem, extra_hint("top"))
    event_port = port or configured_event_port(conf)
    curve = curve_keys_of(server_key, key)
    is_local = host in (EVENT_HOST, "localhost") and curve is None
    server = _server(conf) if is_local else "with --host or --server-key, only events are available"
    try:
        reader = PortReader(host, event_port, curve)
    except ValueError as error:
        raise CommandError(str(error), "correct --host, --key or --server-key") from error
    with closing(reader), closing(AgentConnection(server, reader, is_read_only=watch)) as agent:
        if not all(map(os.isatty, range(3))):
            raise CommandError("'supvisors top' needs a terminal", "use 'supvisors status' instead")
        from supvisors.cli.top.terminal import TopApp

        app = TopApp(Controller(ClusterModel(reader, agent)))
        app.run(mouse=False)
    return app.return_code or 0


def _server(conf: str | None) -> Server | str:
    """Return the local supervisord, or a message that explains why it is unavailable."""
    try:
        return replace(find_server(conf), caller=user_name())
    except CommandError as error:
        return str(error) if conf else "no supervisord.conf was found. Hint: pass -c CONF"
