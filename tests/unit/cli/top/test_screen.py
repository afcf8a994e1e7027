"""The screen and the terminal, with 10,000 processes from the real publisher.

The files in `screens/` are captures, with `#` for what the flood changes.
"""

from __future__ import annotations

import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from supvisors.core.protocol.outputs import Publish
from supvisors.domain.model import HealthState, HealthStatus, ProcessFacts, ProcessState
from tests.support.cli.top.harness import Terminal, terminal
from tests.support.cli.top.large_cluster import change, flood, large_cluster, process
from tests.support.live.harness import alive, wait_for
from tests.support.web.synthetic import SyntheticAgent

pytestmark = [pytest.mark.slow, pytest.mark.needs("tmux")]

SCREENS = Path(__file__).with_name("screens")
COLOUR = re.compile(r"\x1b\[(?:\d+;)*(?:[349]|10)[0-8][;m]")
WHOLE = (r"\ASupvisors .* live ", "Applications", "q quit")


@pytest.fixture(scope="module")
def agent() -> Iterator[SyntheticAgent]:
    with large_cluster() as agent:
        yield agent


@pytest.fixture(scope="module")
def top(agent: SyntheticAgent) -> Iterator[Terminal]:
    """One screen for most tests, since a start costs more than a test."""
    with terminal() as top:
        top.run_top("--port", agent.event_port, "-c", "none.conf")
        top.wait(*WHOLE)
        yield top


def masked(screen: str) -> str:
    event = r"\d\d:\d\d:\d\d  app99:p[\d ]{2}( +)(?:◐ STARTING|● RUNNING )"
    screen = re.sub(event, r"##:##:##  app99:p##\1##########", screen)
    screen = re.sub(r"(Recent events · \d+ of) [\d,]+ ─+", r"\1 #", screen)
    return (
        re.sub(r"/ filter +([\d,]+) of \1", "/ filter # of #", screen) if "#" in screen else screen
    )


def check_views(top: Terminal, size: str) -> None:
    screens = (SCREENS / f"{size}.txt").read_text().split("=====\n")
    for key, expected in zip("ohaptlc", screens, strict=True):
        top.press(f"g{key}")
        top.wait_until(lambda screen: masked(screen) == expected, expected)  # noqa: B023


def test_every_view_matches_its_capture_at_two_sizes_under_load(
    agent: SyntheticAgent, top: Terminal
) -> None:
    with flood(agent):
        check_views(top, "80x24")
        top.resize(200, 60)
        check_views(top, "200x60")
        top.resize(12, 3)
        top.wait(r"\A.*\n.*\n.*\? help")
        top.resize(80, 24)
        check_views(top, "80x24")
    wait_for(lambda: COLOUR.search(top.tmux("capture-pane", "-pe")), "colours")


def test_keyboard_moves_searches_and_opens_details(top: Terminal) -> None:
    top.find("p")
    moves = {"j": 2, "Down": 3, "NPage": 22, "k": 21, "Up": 20, "PPage": 1, "End": 10_000}
    for key, row in {**moves, "Home": 1}.items():
        top.press(key)
        top.wait(f"row {row:,} ", f"^▸ app{(row - 1) // 100}:p{(row - 1) % 100} ")
    top.press("e")
    top.wait("only problems +3 of 10,000 · 9,997 hidden")
    top.press("e")
    top.find("p", "Running NODE9")
    top.wait(" 1 of 10,000 · 9,999 hidden", "^▸ app0:p7 ")
    top.press("Enter")
    top.wait("Details of app0:p7", "^Hosts +alpha, node9")
    top.press("?")
    top.wait("^g l, g c +Plans, Conflicts")
    for closed in ("Keyboard shortcuts", "▸", "hidden"):
        top.wait(closed)
        top.press("Escape")
        top.wait("app0:p7", without=closed)


def test_rows_are_sorted_by_each_column_in_turn(top: Terminal) -> None:
    top.find("p")
    top.press("O")
    top.wait(r"by Name ↓", r"Last exit\n  app99:p99 ")
    top.press("ooo")
    top.wait("by State ↑", r"Last exit\n  app0:p2 +✕ EXITED.*\n  app0:p1 +✕ FATAL")
    top.press("o", "O")
    top.wait("by Hosts ↓", r"Last exit\n  app0:p6 +● RUNNING +node10.*\n  app0:p0 ")
    top.press("oo")
    top.wait("by Restarts ↓", r"Last exit\n  app0:p5 .*\n  app0:p2 ")
    top.press("o")
    top.wait(r"Last exit\n  app0:p0 ", without="· by")


def test_health_is_shown_with_its_reason_and_a_failed_check_is_a_problem(
    agent: SyntheticAgent, top: Terminal
) -> None:
    late = HealthStatus("app0", "p9", "alpha", HealthState.LATE, "no answer")
    top.resize(200, 60)
    top.find("p")
    top.press("e")
    agent.publish(Publish(late))
    top.wait(r"app0:p9 +✕ RUNNING \(late\) +alpha .* no answer", "only problems +4 of")
    agent.publish(Publish(late.cleared()))
    top.wait("only problems +3 of")
    top.press("e")
    top.resize(80, 24)


