"""The syntax of code blocks, and the pages whose examples need more than a supervisord."""

from __future__ import annotations

import re

#: These need an HTTP server, so tests/integration/web/test_pages.py runs them.
HTTP_PAGES = ("http-server.md", "http-api.md", "prometheus.md", "hooks.md")
#: tests/integration/docs/test_shop_guides.py runs their commands on three hosts.
SHOP_PAGES = (
    "applications.md",
    "failover.md",
    "health-checks.md",
    "maintenance.md",
    "operations.md",
    "other-tools.md",
    "scheduled-jobs.md",
    "self-fencing.md",
)
BLOCK = re.compile(r"^```(\w+)\n(.*?)^```$", re.M | re.S)
