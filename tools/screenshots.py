"""Takes the screenshots for the README from a running demo: `make screenshots`."""

from __future__ import annotations

import subprocess
import sys

from playwright.sync_api import expect

from tests.architecture.tree import ROOT
from tests.page.browser import Tab, chromium, profile

IMAGES = ROOT / "docs" / "images"
#: Long enough for the plots to have something to show.
PAUSE_S = 45


def take(link: str) -> None:
    """Take the three pictures while the demo has a host down."""
    with (
        chromium() as browser,
        profile(browser, viewport={"width": 1280, "height": 720}) as desktop,
        profile(browser, viewport={"width": 360, "height": 720}, color_scheme="dark") as phone,
    ):
        tab = Tab(desktop, link, "overview")
        small = Tab(phone, link, "overview")
        expect(tab.grid("Recent events")).to_contain_text(
            "RUNNING on gammaRESTART_PROCESS", timeout=5000 * PAUSE_S
        )
        tab.page.wait_for_timeout(8000)  # the database writes some lines
        tab.page.screenshot(path=IMAGES / "overview.png")
        small.page.screenshot(path=IMAGES / "phone.png")
        tab.go("processes?show=process:shop:database")
        tab.wait_answered()
        tab.page.screenshot(path=IMAGES / "detail.png")


def main() -> None:
    """Run a demo for as long as the pictures take."""
    argv = [sys.executable, "-m", "supvisors.cli", "demo", "--pause", str(PAUSE_S)]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as demo:
        try:
            take(next(line.strip() for line in demo.stdout or () if "http://" in line))
        finally:
            demo.terminate()
            demo.communicate()


if __name__ == "__main__":
    main()
