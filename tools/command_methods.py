"""Writes the typed methods of the Python client from the table of commands: `make fmt`."""

from __future__ import annotations

import inspect
import subprocess
import sys
from pathlib import Path

from supvisors.api.table import SPECS, CommandSpec, Parameter

TARGET = Path(__file__).parents[1] / "src" / "supvisors" / "client" / "methods.py"
HEAD = '''"""One typed method for each command. `make fmt` writes this file from their table.

Do not edit it by hand; change the command table or the generator instead.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from functools import wraps
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar, cast

if TYPE_CHECKING:  # these types take 3 ms to import, which would slow down `supvisors status`
    from supvisors.api import results

_P = ParamSpec("_P")
_T = TypeVar("_T")


class CommandMethods:
    """The commands as blocking methods; `docs/http-api.md` explains their parameters."""

    def _call(self, name: str, *params: Any, is_slow: bool = False) -> Any:
        raise NotImplementedError
'''
ASYNC_HEAD = '''

def _async(
    method: Callable[Concatenate[CommandMethods, _P], _T],
) -> Callable[Concatenate[AsyncCommandMethods, _P], Coroutine[Any, Any, _T]]:
    @wraps(method)
    async def call(self: AsyncCommandMethods, /, *args: _P.args, **kwargs: _P.kwargs) -> _T:
        return await self._run(lambda client: method(client, *args, **kwargs))

    return call


class AsyncCommandMethods:
    """The same methods as coroutines."""

    async def _run(self, call: Callable[[CommandMethods], _T]) -> _T:
        raise NotImplementedError

'''


def source() -> str:
    """Return the text of the file, formatted."""
    text = HEAD + "".join(map(_method, SPECS.values())) + ASYNC_HEAD
    text += "".join(f"    {name} = _async(CommandMethods.{name})\n" for name in SPECS)
    ruff = [sys.executable, "-m", "ruff", "format", "--stdin-filename", str(TARGET)]
    return subprocess.run(ruff, input=text, capture_output=True, text=True, check=True).stdout


def _method(spec: CommandSpec) -> str:
    # The content of a file is positional even if it has a default.
    positional = [p for p in spec.parameters if p.default is None or p.name == "text"]
    needed = list(map(_declared, positional))
    optional = [_declared(each) for each in spec.parameters if each not in positional]
    signature = ", ".join(["self", *needed, *(["*", *optional] if optional else [])])
    arguments = [repr(spec.name), *(each.name for each in spec.parameters)]
    if "wait" in arguments:
        arguments.append("is_slow=wait")
    elif spec.is_slow:
        arguments.append("is_slow=True")
    call = f"self._call({', '.join(arguments)})"
    result = inspect.formatannotation(spec.result).replace("supvisors.api.", "")
    body = call if spec.result is None else f"return cast({result!r}, {call})"
    head = f"def {spec.name}({signature}) -> {result}:"
    return f'\n    {head}\n        """{spec.summary}"""\n        {body}\n'


def _declared(parameter: Parameter) -> str:
    default = "" if parameter.default is None else f" = {parameter.default!r}"
    return f"{parameter.name}: {parameter.kind.__name__}{default}"


if __name__ == "__main__":
    TARGET.write_text(source())
