"""Evaluates the Prometheus alert rules with promtool."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from tests.support.tree import ROOT
from tests.support.web.harness import succeed, tool

ALERTS: Final = ROOT / "examples/http/alerts.yml"
FIRED: Final = 'max by (%s) (max_over_time(ALERTS{alertstate="firing"}[15m]))'


def check_queries(
    directory: Path,
    series: Mapping[str, str],
    expected: Mapping[str, Sequence[str]],
    minutes: int = 12,
) -> None:
    """Assert that each query returns the value 1 for exactly these labels, after some minutes."""
    test = {
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [
            {
                "expr": query,
                "eval_time": f"{minutes}m",
                "exp_samples": [{"labels": each, "value": 1} for each in labels],
            }
            for query, labels in expected.items()
        ],
    }
    file = directory / "promtool.yml"
    file.write_text(json.dumps({"rule_files": [str(ALERTS)], "tests": [test]}))
    succeed(tool("promtool"), "test", "rules", str(file))
