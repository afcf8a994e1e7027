"""The web UI shows hostile names and log output as plain text.

The host has no anonymous role, so these tests also cover signing in.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

import pytest
from playwright.sync_api import BrowserContext, Locator, Position, expect

from supvisors.api.roles import Role
from tests.support.live.harness import wait_for
from tests.support.ports import internal_port
from tests.support.ui.browser import VIEWS, Tab
from tests.support.web.harness import Host, hosted, succeed

pytestmark = pytest.mark.needs("chromium", "npm")

#: Each name, and how it is shown.
NAMES = {
    "<script>alert(1)": "<script>alert(1)",
    "a\u202egnp.exe": "a‹U+202E›gnp.exe",  # noqa: RUF001
    "שלום🚀&x=?+": "שלום🚀&x=?+",
    "__proto__": "__proto__",
}
#: The middle of a long name may be cut off by its cell.
START: Position = {"x": 5, "y": 5}
PROGRAMS = """
[program:echo]
command = tail -f -s 0.05 %(here)s/input
stdout_logfile = %(here)s/echo.log
redirect_stderr = true
startsecs = 0
stopsignal = KILL
[program:complain]
command = sh -c 'echo WARN low on disk >&2; exec sleep 1000'
startsecs = 0
""" + "".join(f"[program:{name}]\ncommand = sleep 1000\nstartsecs = 0\n" for name in NAMES)


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    with hosted(tmp_path_factory.mktemp("texts")) as host:
        (host.supervisord.directory / "input").touch()
        host.write(PROGRAMS, "http_anonymous = none")
        host.start()
        yield host


def write_log(host: Host, data: bytes) -> None:
    with Path(host.supervisord.directory, "input").open("ab") as file:
        file.write(data)


def tail(context: BrowserContext, host: Host) -> tuple[Tab, Locator]:
    tab = Tab(context, host.alice, "logs?of=echo:echo")
    expect(tab.main).to_contain_text("· from alpha")
    tab.wait_answered()
    return tab, tab.page.get_by_role("log")


def test_hostile_names_are_escaped_and_actions_still_work(
    context: BrowserContext, host: Host
) -> None:
    tab = Tab(context, host.alice, "processes")
    for name, shown in NAMES.items():
        tab.main.get_by_role("link", name=f"{shown}:{shown}").click(position=START)
        expect(tab.detail.get_by_role("heading")).to_contain_text(shown)
        tab.button("Stop").click()
        tab.button(f"Stop {shown}:{shown}").click()
        host.supervisord.wait_state(name, "STOPPED")
    assert tab.inspect("names") == []
    for view in VIEWS:
        tab.go(f"{view}?span=1e99&until=-1&case=x&tab=constructor&show=host:<img src=x>%E2%80%AE%")
        expect(tab.detail).to_contain_text("<img src=x>")
        assert "\u202e" not in tab.page.inner_text("body")
        assert not tab.page.locator("body script, body img").count()
    for name, shown in (*NAMES.items(), ("constructor", "constructor")):
        for link in ("application?name={}", "logs?of={0}:{0}"):
            tab.go(link.format(quote(name)))
            expect(tab.main.locator("bdi").first).to_contain_text(shown)
            assert "\u202e" not in tab.page.inner_text("body")


def test_log_viewer_shows_colours_levels_and_json_of_merged_processes(
    context: BrowserContext, host: Host
) -> None:
    tab = Tab(context, host.alice, "processes?show=process:echo:echo&tab=tail")
    expect(tab.detail).to_contain_text("There is no output on alpha yet")
    tab.detail.get_by_role("link", name="Open in the log viewer").click()
    log = tab.main.get_by_role("log")
    lines = log.get_by_role("paragraph")
    write_log(host, b"INFO \x1b[3")
    expect(lines).to_have_text(["INFO"])
    palette = b"".join(b"\x1b[%dm%d" % (code, code) for code in (*range(30, 38), *range(40, 48)))
    write_log(host, b'1mred%b\x1b[m\n{"level": "error", "id": 7}\n' % palette)
    expect(log.get_by_text("red")).to_have_css("color", "rgb(187, 0, 0)")
    tab.button("Processes").click()
    tab.dialog.get_by_label("complain:complain").check()
    tab.button("Done").click()
    expect(lines).to_contain_text(["INFO red", 'level="error" id=7', "WARN low on disk"])
    expect(log.get_by_title("stderr of complain:complain on alpha")).to_be_visible()
    for scheme in ("dark", "light"):
        tab.page.emulate_media(color_scheme=scheme)
        assert tab.inspect(f"logs-{scheme}") == []
    tab.main.get_by_label("Level").select_option("warning")
    tab.button("Format JSON").click()
    expect(lines).to_have_text(['{"level": "error", "id": 7}', "WARN low on disk"])
    tab.button("Remove echo:echo").click()
    expect(lines).to_have_text(["WARN low on disk"])
    with tab.page.expect_download() as download:
        tab.button("Download").click()
    assert download.value.path().read_text() == (
        "complain:complain alpha stderr | WARN low on disk\n"
    )


def test_hostile_log_output_and_a_slow_search_do_no_harm(
    context: BrowserContext, host: Host
) -> None:
    tab, log = tail(context, host)
    link = b"\x1b]8;;javascript:alert(1)\x1b\\link\x1b]8;;\x1b\\"
    write_log(host, b"\x1b[2J\x1b]0;title\x07%b \x1bc\x00\x08 \xff\xfe <b>b</b> " % link)
    write_log(host, "\u202e\n".encode())
    expect(log).to_contain_text("outlink ␛c␀␈ \ufffd\ufffd <b>b</b> ‹U+202E›")  # noqa: RUF001
    assert not log.locator("p a, p b").count()
    write_log(host, b"x" * 1_000_000 + b"\nafter\n")
    expect(log).to_contain_text("xtruncated: 996,000 more characters")
    expect(log.get_by_text("after")).to_be_in_viewport()
    assert log.evaluate("(log) => log.scrollWidth == log.clientWidth")
    tab.button("Wrap lines").click()
    assert log.evaluate("(log) => log.scrollWidth > log.clientWidth")
    assert tab.inspect("output") == []
    tab.button("Regular expression").click()
    search = tab.main.get_by_label("Search the output")
    (slow,) = tab.page.workers
    for pattern, problem in (("(x+x+)+y", "too slow"), ("(", "Invalid regular expression")):
        search.fill(pattern)
        expect(tab.main.get_by_role("alert")).to_contain_text(problem)
    wait_for(lambda: tab.page.evaluate("true") and slow not in tab.page.workers, "it has ended")
    search.fill("^A.t")
    expect(log.get_by_role("paragraph")).to_have_text(["after"])
    expect(log.locator("mark")).to_have_text("aft")


def test_log_viewer_supports_pause_search_and_scrolling_back(
    context: BrowserContext, host: Host
) -> None:
    tab, log = tail(context, host)
    expect(log).to_contain_text("earlier output is in the log on alpha")
    tab.button("Pause").click()
    write_log(host, b"".join(b"line %d %b\n" % (n, b"w " * 99 * (n % 3)) for n in range(200)))
    expect(tab.button("Show 200 new lines")).to_be_visible()
    assert "line " not in log.inner_text()
    tab.button("Pause").click()
    expect(log.get_by_text("line 199")).to_be_in_viewport()
    # Wrapped rows move by exactly the scrolled distance, although other rows come and go.
    for _ in range(4):
        row = log.get_by_text(re.compile(r"^line \d+")).nth(14)
        row = log.get_by_text(row.inner_text(), exact=True)
        before = row.evaluate("(row) => row.getBoundingClientRect().top")
        log.evaluate("(log) => log.scrollBy(0, -300)")
        tab.painted()
        assert row.evaluate("(row) => row.getBoundingClientRect().top") == before + 300
    write_log(host, b"last\n")
    expect(tab.button("Show 1 new line")).to_be_visible()
    assert row.evaluate("(row) => row.getBoundingClientRect().top") == before + 300
    log.press("Home")
    expect(log.get_by_text("earlier output")).to_be_in_viewport()
    log.evaluate("(log) => log.scrollTo(0, log.scrollHeight)")
    expect(log.get_by_text("last")).to_be_in_viewport()
    tab.main.get_by_label("Search the output").fill("LINE 19")
    expect(log.locator("mark")).to_have_text(["line 19"] * 11)
    expect(tab.main).to_contain_text(re.compile(r"11 of 2\d\d lines"))


def test_log_viewer_keeps_a_scroll_that_coincides_with_an_update(
    context: BrowserContext, host: Host
) -> None:
    tab, log = tail(context, host)
    write_log(host, b"".join(b"line %d\n" % n for n in range(200)))
    last = log.get_by_text("line 199")
    expect(last).to_be_in_viewport()
    # The scroll event follows in the next frame, after the click has rendered the viewer again.
    tab.button("Format JSON").evaluate(
        """(button) => new Promise((done) => requestAnimationFrame(() => {
            document.querySelector("[role=log]").scrollBy(0, -100);
            done(button.click());
        }))"""
    )
    tab.painted()
    expect(last).not_to_be_in_viewport()


def test_log_flood_is_dropped_or_skipped_with_a_note(context: BrowserContext, host: Host) -> None:
    tab, log = tail(context, host)
    with (host.supervisord.directory / "echo.log").open("ab", buffering=0) as file:
        file.write(b"z\n" * 60_000 + b"the middle\n")
        expect(log).to_contain_text("the middle")
        assert log.get_by_role("paragraph").count() < 100
        log.press("Home")
        expect(log).to_contain_text(re.compile(r"has dropped 10,\d+ earlier lines"))
        tab.keys("End")
        file.write((b"y" * 99_999 + b"\n") * 200 + b"the end\n")
    expect(log.get_by_role("paragraph")).to_contain_text(["output was skipped", "y", "the end"])


@pytest.mark.also_in("live-long")
def test_heap_stays_bounded_during_a_long_search(context: BrowserContext, host: Host) -> None:
    tab, log = tail(context, host)
    session = context.new_cdp_session(tab.page)

    def heap_after_refill(turn: int) -> float:
        """Replace every line of the viewer, and return the heap size in bytes."""
        lines = (b"GET /basket?page=%d turn %d\n" % (n, turn) for n in range(50_001))
        with (host.supervisord.directory / "echo.log").open("ab") as file:
            file.write(b"".join(lines))
        expect(log).to_contain_text(f"page=50000 turn {turn}")
        session.send("HeapProfiler.collectGarbage")
        return float(session.send("Runtime.getHeapUsage")["usedSize"])

    plain = heap_after_refill(0)
    tab.main.get_by_label("Search the output").fill("page=")
    sizes = [heap_after_refill(turn) for turn in range(1, 5)]
    assert max(sizes) < 1.5 * plain, (plain, sizes)
    assert sizes[-1] < 1.1 * sizes[0], sizes


def test_log_rotation_and_deletion_are_shown(context: BrowserContext, host: Host) -> None:
    lines = tail(context, host)[1].get_by_role("paragraph")
    file = host.supervisord.directory / "echo.log"
    supervisor = host.supervisord.rpc().supervisor
    file.rename(f"{file}.1")
    supervisor.clearProcessLogs("echo")  # opens a new file
    write_log(host, b"second file\n")
    expect(lines).to_contain_text(["the log was rotated", "second file"])
    file.unlink()
    expect(lines).to_contain_text(["second file", re.compile("cannot be read: .*No such file")])
    supervisor.clearProcessLogs("echo")
    write_log(host, b"third\n")
    expect(lines).to_contain_text(["No such file", "output may be missing", "third"])


@pytest.mark.long("live-long")
def test_no_line_is_lost_or_repeated_across_rotations_and_a_restart_of_the_server(
    context: BrowserContext, tmp_path: Path
) -> None:
    with hosted(tmp_path) as host:
        (host.supervisord.directory / "input").touch()
        rotation = "stdout_logfile_maxbytes = 5KB\nstdout_logfile_backups = 50\nstartsecs"
        host.write(PROGRAMS.replace("startsecs", rotation, 1))
        host.start()
        tab, log = tail(context, host)
        lines = [f"line {number} €" for number in range(6000)]
        for first in range(0, len(lines), 500):
            if first == 2000:
                host.kill()
            write_log(host, "".join(f"{each}\n" for each in lines[first : first + 500]).encode())
            wait_for(lambda end=lines[first + 499]: end in logged(host), every_s=0.1)  # type: ignore[misc]
        expect(log).to_contain_text(lines[-1])
        with tab.page.expect_download() as download:
            tab.button("Download").click()
        shown = [row.partition(" | ")[2] for row in download.value.path().read_text().splitlines()]
        assert shown.count("[the log was rotated]") > 5
        assert [each for each in shown if not each.startswith("[")] == lines


def logged(host: Host) -> str:
    """Return the text of all log files, or '' if a rotation renames one meanwhile."""
    files = host.supervisord.directory.glob("echo.log*")
    try:
        return "".join(each.read_text(errors="replace") for each in files)
    except FileNotFoundError:
        return ""


def test_chart_has_data_when_it_opens_and_names_the_selected_point(
    context: BrowserContext, host: Host
) -> None:
    tab = Tab(context, host.alice, "hosts?show=host:alpha&tab=statistics")
    expect(tab.detail).to_contain_text("Load average")
    chart = tab.detail.get_by_role("group", name="Memory in the last ten minutes")
    expect(chart.locator(".u-axis")).to_have_count(2)
    chart.press("ArrowLeft")
    expect(chart).to_have_text(re.compile(r"\d\d:\d\d:\d\d: \d+ %"))


@pytest.mark.also_in("live-long")
def test_ui_shows_no_cluster_data_without_a_token(context: BrowserContext, host: Host) -> None:
    tab = Tab(context, f"{host.anonymous.url}/#/processes?find=echo")
    expect(tab.main).to_contain_text("This server requires you to sign in")
    tab.main.get_by_label("Token").fill("wröng→")
    tab.keys("Enter")
    expect(tab.main.get_by_role("alert")).to_contain_text("this token is invalid")
    assert tab.inspect("sign-in") == []
    tab.main.get_by_label("Token").fill(str(host.caller("bob", Role.VIEW).token))
    tab.keys("Enter")
    expect(tab.row("echo:echo")).to_be_visible()
    routes = Tab(context, f"{host.anonymous.url}/#/api")
    routes.page.get_by_text("GET /api/v1/me", exact=True).click()
    routes.button("Send request").click()
    expect(routes.main).to_contain_text('"bob"')
    routes.page.get_by_text("POST /api/v1/processes/{namespec}/stop", exact=True).click()
    expect(routes.main).to_contain_text("requires the role operate, but you have view")
    expect(routes.page.get_by_role("button", name="Send request", disabled=True)).to_have_count(1)
    routes.page.close()
    host.tokens.remove("bob")
    expect(tab.main).to_contain_text("This server requires you to sign in")
    assert "alpha" not in tab.page.inner_text("body")


@pytest.mark.needs("curl")
def test_api_reference_confirms_changes_and_reads_streams(
    context: BrowserContext, host: Host
) -> None:
    tab = Tab(context, host.alice, "api")

    def route(topic: str, line: str) -> Locator:
        routes = tab.main.get_by_role("region", name=topic).get_by_role("group")
        found = routes.filter(has=tab.page.get_by_text(line, exact=True))
        found.locator("summary").click()
        return found

    stream = route("Events", "GET /api/v1/events")
    stream.get_by_role("button", name="Send request").click()
    expect(stream).to_contain_text("event: snapshot")
    stop = route("Processes", "POST /api/v1/processes/{namespec}/stop")
    stop.get_by_label("namespec").fill("..")  # the browser would send this to another route
    expect(stop.locator("input:invalid")).to_have_count(1)
    stop.get_by_label("namespec").fill("echo:echo")
    stop.get_by_label("wait").select_option("true")
    stop.get_by_role("button", name="Send request").click()
    expect(tab.dialog).to_contain_text("""-d '{"wait":true}'""")
    tab.keys("Enter")  # on Cancel
    expect(stop).to_contain_text("No request was sent yet")
    stop.get_by_role("button", name="Send request").click()
    tab.button("Send POST").click()
    expect(stop).to_contain_text('"done": true')
    assert host.supervisord.info("echo")["statename"] == "STOPPED"
    expect(stream).to_contain_text("alice by http")
    stream.get_by_role("button", name="Stop reading").click()
    expect(stream).to_contain_text("You stopped reading")
    assert str(host.alice.token) not in tab.page.content()
    assert tab.inspect("api-request") == []
    curl = stop.locator("pre").first.inner_text().replace("/stop", "/start")
    succeed("sh", "-c", curl, env=os.environ | {"TOKEN": str(host.alice.token)})
    assert host.supervisord.info("echo")["statename"] == "RUNNING"


def test_host_removed_from_the_address_list_disappears(context: BrowserContext, host: Host) -> None:
    tab = Tab(context, host.alice, "hosts")
    alone = host.supervisord.conf.read_text()
    two = f"<alpha>127.0.0.1:{internal_port()}, <beta>127.0.0.1:{internal_port()}"
    for text, count in ((alone.replace("list = alpha", f"list = {two}"), 2), (alone, 1)):
        host.supervisord.conf.write_text(text)
        host.supervisord.ctl("reread")  # the HTTP server keeps running
        host.supervisord.ctl("restart", "supvisors:supvisors")
        expect(tab.header).to_contain_text(f"1/{count} hosts")


def test_disabled_journal_and_statistics_are_explained(
    context: BrowserContext, tmp_path: Path
) -> None:
    with hosted(tmp_path) as bare:
        bare.write(options="journal_max_mb = 0\nstatistics = false")
        bare.start()
        tab = Tab(context, bare.anonymous, "hosts?show=host:alpha&tab=statistics")
        expect(tab.detail).to_contain_text("no statistics are available for alpha")
        bare.spawn("radio")
        tab.go("timeline")
        expect(tab.grid("Timeline")).to_contain_text("radio:radio● RUNNING")
        expect(tab.grid("Timeline")).to_contain_text("events may be missing")
