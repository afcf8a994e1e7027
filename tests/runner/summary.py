"""Formats the summary that ends a test run."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

from tests.runner.requirements import REQUIREMENTS
from tests.runner.results import Result

_ROW = "{:<8} {:<15} {:>6} {:>6} {:>7} {:>7} {:>10}"


def format_time(duration_s: float) -> str:
    minutes, seconds = divmod(round(duration_s), 60)
    return f"{minutes}:{seconds:02}"


def _verdict(counts: Counter[str], unfinished: int) -> str:
    if counts["failed"]:
        return "FAILED"
    if unfinished:
        return "INCOMPLETE"
    if not counts["passed"] + counts["xfailed"]:
        return "skipped" if counts.total() else "no tests"
    return "partly skipped" if counts["skipped"] else "passed"


def _table(parts: Sequence[str], selected: Mapping[str, str], results: list[Result]) -> list[str]:
    lines = [_ROW.format("part", "result", "passed", "failed", "xfailed", "skipped", "test time")]
    expected = Counter(selected.values())
    for part in parts:
        own = [result for result in results if selected[result.test] == part]
        counts = Counter[str](result.outcome for result in own)
        numbers = [counts[outcome] for outcome in ("passed", "failed", "xfailed", "skipped")]
        time = format_time(sum(result.duration_s for result in own))
        lines.append(_ROW.format(part, _verdict(counts, expected[part] - len(own)), *numbers, time))
    return lines


def _tests(count: int) -> str:
    return "1 test" if count == 1 else f"{count} tests"


def _missing(selected: Mapping[str, str], results: list[Result]) -> list[str]:
    lines = []
    for name, requirement in REQUIREMENTS.items():
        tests = [each.test for each in results if each.outcome != "long" and name in each.reasons]
        if tests:
            parts = ", ".join(sorted({selected[test] for test in tests}))
            lines.append(f"  {name} ({_tests(len(tests))} in {parts}): {requirement.fix}")
    return lines


def summarize(parts: Sequence[str], selected: Mapping[str, str], results: list[Result]) -> str:
    """Return a table with one row per part, followed by the tests that failed or did not run.

    Args:
        selected: the part of each selected test, by test ID.
    """
    long = Counter(result.reasons[0] for result in results if result.outcome == "long")
    sections = {
        "Missing on this machine, and how to enable the tests:": _missing(selected, results),
        "Left out on purpose, because they take long:": [
            f"  {_tests(count)}: make {target}" for target, count in sorted(long.items())
        ],
        "Failed:": [
            f"  {each.test}" for each in results if each.outcome == "failed" and not each.reasons
        ],
    }
    lines = _table(parts, selected, results)
    for title, section in sections.items():
        if section:
            lines += ["", title, *section]
    return "\n".join(lines)
