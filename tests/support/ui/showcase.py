"""A cluster for screenshots. It has replicas, requirements, and logs with colours and JSON."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.live.managed import managed, programs
from tests.support.ui.shop import OPTIONS, Shop

#: If beta fails, the database and a web server move to gamma, and the recorder stays down.
RULES = """<root><application name="shop"><start_sequence>1</start_sequence>
<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
<program name="loader"><start_sequence>1</start_sequence><wait_exit>true</wait_exit></program>
<program name="database"><start_sequence>1</start_sequence><requires>:loader</requires>
<required>true</required>
<addresses>beta, gamma</addresses><expected_loading>40</expected_loading>
<readiness log="ready for connections"/></program>
<program name="cache"><start_sequence>1</start_sequence><requires>:loader</requires>
<expected_loading>10</expected_loading></program>
<program name="web_1"><start_sequence>1</start_sequence><requires>:database, :cache</requires>
<expected_loading>15</expected_loading></program>
<program name="web_2"><start_sequence>1</start_sequence><requires>:database, :cache</requires>
<addresses>beta, gamma</addresses><expected_loading>15</expected_loading></program>
</application><application name="station"><start_sequence>1</start_sequence>
<program name="camera"><start_sequence>1</start_sequence><instances>each</instances>
<expected_loading>5</expected_loading></program>
<program name="recorder"><start_sequence>2</start_sequence><addresses>beta, alpha</addresses>
<expected_loading>20</expected_loading></program>
</application><application name="office"><start_sequence>1</start_sequence>
<program name="reports"><start_sequence>1</start_sequence><addresses>gamma</addresses></program>
<program name="printer"><addresses>alpha</addresses></program>
</application></root>"""

_WEB = r"""n=0; while n=$((n + 1)); do
printf '%s \033[32mINFO\033[0m GET /basket/%s \033[1m200\033[0m\n' $(date +%T) $n
test $((n % 7)) = 0 && echo "$(date +%T) WARNING GET /search took 1.4 s"
test $((n % 11)) = 0 && echo "$(date +%T) ERROR POST /payment 502" >&2
sleep 2; done"""
SCRIPTS = {
    "database": r"""echo replaying the journal
while test -e $(dirname $0)/gate; do sleep 0.2; done; echo ready for connections
n=0; while n=$((n + 1)); do
printf '{"level": "info", "message": "checkpoint written", "number": %s}\n' $n; sleep 2; done""",
    "web_1": _WEB,
    "web_2": _WEB,
    "printer": "echo 'tray 1: out of paper' >&2; exit 3",
}
PROGRAMS = programs(
    {
        "shop": ("loader", "database", "cache", "web_1", "web_2"),
        "station": ("camera", "recorder"),
        "office": ("reports", "printer"),
    },
    {name: f"sh %(here)s/../{name}.sh" for name in SCRIPTS},
    dict.fromkeys(SCRIPTS, "stopasgroup = true") | {"printer": "startsecs = 1000"},
)


@contextmanager
def showcase(directory: Path) -> Iterator[Shop]:
    """Run the cluster.

    `office:printer` is stopped, and fails if it is started. A database that starts is not ready
    for as long as the file `Shop.gate` exists.
    """
    for name, script in SCRIPTS.items():
        (directory / f"{name}.sh").write_text(script)
    with managed(directory, RULES, OPTIONS, PROGRAMS) as cluster:
        yield Shop(cluster, last_to_start="shop:web_2")
