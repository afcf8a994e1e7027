"""A running application for the tests of warnings about its programs."""

from __future__ import annotations

from dataclasses import replace

from tests.support.core.managed import ManagedCluster, ranks

WEB = "shop:web"


def warnings(cluster: ManagedCluster, about: str = "") -> list[str]:
    return [each for each in cluster.core.view().warnings if each.startswith(about)]


def shop(**rule: object) -> ManagedCluster:
    """Return a running shop with two required programs; `rule` changes the rule of web."""
    rules = ranks(db=1, web=2)
    rules[WEB] = replace(rules[WEB], **rule)  # type: ignore[arg-type]
    cluster = ManagedCluster(rules, plain=("tool:tool",))
    cluster.execute_all()
    assert warnings(cluster) == []
    return cluster
