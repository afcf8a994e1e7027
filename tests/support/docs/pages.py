"""The syntax of code blocks, and the parts of the manual that need more than a supervisord."""

from __future__ import annotations

import re

from tests.support.tree import ROOT

BLOCK = re.compile(r"^```(\w+)\n(.*?)^```$", re.M | re.S)
#: A heading, or a code block, whose comments could look like headings.
HEADING = re.compile(r"^```.*?^```$|^(#+) ([^\n]+)$", re.M | re.S)
DJANGO_GUIDE = ROOT / "examples/django/README.md"


def read(page: str) -> str:
    """Return the text of a page in docs/."""
    return (ROOT / "docs" / page).read_text("utf-8")


def chapter(page: str, title: str) -> str:
    """Return the only section of a page that has this title, with its heading and subsections."""
    text = read(page)
    headings = [match for match in HEADING.finditer(text) if match[1]]
    (first,) = (match for match in headings if match[2] == title)
    later = headings[headings.index(first) + 1 :]
    end = next((match.start() for match in later if len(match[1]) <= len(first[1])), len(text))
    return text[first.start() : end]


#: These need an HTTP server, so tests/integration/web/test_pages.py runs them.
HTTP_GUIDES = {
    "server": read("web-ui.md"),
    "api": read("http-api.md"),
    "prometheus": chapter("monitoring.md", "Collect Prometheus metrics"),
    "hooks": chapter("monitoring.md", "Send notifications"),
}
#: tests/integration/docs/test_shop_guides.py runs their commands on three hosts.
SHOP_GUIDES = (
    read("failover.md"),
    read("health-checks.md"),
    read("address-and-fencing.md"),
    read("scheduled-jobs.md"),
    chapter("deploy.md", "Ansible and other tools"),
    chapter("operations.md", "Changing programs and options"),
    chapter("operations.md", "Planned maintenance"),
    chapter("monitoring.md", "Monitor with a command"),
)
