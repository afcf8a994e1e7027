"""The supervisorctl plugin under the module name that classic Supvisors configurations use.

It has all commands of `supvisors.supervisorctl`, and aliases for them with the classic names and
argument order. `main` is the `supvisorsctl` executable.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final
from xmlrpc.client import Fault

from supervisor import supervisorctl
from supervisor.options import ClientOptions
from supervisor.supervisorctl import LSBInitExitStatuses

from supvisors.supervisorctl import SupvisorsControllerPlugin, prepare
from supvisors.supervisorctl.commands import COMMANDS
from supvisors.supervisorctl.rendering import table

__all__ = ["main", "make_supvisors_controller_plugin"]

#: The groups of the agent and the HTTP server, which `all` does not include.
_OWN_GROUPS: Final = ("supvisors", "supvisors_http")


def _addresses(rpc: Any) -> list[str]:
    return [each["address_name"] for each in rpc.get_all_addresses_info()]


def _applications(rpc: Any) -> list[str]:
    return [each["application_name"] for each in rpc.get_all_applications_info()]


def _managed_applications(rpc: Any) -> list[str]:
    return [name for name in _applications(rpc) if rpc.get_application_rules(name)["managed"]]


def _processes(rpc: Any) -> list[str]:
    return [
        f"{each['application_name']}:{each['process_name']}"
        for each in rpc.get_all_process_info()
        if each["application_name"] not in _OWN_GROUPS
    ]


def _classic_row(body: dict[str, Any]) -> list[str]:
    names = [body[key] for key in ("application_name", "process_name", "statename")]
    expected = body["expected_exit"] if body["statename"] == "EXITED" else "n/a"
    return [*names, str(expected), str(body["addresses"])]


@dataclass(frozen=True)
class Alias:
    """A classic name for one of our commands.

    Attributes:
        command: the key in `COMMANDS`.
        usage: the arguments after the strategy, for the help.
        has_strategy: the first argument is a starting strategy.
        is_repeated: the command runs once for each argument.
        all_names: given the XML-RPC namespace, returns the names that `all` or no argument means.
    """

    command: str
    usage: str = ""
    has_strategy: bool = False
    is_repeated: bool = False
    all_names: Callable[[Any], list[str]] | None = None


def _for_each(
    command: str, all_names: Callable[[Any], list[str]], *, has_strategy: bool = False
) -> Alias:
    return Alias(command, "[<name> … | all]", has_strategy, is_repeated=True, all_names=all_names)


ALIASES: Final = {
    "master": Alias("smaster"),
    "strategies": Alias("sstrategies"),
    "address_status": _for_each("saddresses", _addresses),
    "instance_status": _for_each("saddresses", _addresses),
    "application_info": _for_each("sapplications", _applications),
    "application_rules": _for_each("sapplication_rules", _applications),
    "process_rules": _for_each("sprocess_rules", _processes),
    "conflicts": Alias("sconflicts"),
    "conciliate": Alias("sconciliate", "<strategy>"),
    "start_application": _for_each("sstart_application", _managed_applications, has_strategy=True),
    "stop_application": _for_each("sstop_application", _managed_applications),
    "restart_application": _for_each(
        "srestart_application", _managed_applications, has_strategy=True
    ),
    "start_process": _for_each("sstart_process", _processes, has_strategy=True),
    "stop_process": _for_each("sstop_process", _processes),
    "restart_process": _for_each("srestart_process", _processes, has_strategy=True),
    "start_args": Alias("sstart_args", "<namespec> [<arguments>]"),
    "start_process_args": Alias("sstart_process", "<namespec> [<arguments>]", has_strategy=True),
    "start_any_process": Alias(
        "sstart_any_process", "<pattern> …", has_strategy=True, is_repeated=True
    ),
    "start_any_process_args": Alias(
        "sstart_any_process", "<pattern> [<arguments>]", has_strategy=True
    ),
    "test_start_application": Alias("splan_start", "<name>", has_strategy=True),
    "test_start_process": Alias("splan_start", "<namespec>", has_strategy=True),
    "restart_sequence": Alias("srestart_sequence"),
    "loglevel": Alias("schange_log_level", "<level>"),
    "sreload": Alias("srestart"),
}


class ClassicControllerPlugin(SupvisorsControllerPlugin):
    """The plugin object. `add_commands` gives it `do_NAME` and `help_NAME` for each alias."""

    def do_sstatus(self, line: str) -> None:
        """Print the named processes in the classic columns, which start scripts parse."""
        if not line.split():
            self._do("sstatus", line)
            return
        rows = [["Application", "Process", "State", "Expected", "Supervisor"]]
        rpc = self.ctl.get_server_proxy("supvisors")
        if not self.ctl.upcheck():
            return
        for name in line.split():
            try:
                found = rpc.get_all_process_info() if name == "all" else rpc.get_process_info(name)
                rows += map(_classic_row, found)
            except Fault as fault:
                self._print_fault(name, "get_process_info", fault)
        if rows[1:]:
            self._print("\n".join(table(rows)))

    def help_sstatus(self) -> None:
        """Print the usage of `sstatus`."""
        self._print("sstatus <namespec> … | all\tShow the state of these processes.")
        self._help("sstatus")

    def _do_alias(self, name: str, line: str) -> None:
        alias = ALIASES[name]
        options = ""
        if alias.has_strategy:
            if not line.split():
                self._print(f"Error: {name}: <strategy> is missing")
                self.ctl.exitstatus = LSBInitExitStatuses.INVALID_ARGS
                self._help_alias(name)
                return
            strategy, *rest = line.split(None, 1)
            options = f"--strategy={strategy} "
            line = "".join(rest)
        for arguments in self._expand(name, line):
            self._do(alias.command, options + arguments)

    def _expand(self, name: str, line: str) -> list[str]:
        """Return the arguments for each run of an alias's command."""
        alias = ALIASES[name]
        names = line.split()
        if alias.all_names is None or (names and "all" not in names):
            return names if alias.is_repeated and names else [line]
        if COMMANDS[alias.command].method_for_name:
            return [""]  # without names, the command shows all in one table
        try:
            rpc = self.ctl.get_server_proxy("supvisors")
            return alias.all_names(rpc) if self.ctl.upcheck() else []
        except Fault as fault:
            self._print_fault(name, COMMANDS[alias.command].method, fault)
            return []

    def _help_alias(self, name: str) -> None:
        alias = ALIASES[name]
        words = filter(None, (name, "<strategy>" * alias.has_strategy, alias.usage))
        self._print(f"{' '.join(words)}\t{COMMANDS[alias.command].text}")


ClassicControllerPlugin.add_commands(
    ALIASES, ClassicControllerPlugin._do_alias, ClassicControllerPlugin._help_alias
)


def make_supvisors_controller_plugin(controller: Any, **options: str) -> ClassicControllerPlugin:
    """Create the plugin. supervisorctl calls this factory.

    Args:
        controller: Supervisor's `Controller`.
        options: the other options of `[ctlplugin:supvisors]`. Each is ignored with a warning.
    """
    prepare(controller, options)
    return ClassicControllerPlugin(controller)


class _OptionsWithPlugin(ClientOptions):
    """The options of supervisorctl, with this plugin even if there is no configuration file."""

    def realize(self, *arguments: Any, **keywords: Any) -> None:
        super().realize(*arguments, **keywords)
        others = [each for each in self.plugin_factories if each[0] != "supvisors"]
        self.plugin_factories: list[Any] = [
            *others,
            ("supvisors", make_supvisors_controller_plugin, {}),
        ]


def main() -> None:
    """Run supervisorctl with the classic commands."""
    supervisorctl.main(options=_OptionsWithPlugin())
