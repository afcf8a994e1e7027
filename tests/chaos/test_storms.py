"""A minute of storms over five real hosts, while a sixth member does what it likes.

`make chaos` lets them pass for as long as you like, without that one too.
"""

from __future__ import annotations

import tempfile
import time
from pathlib import Path
from typing import Final

import pytest

from tests.chaos.storm import Chosen, run

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900), pytest.mark.needs("netns")]

#: Its first two storms have nine kinds of faults, the loss of the master while data is loaded among
#: them, and orders of seven kinds.
SEED: Final = 2513
#: No storm begins later.
BEGINS_S: Final = 40.0


def test_every_promise_holds_over_storms() -> None:
    until_s = time.monotonic() + BEGINS_S
    # a short path, since supervisords have sockets below it, whose names may have 107 characters
    with tempfile.TemporaryDirectory(prefix="sv-") as directory:
        chosen = Chosen(is_hostile=True)
        reports = list(run(Path(directory), SEED, lambda _: time.monotonic() > until_s, chosen))
    assert not [report for report in reports if report.findings], "\n".join(map(str, reports))
