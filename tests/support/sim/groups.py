"""Adds a realistic group under `failover` to a random workload.

The application `blog` has a web server, a store, two queue workers, a dashboard and a one-shot
command. Its rules are short, as those of users are, so the parser derives most values.
"""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import Final

from supvisors.domain.process_info import Timing
from supvisors.domain.runs import ProgramKind
from supvisors.rules import parse_rules
from tests.support.sim.workload import Program, Workload

GROUP: Final = "blog"
_SERVER: Final = Program(autostart=1.0, autorestart="unexpected")
_COMMAND: Final = Program(
    autostart=1.0, exits=True, kind=ProgramKind.ONE_SHOT, timing=Timing(has_autorestart=False)
)
_BUSY_WORKER: Final = replace(_SERVER, stop_time_s=(60.0, 150.0), timing=Timing(stopwaitsecs=180))
_CANNOT_START: Final = replace(_SERVER, start_failures=1.0)
_KEEPS_CRASHING: Final = replace(_SERVER, exits=True, success=0.0)
_WORKERS: Final = ("worker_0", "worker_1")
_READINESS: Final = '<readiness tcp="127.0.0.1:80" within="10"/>'
_LIVENESS: Final = '<liveness tcp="127.0.0.1:80"/>'


def with_group(workload: Workload, hosts: tuple[str, ...], rng: Random) -> Workload:
    """Return a workload with the application `blog`.

    In half of the seeds it is the only one, so that all commands and crashes concern it.
    """
    programs = _programs(rng, hosts)
    parsed, _ = parse_rules(_rules_file(rng).encode(), "rules.xml", None)
    rules = {f"{GROUP}:{name}": parsed.process(GROUP, name) for name in programs}
    indexes = {f"{GROUP}:{name}": index for index, name in enumerate(_WORKERS)}
    if rng.random() < 0.5:
        workload = replace(
            workload, programs={}, process_rules={}, application_rules={}, edited_rules={}
        )
    return replace(
        workload,
        programs={**workload.programs, **{(GROUP, name): p for name, p in programs.items()}},
        process_rules={**workload.process_rules, **rules},
        application_rules={**workload.application_rules, GROUP: parsed.application(GROUP)},
        indexes={**workload.indexes, **indexes},
    )


def _programs(rng: Random, hosts: tuple[str, ...]) -> dict[str, Program]:
    worker = rng.choice([_SERVER, _SERVER, _BUSY_WORKER])
    programs = {
        "web": replace(_SERVER, ready_after_s=(0.0, 4.0)),
        "store": _SERVER,
        **dict.fromkeys(_WORKERS, worker),
        "dashboard": rng.choice([_SERVER, _SERVER, _CANNOT_START, _KEEPS_CRASHING]),
        "assets": _COMMAND,
    }
    for name in rng.sample(("store", "worker_1", "dashboard", "assets"), rng.randint(0, 2)):
        lacking = rng.sample(hosts, rng.randrange(len(hosts)))
        programs[name] = replace(programs[name], missing_on=tuple(lacking))
    return programs


def _rules_file(rng: Random) -> str:
    failover = rng.choice(["together", "together", "spread"])
    web = rng.choice(["", _READINESS, _READINESS + _LIVENESS])
    web += rng.choice(["", "", "<requires>:store</requires>"])
    return (
        f'<root><application name="{GROUP}"><failover>{failover}</failover>'
        f'<program name="web">{web}</program></application></root>'
    )
