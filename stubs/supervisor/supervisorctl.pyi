from cmd import Cmd
from typing import IO, Any

from supervisor.options import ClientOptions

class LSBInitExitStatuses:
    SUCCESS: int
    GENERIC: int
    INVALID_ARGS: int
    UNIMPLEMENTED_FEATURE: int
    NOT_RUNNING: int

class Controller(Cmd):
    options: ClientOptions
    exitstatus: int
    def __init__(
        self,
        options: ClientOptions,
        completekey: str = "tab",
        stdin: IO[str] | None = None,
        stdout: IO[str] | None = None,
    ) -> None: ...
    def output(self, message: str) -> None: ...
    def upcheck(self) -> bool: ...
    def get_server_proxy(self, namespace: str | None = None) -> Any: ...
    def set_exitstatus_from_xmlrpc_fault(
        self, faultcode: int, ignored_faultcode: int | None = None
    ) -> None: ...

class ControllerPluginBase:
    name: str
    ctl: Controller
    def __init__(self, controller: Controller) -> None: ...
    def do_help(self, arg: str) -> None: ...

class DefaultControllerPlugin(ControllerPluginBase):
    def _startresult(self, result: dict[str, Any]) -> str: ...

def main(args: list[str] | None = None, options: ClientOptions | None = None) -> None: ...
