"""The environment in which new Python processes use shorter timers; see `sitecustomize.py`."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from pathlib import Path

from tests.support.timers.sitecustomize import VARIABLE, module_of, with_timers
from tests.support.tree import PACKAGE


def variables_for(timers: Mapping[str, float]) -> dict[str, str]:
    """Return the environment variables that apply these timers.

    Args:
        timers: new values by the names of constants below `supvisors`, such as
            `{"supervision.runs.tracker.MASTER_WAIT_S": 3}`.

    Raises:
        LookupError, FileNotFoundError: a constant or its module does not exist. Otherwise this
            would appear only as a supervisord or an agent that does not start.
    """
    full_names = {f"supvisors.{name}": value for name, value in timers.items()}
    for module in map(module_of, full_names):
        source = PACKAGE.parent / f"{module.replace('.', '/')}.py"
        with_timers(source.read_bytes(), module, full_names)  # only to check the names

    path = filter(None, [str(Path(__file__).parent), os.environ.get("PYTHONPATH")])
    return {VARIABLE: json.dumps(full_names), "PYTHONPATH": os.pathsep.join(path)}
