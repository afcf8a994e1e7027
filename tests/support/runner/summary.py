"""Formats the summary that ends a test run, and the list of durations."""

from __future__ import annotations

from collections import Counter, defaultdict

from tests.support.runner.requirements import REQUIREMENTS
from tests.support.runner.results import Result


def format_time(duration_s: float) -> str:
    minutes, seconds = divmod(round(duration_s), 60)
    return f"{minutes}:{seconds:02}"


def _tests(count: int) -> str:
    return "1 test" if count == 1 else f"{count} tests"


def summarize(selected: int, results: list[Result]) -> str:
    """Return the tests that did not run, each failure with its error, and the totals."""
    long = Counter(each.reasons[0] for each in results if each.outcome == "long")
    missing = Counter(name for each in results if each.outcome != "long" for name in each.reasons)
    sections = {
        "Left out on purpose, because they take long:": [
            f"  {_tests(count)}: make {target}" for target, count in sorted(long.items())
        ],
        "Missing on this machine, and how to enable the tests:": [
            f"  {name} ({_tests(count)}): {REQUIREMENTS[name].fix}"
            for name, count in sorted(missing.items())
        ],
        "Failed:": [
            "\n    ".join([f"FAILED {each.test}", *each.error])
            for each in results
            if each.outcome == "failed" and not each.reasons
        ],
    }
    lines = []
    for title, section in sections.items():
        if section:
            lines += [title, *section, ""]
    counts = Counter[str](each.outcome for each in results if each.outcome != "long")
    counts["not run"] = selected - len(results)
    totals = ", ".join(f"{count} {name}" for name, count in sorted(counts.items()) if count > 0)
    return "\n".join([*lines, totals or "no test ran"])


def durations(results: list[Result]) -> str:
    """Return the seconds of each file and, indented, of its tests. The longest come first."""
    files = defaultdict(list)
    for result in sorted(results, key=lambda each: -each.duration_s):
        files[result.test.partition("::")[0]].append(result)
    totals_s = {file: sum(each.duration_s for each in own) for file, own in files.items()}
    lines = []
    for file in sorted(files, key=lambda each: -totals_s[each]):
        lines.append(f"{totals_s[file]:.1f} {file}\n")
        lines += [f"    {each.duration_s:.2f} {each.test}\n" for each in files[file]]
    return "".join(lines)
