"""The diaries say when programs ran, however they ended."""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.chaos import diary
from tests.chaos.watch import Watch
from tests.live.harness import wait_for


@pytest.mark.parametrize(("number", "is_exact"), [(signal.SIGTERM, True), (signal.SIGKILL, False)])
def test_a_run_has_a_beginning_and_an_end(
    tmp_path: Path, number: signal.Signals, is_exact: bool
) -> None:
    file = tmp_path / "diary"
    began_s = time.monotonic()
    with Watch({"alpha": file}) as watch:
        program = subprocess.Popen([sys.executable, diary.__file__, str(file), "shop:web", "0"])
        wait_for(lambda: watch.running("alpha"), "it runs")
        program.send_signal(number)
        wait_for(lambda: not watch.running("alpha"), "it ended")
        program.wait()
        (life,) = watch.lives()
    assert (life.host, life.program, life.pid) == ("alpha", "shop:web", program.pid)
    assert began_s < life.began_s < life.ended_s < time.monotonic()
    assert life.is_exact is is_exact


def test_a_loader_comes_to_the_end_of_its_work(tmp_path: Path) -> None:
    file = tmp_path / "diary"
    words = [sys.executable, diary.__file__, str(file), "data:load", "0.01", "--more"]
    subprocess.run(words, check=True)
    with Watch({"alpha": file}) as watch:  # a short run may be over before anybody looks
        (life,) = watch.lives()
    assert (life.is_exact, life.is_done, life.words) == (True, True, ("--more",))
