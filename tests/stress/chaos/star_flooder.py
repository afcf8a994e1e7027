"""Floods the directors of a star with empty requests, using the key of a member.

Arguments: the member's `state_dir`, then `NAME=IP` for each director. It runs until it is killed.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import Any

import zmq

from supvisors.bus.endpoint import REQUEST_PORT_OFFSET
from supvisors.keys import KeyStore
from tests.support.live.netns import INTERNAL_PORT


def main(state_dir: str, *directors: str) -> None:
    keys = KeyStore(state_dir).load()
    context: zmq.Context[Any] = zmq.Context()
    poller = zmq.Poller()
    for director in directors:
        name, _, ip = director.partition("=")
        dealer = context.socket(zmq.DEALER)
        dealer.curve_publickey = keys.public.encode()
        dealer.curve_secretkey = keys.secret.encode()
        dealer.curve_serverkey = keys.peers[name].encode()
        dealer.connect(f"tcp://{ip}:{INTERNAL_PORT + REQUEST_PORT_OFFSET}")
        poller.register(dealer, zmq.POLLOUT)
    while True:
        for dealer, _ in poller.poll():
            with suppress(zmq.Again):
                for _ in range(1000):
                    dealer.send(b"", zmq.NOBLOCK)


if __name__ == "__main__":
    main(*sys.argv[1:])
