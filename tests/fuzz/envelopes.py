"""The bus: bytes into its decoder.

The promise: any bytes give an envelope or `PeerMessageError`, and nothing else ever.
What was decoded can be encoded, and decodes to itself again.
"""

from __future__ import annotations

import random
from pathlib import Path
from typing import Final, get_args

from supvisors.bus.codec import Codec, Envelope, PeerMessageError
from tests.contract.anything import Anything
from tests.fuzz.door import HttpServer, bend

CODEC: Final = Codec()
SEEDS: Final = 300


class Envelopes(HttpServer):
    """See the card."""

    def __init__(self, chance: random.Random, directory: Path) -> None:
        super().__init__(chance, directory)
        anything = Anything(chance, ("alpha", "beta", "shop", "1"), range(9), lambda part: part)
        kinds = get_args(Envelope)
        self._seeds = [CODEC.encode(anything.of(chance.choice(kinds))) for _ in range(SEEDS)]

    def turn(self) -> str:
        self.given = data = bend(self.chance.choice(self._seeds), self._seeds, self.chance)
        return verdict(data)


def verdict(data: bytes) -> str:
    """Return what the decoder made of it; any other exception passes."""
    try:
        envelope = CODEC.decode(data)
    except PeerMessageError as error:
        return error.reason
    assert CODEC.decode(CODEC.encode(envelope)) == envelope
    return type(envelope).__name__
