"""Records of later versions must not make a table unreadable."""

from __future__ import annotations

import json
import zlib

from supvisors.core.protocol.messages import Batch
from supvisors.core.protocol.records import ClusterRecord, Deployment, HostStep
from supvisors.storage.table_format import decode_batch, encode_batch

BATCH = Batch(records=(ClusterRecord(), Deployment(1), HostStep(1, "alpha")))


def test_the_first_beta_finds_only_the_records_that_it_knows() -> None:
    form = json.loads(zlib.decompress(encode_batch(BATCH)))
    assert list(form["records"]) == ["ClusterRecord"]


def test_an_unknown_added_record_is_ignored() -> None:
    form = json.loads(zlib.decompress(encode_batch(BATCH)))
    form["added"]["Later"] = [{}]
    assert decode_batch(zlib.compress(json.dumps(form).encode())) == BATCH
