"""`make docs` builds a searchable site, and fails on a broken link."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Literal

import pytest
from lxml import html
from playwright.sync_api import Page, expect

from supvisors import client
from tests.support.runner.requirements import AXE
from tests.support.tree import ROOT
from tests.support.ui.browser import chromium
from tools import python_reference
from tools.docs_site import PATTERNS

#: The addresses that a browser requests without a click. `source` shows a repository's statistics.
RESOURCES = "//@src | //@srcset | //@data | //link/@href | //a[@data-md-component='source']/@href"
STYLE_RESOURCE = re.compile(r"""(?:url\(|@import)\s*["']?([^"')]+)""")


def copy_sources(directory: Path) -> Path:
    """Return a copy of the files that the site is built from."""
    for pattern in (*PATTERNS, "Makefile", "mkdocs.yml", "tools/docs_site.py"):
        for source in filter(Path.is_file, ROOT.glob(pattern)):
            target = directory / source.relative_to(ROOT)
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, target)
    return directory


def make_docs(checkout: Path) -> subprocess.CompletedProcess[str]:
    """Run `make docs` with the tools of this environment instead of installing new ones."""
    command = ["make", "docs", "DEV=", f"BIN={Path(sys.executable).parent}"]
    return subprocess.run(command, cwd=checkout, capture_output=True, text=True, check=False)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    checkout = copy_sources(tmp_path_factory.mktemp("site"))
    done = make_docs(checkout)
    assert done.returncode == 0, done.stderr
    return checkout / "build/docs"


def test_site_builds_and_its_search_covers_every_page(site: Path) -> None:
    index = json.loads((site / "search/search_index.json").read_text())
    indexed = {entry["location"] for entry in index["docs"]}
    pages = {f"docs/{page.stem}.html" for page in (ROOT / "docs").glob("*.md")}
    assert pages <= indexed


def test_site_loads_nothing_from_other_servers(site: Path) -> None:
    addresses: list[str] = []
    for file in site.rglob("*.html"):
        page = html.parse(file).getroot()
        addresses += page.xpath(RESOURCES)
        assert not page.find_class("mermaid"), "the theme would download Mermaid"
    for file in site.rglob("*"):
        if file.suffix in (".css", ".html", ".svg"):
            addresses += STYLE_RESOURCE.findall(file.read_text())
    assert "docs/images/failover.gif" in addresses
    assert {address for address in addresses if re.match(r"(https?:)?//", address)} == set()


@pytest.fixture
def site_url(site: Path) -> Iterator[str]:
    """Serve the site over HTTP, because the search does not work from files."""
    handler = partial(SimpleHTTPRequestHandler, directory=str(site))
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def axe_violations(page: Page) -> list[str]:
    page.evaluate(AXE.read_text())
    found = page.evaluate("axe.run({ preload: false, resultTypes: ['violations'] })")["violations"]
    return [f"{page.url}: {rule['id']} {node['html']}" for rule in found for node in rule["nodes"]]


@pytest.mark.needs("chromium", "npm")
@pytest.mark.long("live-long")
@pytest.mark.parametrize("look", ["light", "dark"])
@pytest.mark.parametrize("width_px", [1440, 390])
def test_pages_and_search_pass_accessibility_checks(
    site_url: str, width_px: int, look: Literal["light", "dark"]
) -> None:
    with chromium() as browser:
        page = browser.new_page(viewport={"width": width_px, "height": 900}, color_scheme=look)
        page.goto(f"{site_url}/index.html")
        faults = axe_violations(page)

        page.goto(f"{site_url}/docs/client-libraries.html?h=events")
        page.get_by_title("Copy to clipboard").first.click()
        expect(page.locator(".md-dialog")).to_contain_text("Copied")
        expect(page.locator(".md-dialog--active")).to_have_count(0)
        page.wait_for_function("!document.getAnimations().length")  # the dialog fades out
        faults += axe_violations(page)

        page.keyboard.press("/")
        page.get_by_placeholder("Search").press_sequentially("reboot")
        expect(page.locator(".md-search-result")).to_contain_text("Operating a cluster")
        page.wait_for_function("!document.getAnimations().length")
        faults += axe_violations(page)
    assert not faults, "\n".join(faults)


def test_event_examples_have_a_tab_for_each_language(site: Path) -> None:
    tabs = html.parse(site / "docs/client-libraries.html").getroot().find_class("tabbed-set")[0]
    assert tabs.xpath(".//label/text()") == ["Python", "Java", "C++"]
    assert len(tabs.find_class("highlight")) == 3


def test_python_reference_has_every_exported_name(site: Path) -> None:
    titles = html.parse(site / "docs/python-reference.html").xpath("//h3/code/text()")
    assert set(client.__all__) <= set(titles)


def test_python_reference_is_current() -> None:
    is_current = python_reference.TARGET.read_text() == python_reference.source()
    assert is_current, "docs/python-reference.md is out of date: run 'make fmt' to regenerate it"


def test_readme_and_tutorial_quote_the_example_file() -> None:
    example = (ROOT / "examples/shop.conf").read_text()
    group = example.partition("\n\n")[0]
    assert f"```ini\n{example}```" in (ROOT / "README.md").read_text()
    assert f"```ini\n{group}\n```" in (ROOT / "docs/tutorial.md").read_text()


def test_django_guide_quotes_the_example_file() -> None:
    example = (ROOT / "examples/django/notes.conf.j2").read_text()
    assert f"```ini\n{example}```" in (ROOT / "examples/django/README.md").read_text()


def test_link_to_a_missing_heading_fails_the_build(tmp_path: Path) -> None:
    checkout = copy_sources(tmp_path)
    with (checkout / "docs/glossary.md").open("a") as page:
        page.write("\nSee [this](tutorial.md#no-such-heading).\n")
    done = make_docs(checkout)
    assert done.returncode != 0
    assert "#no-such-heading" in done.stderr
