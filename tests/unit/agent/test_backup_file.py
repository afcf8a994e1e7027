"""A backup file is rejected if it is damaged or belongs to another cluster."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import pytest

from supvisors.agent.backup_file import check_origin, decode, encode
from supvisors.agent.handlers import CommandRejectedError
from supvisors.core.protocol.messages import Backup, Fence, RosterEntry
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState, RulesRecord

ALPHA: Final = RosterEntry("alpha", 0, "10.0.0.1", 65001)
SAVED: Final = Backup(
    cluster_id=100,
    taken_ns=200,
    cluster_name="plant",
    roster=(ALPHA,),
    fences=(Fence("beta", 0, True),),
    rules=RulesRecord(150, "data", "1d"),
    desired=(DesiredState("shop", stop=Cause(170, CauseKind.STOP_APPLICATION)),),
)
TEXT: Final = encode(SAVED)


def test_backup_survives_encoding_and_decoding() -> None:
    assert decode(TEXT) == SAVED


def test_rejects_a_backup_that_is_truncated_anywhere() -> None:
    for length in range(len(TEXT)):
        with pytest.raises(CommandRejectedError, match="truncated"):
            decode(TEXT[:length])


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (TEXT.replace("shop", "shoe"), "checksum"),
        (TEXT.replace('"version": 1', '"version": 2'), "version 2"),
        ("{}", "not a Supvisors backup"),
        (encode(replace(SAVED, roster=(replace(ALPHA, name="../x"),))), "invalid value"),
        (encode(replace(SAVED, rules=RulesRecord(2**63 - 1))), "future"),
    ],
    ids=["edited", "newer", "other-json", "host-name", "timestamp"],
)
def test_rejects_an_invalid_backup(text: str, reason: str) -> None:
    with pytest.raises(CommandRejectedError, match=reason):
        decode(text)


def test_accepts_a_backup_of_the_same_or_the_lost_cluster() -> None:
    check_origin(SAVED, replace(SAVED, roster=(), cluster_name="renamed"))
    check_origin(SAVED, replace(SAVED, cluster_id=300))


@pytest.mark.parametrize(
    "current",
    [
        replace(SAVED, cluster_id=300, cluster_name="office"),
        replace(SAVED, cluster_id=300, roster=(replace(ALPHA, host="10.0.9.1"),)),
        replace(SAVED, cluster_id=150),
    ],
    ids=["other-name", "other-hosts", "existed-at-the-same-time"],
)
def test_rejects_a_backup_of_another_cluster(current: Backup) -> None:
    with pytest.raises(CommandRejectedError, match="another cluster"):
        check_origin(SAVED, current)
