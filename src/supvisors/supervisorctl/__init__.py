"""The supervisorctl plugin, which adds the Supvisors commands.

Every fault is printed with its reason, and sets the same exit status as in Supervisor's own
commands.
"""

from __future__ import annotations

import socket
import sys
from collections.abc import Callable, Iterable, Mapping
from functools import partialmethod
from http.client import HTTPException
from typing import Any, Final
from xmlrpc.client import Error as XmlRpcError
from xmlrpc.client import Fault

from supervisor.options import make_namespec
from supervisor.supervisorctl import (
    ControllerPluginBase,
    DefaultControllerPlugin,
    LSBInitExitStatuses,
)
from supervisor.xmlrpc import Faults

from supvisors.supervisorctl.arguments import UsageError, read, usage
from supvisors.supervisorctl.commands import COMMANDS, Command
from supvisors.supervisorctl.rendering import Lines, tree
from supvisors.text.plain_text import printable_lines

__all__ = ["SupvisorsControllerPlugin", "make_supvisors_controller_plugin", "prepare"]

PREVIEW_TIMEOUT_S: Final = 3.0

_Method = Callable[..., None]


class SupvisorsControllerPlugin(ControllerPluginBase):
    """The plugin object. `add_commands` gives it `do_NAME` and `help_NAME` for each command."""

    @classmethod
    def add_commands(cls, names: Iterable[str], do: _Method, explain: _Method) -> None:
        """Define the two methods by which supervisorctl finds each command and its help."""
        for name in names:
            setattr(cls, f"do_{name}", partialmethod(do, name))
            setattr(cls, f"help_{name}", partialmethod(explain, name))

    def do_help(self, arg: str) -> None:
        """Print help for our commands, and leave other commands to their own plugins."""
        if not arg or hasattr(self, f"help_{arg}"):
            super().do_help(arg)

    def _print(self, text: str) -> None:
        """Print untrusted text, with terminal control characters replaced."""
        self.ctl.output(printable_lines(text))

    def _do(self, name: str, line: str) -> None:
        command = COMMANDS[name]
        try:
            subject, params = ("", []) if command.method_for_name else read(command.params, line)
        except UsageError as error:
            self._print(f"Error: {name}: {error}")
            self.ctl.exitstatus = LSBInitExitStatuses.INVALID_ARGS
            self._help(name)
            return
        if not self.ctl.upcheck() or not self._confirmed(command):
            return
        if command.method_for_name and line.split():
            for argument in line.split():
                self._call(name, command.method_for_name, argument, [argument])
        else:
            self._call(name, command.method, subject, params)

    def _confirmed(self, command: Command) -> bool:
        if not command.confirmation or not self.ctl.options.interactive:
            return True
        return input(command.confirmation).lower().startswith("y")

    def _call(self, name: str, method: str, subject: str, params: list[object]) -> None:
        try:
            result = getattr(self.ctl.get_server_proxy("supvisors"), method)(*params)
        except Fault as fault:
            self._print_fault(subject or name, method, fault)
            return
        for line in self._lines(COMMANDS[name], subject, params, result):
            self._print(line)

    def _lines(self, command: Command, subject: str, params: list[object], result: Any) -> Lines:
        if command.done and (result is True or command.returns_subject):
            subject = result if command.returns_subject else subject
            waits = dict(zip(command.params.split(), params, strict=True)).get("wait", True)
            done = command.done if waits else f"will be {command.done}"
            return [f"{subject}: {done}" if subject else done]
        if command.lines is None:
            return tree(result)
        return command.lines(
            [result] if command.method_for_name and isinstance(result, dict) else result
        )

    def _print_fault(self, subject: str, method: str, fault: Fault) -> None:
        text = fault.faultString
        if text == "UNKNOWN_METHOD":
            text = (
                f"this supervisord has no method supvisors.{method}. Hint: add "
                "[rpcinterface:supvisors] to its configuration, or restart it if you have upgraded "
                "Supvisors"
            )
        if fault.faultCode == Faults.SUCCESS:  # the command was applied, but not saved
            self._print(f"{subject}: WARNING ({text.removeprefix('SUCCESS: ')})")
            return
        self._print(f"{subject}: ERROR ({text})")
        if fault.faultCode == Faults.UNKNOWN_METHOD:
            self.ctl.exitstatus = LSBInitExitStatuses.UNIMPLEMENTED_FEATURE
        else:
            self.ctl.set_exitstatus_from_xmlrpc_fault(fault.faultCode)

    def _help(self, name: str) -> None:
        command = COMMANDS[name]
        arguments = "[<name> …]" if command.method_for_name else usage(command.params)
        self._print(f"{' '.join([name, arguments]).rstrip()}\t{command.text}")


SupvisorsControllerPlugin.add_commands(
    COMMANDS, SupvisorsControllerPlugin._do, SupvisorsControllerPlugin._help
)


def _explain_rejections(own: Any) -> None:
    """Make Supervisor's own `start` show why the plugin rejected it, instead of "spawn error"."""
    original = own._startresult

    def startresult(result: dict[str, Any]) -> Any:
        code = result["status"]
        text = result.get("description", "").removeprefix("SPAWN_ERROR: ")
        if code != Faults.SPAWN_ERROR or " " not in text:  # Supervisor gives only the name
            return original(result)
        why = text.removeprefix(f"{result['group']}:{result['name']} is ")
        return f"{make_namespec(result['group'], result['name'])}: ERROR ({why})"

    own._startresult = startresult


def _warn_before_shutdown(own: Any) -> None:
    """Make Supervisor's own `shutdown` warn if self-fenced applications need this host."""
    original = own.do_shutdown

    def do_shutdown(arg: str) -> None:
        for warning in _warnings_about_loss(own.ctl):
            sys.stderr.write(f"warning: {printable_lines(warning)}\n")
        original(arg)

    own.do_shutdown = do_shutdown


def _warnings_about_loss(controller: Any) -> list[str]:
    # systemd stops supervisord with this command, so an agent that hangs must not hold it up.
    before_s = socket.getdefaulttimeout()
    socket.setdefaulttimeout(PREVIEW_TIMEOUT_S)
    try:
        agent = controller.get_server_proxy("supvisors")
        return list(agent.plan_loss(agent.get_summary()["address"]).get("warnings", ()))
    except (OSError, HTTPException, XmlRpcError):
        return []
    finally:
        socket.setdefaulttimeout(before_s)


def make_supvisors_controller_plugin(controller: Any, **options: str) -> SupvisorsControllerPlugin:
    """Create the plugin. supervisorctl calls this factory.

    Args:
        controller: Supervisor's `Controller`.
        options: the other options of `[ctlplugin:supvisors]`. Each is ignored with a warning.
    """
    prepare(controller, options)
    return SupvisorsControllerPlugin(controller)


def prepare(controller: Any, options: Mapping[str, str]) -> None:
    """Adapt Supervisor's own commands to the plugin, and warn about the plugin's options."""
    for plugin in controller.options.plugins:
        if isinstance(plugin, DefaultControllerPlugin):
            _explain_rejections(plugin)
            _warn_before_shutdown(plugin)
    for name in sorted(options):
        controller.output(
            f"supvisors: the unknown option '{name}' in [ctlplugin:supvisors] is ignored. "
            "Hint: remove it"
        )
