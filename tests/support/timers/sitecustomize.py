"""Gives the product's timers shorter values, in the Python processes that a test starts.

For a test with the marker `timers`, this folder is on `PYTHONPATH`, so Python imports this module
at start-up. It replaces the value in the assignment of each constant before its module is compiled.
Other constants and default arguments that are derived from it therefore change too.
"""

from __future__ import annotations

import ast
import json
import os
import sys
from collections.abc import Mapping, Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType

#: Holds a JSON object with the new values, by full names such as `supvisors.bus.recent.RECENT_S`.
VARIABLE = "SUPVISORS_TEST_TIMERS"


def with_timers(source: bytes, module: str, timers: Mapping[str, float]) -> ast.Module:
    """Parse the source of a module, and give those of the timers that belong to it their values.

    Raises:
        LookupError: the module does not assign one of them, for example after a renaming.
    """
    tree = ast.parse(source)
    assignments: dict[str, ast.Assign | ast.AnnAssign] = {}
    for node in tree.body:
        if isinstance(node, ast.Assign | ast.AnnAssign):
            target = node.targets[0] if isinstance(node, ast.Assign) else node.target
            assignments[f"{module}.{ast.unparse(target)}"] = node

    for name, value in timers.items():
        if module_of(name) != module:
            continue
        if name not in assignments:
            raise LookupError(f"there is no constant {name}. Hint: correct the marker 'timers'")
        assignments[name].value = ast.Constant(value)
    return ast.fix_missing_locations(tree)


def module_of(timer: str) -> str:
    """Return the name of the module in the full name of a constant."""
    return timer.rpartition(".")[0]


class _Loader(SourceFileLoader):
    def get_code(self, fullname: str) -> CodeType:
        """Compile the changed module. The cached bytecode is neither used nor replaced."""
        tree = with_timers(self.get_data(self.path), fullname, _TIMERS)
        return compile(tree, self.path, "exec", dont_inherit=True)


class _Finder:
    def find_spec(
        self, fullname: str, path: Sequence[str] | None, _target: object = None, /
    ) -> ModuleSpec | None:
        if fullname not in map(module_of, _TIMERS):
            return None
        spec = PathFinder.find_spec(fullname, path)
        if spec is not None and spec.origin is not None:
            spec.loader = _Loader(fullname, spec.origin)
        return spec


_TIMERS: dict[str, float] = json.loads(os.environ.get(VARIABLE, "{}"))

# pytest imports this module under another name, and must keep the real values.
if __name__ == "sitecustomize":
    sys.meta_path.insert(0, _Finder())
