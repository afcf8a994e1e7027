"""Three private Debian hosts with the files of the example shop, which the guides use."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.support.debian.checkout import form_cluster, guides_root
from tests.support.debian.hosts import Host, debian_hosts
from tests.support.debian.pages import sections
from tests.support.live.netns import NETWORK
from tests.support.tree import ROOT

SHOP_URL = f"http://{NETWORK}.50:8000/"
#: Every update would otherwise wait 10 s for each host. `make drill-deploy` uses that default.
UPDATE = "supvisors cluster update --yes --healthy-time 1"
#: Debian starts its own Redis, on the port that the shop needs.
STOP_SERVICES = "systemctl disable --now redis-server"


def guide(text: str) -> dict[str, str]:
    """Return the sections of a guide, with the same short wait as `UPDATE`."""
    return sections(re.sub(r"update --yes|--rolling 1", r"\g<0> --healthy-time 1", text))


@contextmanager
def shop_hosts(directory: Path) -> Iterator[Mapping[str, Host]]:
    """Yield a cluster of alpha, beta and gamma. The next update starts the shop on alpha."""
    conf = (ROOT / "examples/shop.conf").read_text().replace("192.0.2", NETWORK)
    with debian_hosts(directory, ("alpha", "beta", "gamma"), root=guides_root()) as hosts:
        for host in hosts.values():
            host.run(STOP_SERVICES)
        form_cluster(hosts)

        for host in hosts.values():
            host.write("/srv/shop/shop.py", (ROOT / "examples/shop.py").read_text())
            host.write("/etc/supervisor/conf.d/shop.conf", conf)
        yield hosts
