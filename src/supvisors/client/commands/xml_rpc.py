"""The blocking transport for commands through supervisord. It requires Supervisor."""

from __future__ import annotations

from typing import Any
from xmlrpc.client import Fault

from supervisor.xmlrpc import getFaultDescription

from supvisors.api.control_socket import UNAVAILABLE
from supvisors.api.table import SPECS
from supvisors.client import conf_file, supervisord
from supvisors.client.commands.transports import CommandFailed, call_timeout_s, warn
from supvisors.client.errors import CommandError
from supvisors.client.methods import CommandMethods
from supvisors.client.server_url import is_url


class XmlRpcClient(CommandMethods):
    """Sends commands to the supervisord of a configuration file."""

    def __init__(self, conf: str | None) -> None:
        try:
            if conf is None or not is_url(conf):
                conf = conf_file.find(conf, option="the parameter 'target'")
            self._agent = supervisord.AgentClient(supervisord.find_server(conf), warn)
        except CommandError as error:
            raise CommandFailed(UNAVAILABLE, str(error)) from error

    def _call(self, name: str, *params: Any, is_slow: bool = False) -> Any:
        try:
            return self._agent.with_timeout(call_timeout_s(SPECS[name]))._call(name, *params)
        except CommandError as error:
            cause = error.__cause__
            is_unsent = isinstance(
                cause, FileNotFoundError | ConnectionRefusedError | PermissionError
            )
            fault = UNAVAILABLE if is_unsent else "NO_ANSWER"
            fault = getFaultDescription(cause.faultCode) if isinstance(cause, Fault) else fault
            raise CommandFailed(fault, str(error)) from error
