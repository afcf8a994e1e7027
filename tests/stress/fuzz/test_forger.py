"""Checks the forging codec alone, because in a `director` run the timing decides what it picks."""

from __future__ import annotations

import random
from typing import Any, get_args

import pytest

from supvisors.bus.codec import Envelope
from tests.stress.fuzz.forger import ForgingCodec, all_fields, with_field


@pytest.mark.parametrize("kind", get_args(Envelope), ids=lambda kind: kind.__name__)
def test_every_field_of_an_envelope_can_be_changed(kind: Any) -> None:
    codec = ForgingCodec(random.Random(1), ["alpha", "shop", "shop:web"])
    for _ in range(30):
        envelope = codec.anything().of(kind)
        for path, hint in all_fields(envelope, None):
            new = codec.anything().of(hint)
            changed = with_field(envelope, path, new)
            for step in path:
                changed = changed[step] if isinstance(step, int) else getattr(changed, step)
            assert changed == new, path
