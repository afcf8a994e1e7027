"""The web UI shows hostile names and log output as plain text.

The host has no anonymous role, so these tests also cover signing in.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import BrowserContext, Locator, expect

from supvisors.api.roles import Role
from tests.page.browser import VIEWS, Tab
from tests.ports import internal_port
from tests.web.harness import Host, hosted

pytestmark = pytest.mark.needs("chromium", "npm")

#: Each name, and how it is shown.
NAMES = {
    "<script>alert(1)": "<script>alert(1)",
    "a\u202egnp.exe": "a‹U+202E›gnp.exe",  # noqa: RUF001
    "שלום🚀&x=?+": "שלום🚀&x=?+",
    "__proto__": "__proto__",
}
PROGRAMS = """
[program:echo]
command = tail -f -s 0.05 %(here)s/input
stdout_logfile = %(here)s/echo.log
startsecs = 0
stopsignal = KILL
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
    tab = Tab(context, host.alice, "processes?show=process:echo:echo&tab=tail")
    tab.wait_answered()
    return tab, tab.page.get_by_role("log")


def test_hostile_names_are_escaped_and_actions_still_work(
    context: BrowserContext, host: Host
) -> None:
    tab = Tab(context, host.alice, "processes")
    for name, shown in NAMES.items():
        tab.main.get_by_role("link", name=f"{shown}:{shown}").click()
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


def test_log_output_is_escaped_and_truncated_with_a_note(
    context: BrowserContext, host: Host
) -> None:
    tab, log = tail(context, host)
    expect(log).to_have_text("the stdout log on alpha is empty")
    write_log(host, b"\x1b[31mred\x1b]0;title\x07 \x00\x08 \xff\xfe <b>bold</b> \xe2\x80\xae\n")
    expect(log).to_contain_text("␛[31mred␛]0;title␇ ␀␈ \ufffd\ufffd <b>bold</b>")
    expect(log).to_contain_text("U+202E")
    write_log(host, b"x" * 1_000_000 + b"\nafter\n")
    expect(log).to_contain_text("xtruncated: 998,000 more charactersafter")
    expect(log.get_by_text("after")).to_be_in_viewport()
    assert tab.inspect("output") == []


def test_log_tail_supports_pause_search_and_scrolling_back(
    context: BrowserContext, host: Host
) -> None:
    tab, log = tail(context, host)
    expect(log).to_contain_text("earlier output is in the log on alpha")
    tab.button("Pause").click()
    expect(tab.detail).to_contain_text("paused")
    write_log(host, b"".join(b"line %d\n" % number for number in range(200)))
    expect(tail(context, host)[1]).to_contain_text("line 199")
    assert "line 0" not in log.inner_text()
    tab.button("Pause").click()
    expect(log.get_by_text("line 199")).to_be_in_viewport()
    log.evaluate("(log) => log.scrollTo(0, 100)")
    write_log(host, b"last\n")
    expect(tab.detail).to_contain_text("to see new lines")
    assert log.evaluate("(log) => log.scrollTop") == 100
    log.evaluate("(log) => log.scrollTo(0, log.scrollHeight)")
    expect(log.get_by_text("last")).to_be_in_viewport()
    tab.detail.get_by_label("Filter the output").fill("line 19")
    expect(log.get_by_text("line")).to_have_count(12)
    expect(tab.detail).to_contain_text("lines hidden")


def test_log_flood_is_skipped_with_a_note(context: BrowserContext, host: Host) -> None:
    tab, log = tail(context, host)
    tab.button("Pause").click()
    with (host.supervisord.directory / "echo.log").open("ab") as file:
        file.write((b"y" * 99_999 + b"\n") * 200 + b"the end\n")
    tab.button("Pause").click()
    expect(log).to_contain_text(re.compile("output was skippedy+the end"))


def test_log_rotation_and_deletion_are_shown(context: BrowserContext, host: Host) -> None:
    _, log = tail(context, host)
    file = host.supervisord.directory / "echo.log"
    supervisor = host.supervisord.rpc().supervisor
    file.rename(f"{file}.1")
    supervisor.clearProcessLogs("echo")  # opens a new file
    write_log(host, b"second file\n")
    expect(log).to_contain_text("the log was rotatedsecond file")
    file.unlink()
    expect(log).to_contain_text(re.compile("second filethe log cannot be read: .*No such file"))
    supervisor.clearProcessLogs("echo")
    write_log(host, b"third\n")
    expect(log).to_contain_text("output may be missingthird")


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
    routes = Tab(context, f"{host.anonymous.url}/api.html")
    routes.page.get_by_text("GET /api/v1/me", exact=True).click()
    routes.button("Send request").click()
    expect(routes.main).to_contain_text('"bob"')
    host.tokens.remove("bob")
    expect(tab.main).to_contain_text("This server requires you to sign in")
    assert "alpha" not in tab.page.inner_text("body")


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
