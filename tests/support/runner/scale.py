"""The `SCALE` of the long make targets, by which their tests multiply repetitions and durations.

Each value is 0 outside its target, so `10 * SOAK_SCALE or 2` gives 2 in `make test-all`.
"""

from __future__ import annotations

import os
from typing import Final

from tests.support.runner.requirements import LONG_TARGETS

SOAK_SCALE: Final = int(os.environ.get(LONG_TARGETS["soak"]) or 0)
LIVE_SCALE: Final = int(os.environ.get(LONG_TARGETS["live-long"]) or 0)
