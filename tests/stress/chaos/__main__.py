"""Run storms against real hosts: `python -m tests.stress.chaos --seconds 600 --seed 7`.

With `--actions`, a random operator works on the README's example instead.
"""

from __future__ import annotations

import argparse
import itertools
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

from tests.stress.chaos.checks import Check
from tests.stress.chaos.commands import RpcAction
from tests.stress.chaos.faults import Kind
from tests.stress.chaos.random_operator.session import run_sessions
from tests.stress.chaos.storm import STABLE_S, Runner, Storm, Verdict, running_cluster
from tests.stress.chaos.testbed import Engine, Layout
from tests.stress.chaos.workload import DEADLINES
from tests.support.checker.report import Exemption, Property
from tests.support.live.netkeys import NAMES


def main() -> int:
    """Run storms until the time is up, and return 1 if a check failed."""
    args = _parse_arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the hosts are removed
    if args.actions:
        return int(run_sessions(args.seed, args.actions) > 0)

    layout = Layout(NAMES[: args.hosts], args.engine, args.hostile)
    until_s = time.monotonic() + args.seconds
    numbers = itertools.count() if args.storm is None else itertools.repeat(args.storm)
    storms = (
        Storm.generate(args.seed, number, layout, args.faults, args.commands, run_s=args.seconds)
        for number in numbers
    )
    print(DEADLINES, flush=True)
    verdicts: list[Verdict] = []
    while not verdicts or time.monotonic() < until_s:
        verdicts.append(_run_cluster(layout, storms, until_s))
    print(_summary(verdicts))
    return int(any(verdict.failures for verdict in verdicts))


def _run_cluster(layout: Layout, storms: Iterator[Storm], until_s: float) -> Verdict:
    """Run storms against a new cluster until a check fails or the time is up."""
    directory = Path(tempfile.mkdtemp(prefix="supvisors-chaos-"))
    with running_cluster(directory, layout) as runner:
        verdict = runner.prepare()
        while not verdict.failures:
            verdict = _run_storm(runner, next(storms))
            if time.monotonic() > until_s:
                break
        if not verdict.failures:
            print("waiting to see that the cluster stays unchanged", flush=True)
            verdict = runner.settle(not_before_s=verdict.now_s + DEADLINES.settle_s + 5 * STABLE_S)
        if verdict.failures:
            runner.save(verdict)
    for failure in verdict.failures:
        print(f"  FAILED {failure}")
    if verdict.failures:
        print(f"  logs and history: {directory}", flush=True)
    else:
        shutil.rmtree(directory)
    return verdict


def _run_storm(runner: Runner, storm: Storm) -> Verdict:
    print(f"seed {storm.seed}, storm {storm.number}, at {time.monotonic():.2f} s")
    print("\n".join(f"  {fault}" for fault in (*storm.faults, *storm.lasting_faults)), flush=True)
    transcript = runner.testbed.operators.transcript
    transcript.clear()
    verdict = runner.run(storm)
    print("\n".join(f"  {line}" for line in transcript))
    memory_mb = max((usage.memory_mb for usage in runner.usages), default=0)
    disk_mb = max((usage.disk_mb for usage in runner.usages), default=0)
    print(
        f"  each agent used at most {memory_mb} MB of memory and {disk_mb} MB on disk", flush=True
    )
    return verdict


def _summary(verdicts: Sequence[Verdict]) -> str:
    violations = Counter(v.property for each in verdicts for v in each.report.violations)
    findings = Counter(finding.check for each in verdicts for finding in each.findings)
    exemptions = sum((each.report.exemptions for each in verdicts), Counter[Exemption]())
    return "\n".join(
        [
            "violations by property:",
            *(f"  {name:<20}{violations[name]}" for name in Property),
            "failures of other checks:",
            *(f"  {name:<20}{findings[name]}" for name in Check),
            "exemptions used:",
            *(f"  {name:<20}{exemptions[name]}" for name in Exemption),
        ]
    )


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.stress.chaos", description=__doc__)
    add = parser.add_argument
    add("--seconds", type=float, default=600, help="start no storm after this time")
    add("--seed", type=int, default=1)
    add("--storm", type=int, help="repeat only this storm of the seed")
    add("--hosts", type=int, choices=range(1, len(NAMES) + 1), default=len(NAMES))
    add("--engine", type=Engine, choices=list(Engine), default=Engine.MESH)
    add("--hostile", action="store_true", help="add a member that sends arbitrary messages")
    add("--faults", type=Kind, nargs="*", choices=list(Kind), default=list(Kind))
    add("--commands", type=RpcAction, nargs="*", choices=list(RpcAction), default=list(RpcAction))
    add("--actions", type=int, help="instead of storms, run this many actions of a random operator")
    args = parser.parse_args()
    if args.hostile and args.engine is not Engine.MESH:
        parser.error("the hostile member supports only the mesh: omit --hostile or --engine")
    if args.engine is not Engine.MESH and args.hosts < 4:
        parser.error(f"--engine {args.engine} needs three directors and a member: raise --hosts")
    return args


if __name__ == "__main__":
    sys.exit(main())
