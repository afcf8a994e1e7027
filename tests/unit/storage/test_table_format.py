"""A table is read completely or not at all."""

from __future__ import annotations

import json
import zlib

import pytest

from supvisors.core.protocol.messages import Batch
from supvisors.core.protocol.records import ClusterRecord, Deployment, HostStep
from supvisors.storage.table_format import TableFormatError, decode_batch, encode_batch

BATCH = Batch(records=(ClusterRecord(), Deployment(1), HostStep(1, "alpha")))


def test_records_of_several_kinds_are_read_back() -> None:
    assert decode_batch(encode_batch(BATCH)) == BATCH


def test_a_table_with_an_unknown_kind_of_record_is_rejected() -> None:
    form = json.loads(zlib.decompress(encode_batch(BATCH)))
    form["records"]["Later"] = [{}]
    with pytest.raises(TableFormatError, match="unknown type"):
        decode_batch(zlib.compress(json.dumps(form).encode()))
