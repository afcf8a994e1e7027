"""Writes the typed methods of the Python client from the table of commands: `make fmt`."""

from __future__ import annotations

import inspect
import subprocess
import sys
from pathlib import Path

from supvisors.api.table import SPECS, CommandSpec, Parameter

TARGET = Path(__file__).parents[1] / "src" / "supvisors" / "client" / "commands" / "methods.py"
HEAD = '''"""One typed method for each command. `make fmt` writes this file from their table.

Do not edit it by hand; change the command table or the generator instead.
"""

from __future__ import annotations

from typing import Any, cast

from supvisors.api import results


class CommandMethods:
    """The methods of `Commands`; `docs/http-api.md` explains their parameters."""

    async def _call(self, name: str, *params: Any) -> Any:
        raise NotImplementedError
'''


def source() -> str:
    """Return the text of the file, formatted."""
    text = HEAD + "".join(map(_method, SPECS.values()))
    ruff = [sys.executable, "-m", "ruff", "format", "--stdin-filename", str(TARGET)]
    return subprocess.run(ruff, input=text, capture_output=True, text=True, check=True).stdout


def _method(spec: CommandSpec) -> str:
    needed = [_declared(each) for each in spec.parameters if each.default is None]
    optional = [_declared(each) for each in spec.parameters if each.default is not None]
    signature = ", ".join(["self", *needed, *(["*", *optional] if optional else [])])
    call = f"await self._call({', '.join([repr(spec.name), *(p.name for p in spec.parameters)])})"
    result = inspect.formatannotation(spec.result).replace("supvisors.api.", "")
    body = call if spec.result is None else f"return cast({result}, {call})"
    head = f"async def {spec.name}({signature}) -> {result}:"
    return f'\n    {head}\n        """{spec.summary}"""\n        {body}\n'


def _declared(parameter: Parameter) -> str:
    default = "" if parameter.default is None else f" = {parameter.default!r}"
    return f"{parameter.name}: {parameter.kind.__name__}{default}"


if __name__ == "__main__":
    TARGET.write_text(source())