def test_updates_preserve_selection_filter_and_scroll_position(
    agent: SyntheticAgent, top: Terminal
) -> None:
    place = r"\A(.*\n){2}/ app99 .*\n.*\n  app99:p20 .*\n(.*\n){5}▸ app99:p26 +"
    with flood(agent):
        top.find("p", "app99")
        top.press("End", "PPage", "PPage", "PPage", "PPage", "kkk", "j" * 6)
        top.wait(place)
        agent.publish(process("app99:a"))
        top.wait(place, "101 of 10,001")
    agent.publish(process("app99:a", gone=True), process("app99:p26", gone=True))
    top.wait(place + "— removed", "99 of 9,999")
    agent.publish(process("app99:p26", ProcessState.STOPPING))
    top.wait(place + "◐ STOPPING")


def test_selected_process_stays_in_the_problem_list_after_it_recovers(
    agent: SyntheticAgent, top: Terminal
) -> None:
    agent.publish(process("app7:p70", ProcessState.FATAL))
    top.press("go")
    top.wait("Problems", "app7:p70")
    top.find("o", "app7:")
    top.wait("^▸ app7:p70 +✕ FATAL")
    agent.publish(process("app7:p70"), *(process(f"app7:p{n}", ProcessState.FATAL) for n in (1, 2)))
    top.wait(r"Problems.*\n▸ app7:p70 +● RUNNING.*\n  app7:p1 +✕ FATAL.*\n  app7:p2 ")
    agent.publish(process("app7:p1"), process("app7:p2"))


def test_an_event_gap_is_shown_while_the_timeline_is_paused(
    agent: SyntheticAgent, top: Terminal
) -> None:
    agent.publish(*change(agent, "app50:p1", ProcessState.RUNNING))
    top.press("gt")
    top.wait("app50:p1")
    top.press("j")
    top.wait("paused; Esc resumes")
    agent.lose(40)
    agent.publish(*change(agent, "app50:p2", ProcessState.RUNNING))
    top.wait("^▲ gap: 40 event.* from alpha were lost", "^▸.*app50:p1", without="app50:p2")
    top.press("Escape")
    top.wait(*WHOLE, without="gap")
    top.press("Escape")
    top.wait("app50:p2", r"^  \d.* gap: 40")


def test_control_characters_and_markup_in_names_are_shown_literally(
    agent: SyntheticAgent, top: Terminal
) -> None:
    names = {
        "evil:\x1b]2;owned\a\x1b[2J": "evil:␛]2;owned␇␛[2J",
        "evil:[red]x[/][/b]": "evil:[red]x[/][/b]",
        "evil:\u202eab\x9b\n<script>": "evil:�ab�␊<script>",
        "evil:🙂日本": "evil:🙂日本",
    }
    agent.publish(*(process(name, facts=ProcessFacts(reason=name)) for name in names))
    top.find("p", "evil")
    top.wait(*(re.escape(shown) + " +● RUNNING" for shown in names.values()))
    top.press("Home", "Enter")
    top.wait("Details of evil:␛]2", "^Cause +evil:␛]2", *WHOLE)
    assert top.variable("pane_title") != "owned"
    agent.publish(*(process(name, gone=True) for name in names))


def test_top_resumes_after_suspension_and_restores_the_terminal_on_quit(
    agent: SyntheticAgent, top: Terminal
) -> None:
    (pid,) = top.jobs()
    top.select("app60:p60")
    for state in (ProcessState.STOPPING, ProcessState.STARTING):
        if state is ProcessState.STOPPING:
            top.press("C-z")
            top.wait("Stopped", without="q quit")
        else:
            os.kill(pid, signal.SIGSTOP)
            top.wait("Stopped")
        agent.publish(process("app60:p60", state))
        top.press("fg", "Enter")
        top.wait(*WHOLE, f"^▸ app60:p60 +◐ {state.name}", without="Stopped")
    top.press("q")
    wait_for(lambda: not alive(pid), top.screen)
    top.press("echo status $? $(stty -a | grep -o '.icanon')", "Enter")
    top.wait("^status 0 icanon", without="Traceback|q quit")


def test_top_honours_no_color_and_exits_when_the_terminal_closes_without_sighup(
    agent: SyntheticAgent,
) -> None:
    agent.publish(*change(agent, "app70:p1", ProcessState.RUNNING))
    with terminal(200, 60, NO_COLOR="1") as top:
        top.run_top("--port", agent.event_port, before="trap '' HUP;")
        top.wait(*WHOLE, "✕ FATAL", "app70:p1")  # earlier events come from the journal
        top.press("j", "Enter")
        top.wait("▸ node10", "│  Details of node10")
        assert not COLOUR.search(top.tmux("capture-pane", "-pe"))
        (pid,) = top.jobs()
        top.tmux("kill-server")
        try:
            wait_for(lambda: not alive(pid), "top ends")
        except AssertionError:
            os.kill(pid, signal.SIGKILL)
            raise
