"""Programs import only what they need, because imports dominate their start-up time."""

from __future__ import annotations

import math
import subprocess
import sys

import pytest

NEVER = ("lxml", "psutil", "starlette", "uvicorn", "textual", "pydantic")


def imported(*arguments: str) -> set[str]:
    """Return the modules that a program imports before it exits because no supervisord runs."""
    command = [sys.executable, "-X", "importtime", "-m", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    lines = [line for line in done.stderr.splitlines() if line.startswith("import time:")]
    return {line.rpartition("|")[2].strip() for line in lines[1:]}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "ours_max", "banned"),
    [
        (
            ["supvisors.cli", "--help"],
            15,
            ["rich", "supervisor", "msgspec", "supvisors.domain.model"],
        ),
        (
            ["supvisors.cli", "status", "-c", "missing.conf"],
            28,
            [
                "asyncio",
                "zmq",
                "msgspec",
                "rich.table",
                "supvisors.domain.model",
                "supvisors.config",
                "supvisors.plugin",
            ],
        ),
        (["supvisors.cli", "why", "x", "-c", "missing.conf"], 34, ["supvisors.core", "zmq"]),
        (["supvisors.cli", "history", "-c", "missing.conf"], 35, ["asyncio", "zmq"]),
        (["supvisors.cli", "events", "--help"], math.inf, ["supvisors.core.core"]),
        (
            ["supvisors.agent"],
            math.inf,
            ["rich", "click", "supervisor", "supvisors.cli", "supvisors.agent.relay", "nats"],
        ),
    ],
    ids=["help", "status", "why", "history", "events", "agent"],
)
def test_each_entry_point_imports_no_banned_module_and_few_supvisors_modules(
    arguments: list[str], ours_max: float, banned: list[str]
) -> None:
    modules = imported(*arguments)
    assert sorted(modules & {*banned, *NEVER}) == []
    assert 0 < sum(module.startswith("supvisors.") for module in modules) <= ours_max


def test_importing_the_package_neither_loads_click_nor_changes_the_gc_threshold() -> None:
    """`main()` must raise the threshold before Click is imported, and only for the command."""
    program = (
        "import gc, sys; before = gc.get_threshold(); import supvisors.cli; "
        "print('click' in sys.modules, gc.get_threshold() != before)"
    )
    command = [sys.executable, "-c", program]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=True)
    assert done.stdout.split() == ["False", "False"]
