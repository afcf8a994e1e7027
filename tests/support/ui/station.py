"""A cluster under `failover`, with an init job, a requirement and a program on every host."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.live.cluster import LiveCluster
from tests.support.live.managed import managed, wait_copies
from tests.support.ui.shop import OPTIONS, Shop

PROGRAMS = r"""
[group:shop]
programs = loader, db, web
failover = together
addresses = beta, alpha, gamma

[program:loader]
command = sh -c 'while test -e %(here)s/../gate; do sleep 0.1; done'
startsecs = 0
autorestart = false
wait_exit = true

[program:db]
command = sh -c 'echo open at $(basename %(here)s); exec sleep 1000'
startsecs = 1

[program:web]
command = sleep 1000
startsecs = 0
requires = :db, :loader

[program:camera]
command = sh -c 'echo "{\"host\": \"$(basename %(here)s)\"}"; echo TypeError: dark; exec sleep 1000'
startsecs = 0
autorestart = true
failover = spread
instances = each
"""


def started(cluster: LiveCluster) -> Shop:
    """Start the hosts. The shop runs on beta, and gamma serves the web UI."""
    shop = Shop(cluster, last_to_start="shop:web")
    wait_copies(cluster, "shop:web", ["beta"])
    wait_copies(cluster, "camera:camera", list(cluster.names))
    return shop


@contextmanager
def station(directory: Path) -> Iterator[Shop]:
    with managed(directory, "<root/>", OPTIONS, PROGRAMS) as cluster:
        yield started(cluster)
