"""The warning about the limit on open files, tested in a subprocess."""

from __future__ import annotations

import subprocess
import sys
from typing import Final

from tests.support.messages import assert_mentions

FULL: Final = """
import os, resource
from supvisors.daemon.file_limit import near_limits
resource.setrlimit(resource.RLIMIT_NOFILE, (100, 100))
files = []
while not near_limits():
    files.append(os.open("/dev/null", os.O_RDONLY))
print(near_limits())
os.close(files.pop())
print(list(map(str, near_limits())))
"""


def test_warns_only_while_near_the_open_file_limit() -> None:
    done = subprocess.run(
        [sys.executable, "-c", FULL], capture_output=True, text=True, timeout=120, check=True
    )
    near, far = done.stdout.splitlines()
    assert_mentions(near, "code='open_files_low'", " 80 of 100 ")
    assert far == "[]"
