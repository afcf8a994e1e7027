"""The syntax of code blocks, and the pages whose examples need the HTTP server."""

from __future__ import annotations

import re

#: These need an HTTP server, so tests/integration/web/test_pages.py runs them.
HTTP_PAGES = ("http-server.md", "http-api.md", "prometheus.md", "hooks.md")
BLOCK = re.compile(r"^```(\w+)\n(.*?)^```$", re.M | re.S)
