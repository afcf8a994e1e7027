"""Records the images of the documentation from a real cluster: `make screenshots`."""

from __future__ import annotations

import io
import tempfile
from pathlib import Path

from PIL import Image
from playwright.sync_api import BrowserContext, Locator, expect

from tests.support.live.harness import wait_for
from tests.support.tree import ROOT
from tests.support.ui.browser import Tab, chromium, profile
from tests.support.ui.shop import Shop
from tests.support.ui.showcase import showcase

IMAGES = ROOT / "docs" / "images"
#: The web UI uses the system's font, so the images would otherwise differ between machines.
SET_FONT = """addEventListener("DOMContentLoaded",
    () => { document.body.style.fontFamily = "Inter, system-ui" })"""
#: Chips wait at the start of their flight, so that a slow machine records the same frames.
PAUSE_FLIGHTS = """void (() => {
    const { animate } = Element.prototype;
    window.flights = [];
    Element.prototype.animate = function (...parameters) {
        const flight = animate.apply(this, parameters);
        flight.pause();
        flights.push(flight);
        return flight;
    };
})()"""
SEEK_FLIGHTS = """([count, share]) => {
    for (const flight of flights.slice(0, count))
        flight.currentTime = share * flight.effect.getTiming().duration;
    if (share === 1) for (const flight of flights.splice(0, count)) flight.finish();
}"""
FLIGHT_FRAMES = 14
FLIGHT_FRAME_MS = 70
POLL_MS = 400


def capture(tab: Tab) -> Image.Image:
    """Return a screenshot of a tab."""
    return Image.open(io.BytesIO(tab.page.screenshot(caret="initial"))).convert("RGB")


def save(tab: Tab, name: str) -> None:
    """Save a screenshot among the images of the documentation."""
    tab.wait_answered()
    capture(tab).save(IMAGES / name, lossless=True)


class Animation:
    """Collects the frames of a browser tab."""

    def __init__(self, tab: Tab) -> None:
        self._tab = tab
        self._frames: list[Image.Image] = []
        self._durations_ms: list[int] = []
        tab.page.evaluate(PAUSE_FLIGHTS)

    def hold(self, duration_ms: int) -> None:
        """Add the frames of any chips in flight, and then a frame of the given duration."""
        if count := self._tab.page.evaluate("flights.length"):
            for frame in range(1, FLIGHT_FRAMES + 1):
                self._tab.page.evaluate(SEEK_FLIGHTS, [count, frame / FLIGHT_FRAMES])
                self._add(FLIGHT_FRAME_MS)
        self._add(duration_ms)

    def record_until(self, element: Locator) -> None:
        """Add frames until an element is visible."""

        def poll() -> bool:
            self.hold(POLL_MS)
            return element.is_visible()

        wait_for(poll, self._tab.main.inner_text, every_s=POLL_MS / 1000)

    def save(self, name: str) -> None:
        """Write a GIF. With one palette for all frames, it stores only the pixels that change."""
        width, height = self._frames[0].size
        samples = self._frames[:: -max(1, len(self._frames) // 8)] + self._frames[:1]
        sheet = Image.new("RGB", (width, height * len(samples)))
        for index, sample in enumerate(samples):
            sheet.paste(sample, (0, index * height))
        palette = sheet.quantize(255, Image.Quantize.MAXCOVERAGE, kmeans=1)
        first, *others = (
            frame.quantize(palette=palette, dither=Image.Dither.NONE) for frame in self._frames
        )
        first.save(
            IMAGES / name, save_all=True, append_images=others, duration=self._durations_ms, loop=0
        )

    def _add(self, duration_ms: int) -> None:
        self._frames.append(capture(self._tab))
        self._durations_ms.append(duration_ms)


def open_tab(context: BrowserContext, shop: Shop, view: str) -> Tab:
    """Open a view as an administrator."""
    context.add_init_script(SET_FONT)
    tab = Tab(context, shop.admin, view)
    tab.wait_answered()
    return tab


def record(desktop: BrowserContext, phone: BrowserContext, shop: Shop) -> None:
    """Kill the host of the database, and take the screenshots after the failover."""
    tab = open_tab(desktop, shop, "overview")
    expect(tab.header).to_contain_text("Healthy")
    animation = Animation(tab)
    animation.hold(2000)
    shop.gate.touch()  # a slow machine would otherwise miss that the web server waits
    shop.cluster.kill_host("beta")
    expect(tab.main).to_contain_text("beta is down")  # gamma notices it later than the master
    gamma = tab.main.get_by_role("group", name="gamma")
    animation.record_until(gamma.get_by_role("link", name="shop:database"))
    animation.hold(2000)
    shop.gate.unlink()
    animation.record_until(gamma.get_by_role("link", name="shop:web_2 running"))
    expect(tab.main).to_contain_text("2 processes moved")
    animation.record_until(tab.grid("Recent events").get_by_text("gamma; down for up to"))
    animation.hold(5000)
    animation.save("failover.gif")

    save(tab, "overview.webp")
    save(open_tab(phone, shop, "overview"), "phone.webp")
    tab.go("processes?show=process:shop:database")
    expect(tab.detail.get_by_role("log")).to_contain_text("checkpoint")
    for name in ("shop:database", "shop:cache"):  # one process on each running host
        expect(tab.row(name)).to_contain_text("KiB")
    save(tab, "detail.webp")
    tab.go("application?name=shop")
    expect(tab.main).to_contain_text("healthy")
    save(tab, "application.webp")


def main() -> None:
    """Run a cluster and a browser for as long as the recording takes."""
    with (
        tempfile.TemporaryDirectory() as directory,
        showcase(Path(directory)) as shop,
        chromium() as browser,
        profile(browser, viewport={"width": 1440, "height": 760}) as desktop,
        profile(browser, viewport={"width": 390, "height": 844}, color_scheme="dark") as phone,
    ):
        record(desktop, phone, shop)


if __name__ == "__main__":
    main()
