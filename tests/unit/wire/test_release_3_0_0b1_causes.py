"""The code of release 3.0.0b1 accepts the cause of a reversal, which it does not know."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

from supvisors.domain.runs import BY_REVERSAL
from tests.support.runner.requirements import OLD_RELEASE_COMMIT
from tests.support.tree import ROOT

OLD_PROGRAM = """
import json, sys
sys.path.insert(0, "src")
import msgspec
from supvisors.domain.runs import CauseCode, ProcessCause
from supvisors.wire.dialect2_decode import decode

assert "revert" not in list(CauseCode), "this is not the old release"
frames, cause = json.load(sys.stdin)
print(decode([each["text"].encode() for each in frames]).meta.facts.cause)
print(msgspec.convert(cause, ProcessCause).code)
"""


@pytest.mark.slow
@pytest.mark.needs("release-3.0.0b1")
def test_old_client_receives_revert_and_old_agent_receives_update(tmp_path: Path) -> None:
    archive = subprocess.check_output(["git", "archive", OLD_RELEASE_COMMIT, "src"], cwd=ROOT)
    subprocess.run(["tar", "-x"], input=archive, cwd=tmp_path, check=True)
    cases = json.loads((ROOT / "wire/vectors/dialect2/event.json").read_text())["cases"]
    frames = next(each["frames"] for each in cases if each["id"] == "event-revert")

    output = subprocess.check_output(
        [sys.executable, "-c", OLD_PROGRAM],
        input=json.dumps([frames, BY_REVERSAL]),
        cwd=tmp_path,
        text=True,
    )
    assert output.split() == [BY_REVERSAL.published_code, "update"]
