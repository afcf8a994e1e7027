"""Fuzzes the decoder of the bus.

Any bytes must decode or raise `PeerMessageError`, and a decoded envelope must survive a round trip.
"""

from __future__ import annotations

import random
from pathlib import Path
from typing import Final, get_args

from supvisors.bus.codec import Codec, Envelope, PeerMessageError
from tests.stress.fuzz.target import FuzzTarget, mutate
from tests.support.bus.anything import Anything

CODEC: Final = Codec()
SEEDS: Final = 300


class Envelopes(FuzzTarget):
    """Decodes one mutated envelope per step."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        anything = Anything(rng, ("alpha", "beta", "shop", "1"), range(9), lambda part: part)
        kinds = get_args(Envelope)
        self._seeds = [CODEC.encode(anything.of(rng.choice(kinds))) for _ in range(SEEDS)]

    def try_input(self) -> str:
        self.last_input = data = mutate(self.rng.choice(self._seeds), self._seeds, self.rng)
        return decode_outcome(data)


def decode_outcome(data: bytes) -> str:
    """Return the name of the decoded type or the reason for the rejection."""
    try:
        envelope = CODEC.decode(data)
    except PeerMessageError as error:
        return error.reason
    assert CODEC.decode(CODEC.encode(envelope)) == envelope
    return type(envelope).__name__
