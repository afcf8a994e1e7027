"""A director's guard relays datagrams around a broken link, over real sockets."""

from __future__ import annotations

import select
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from supvisors.supervision.permits.messages import Answer, Message, Request
from supvisors.supervision.permits.network import Endpoints, Network
from tests.support.ports import free_port

REQUEST = Request("delta", "beta", 1.0, 3.5, 0.0, False)
ANSWER = Answer("delta", "beta", 1.0, True, 2, False, False)

Guard = Callable[..., Network]


@pytest.fixture
def guard() -> Iterator[Guard]:
    """Return a function that creates a host's network, given the ports of its directors."""
    networks: list[Network] = []

    def create(name: str, port: int = 0, **directors: int) -> Network:
        addresses = {each: [("127.0.0.1", at)] for each, at in directors.items()}
        secrets = {"delta": "secret of delta"} if port else {}
        networks.append(Network())
        networks[-1].configure(
            Endpoints(f"secret of {name}", "127.0.0.1", port, addresses), secrets
        )
        return networks[-1]

    yield create
    for sock in [each for network in networks for each in network.sockets]:
        sock.close()


def read(network: Network) -> list[tuple[Message, Any]]:
    ready, _, _ = select.select(network.sockets, [], [], 10.0)
    assert ready, "no datagram has arrived"
    return [each for sock in ready for each in network.receive(sock)]


def test_a_request_and_its_answer_pass_through_a_director_that_takes_neither_for_its_own(
    guard: Guard,
) -> None:
    alpha_port, beta_port = free_port(), free_port()
    alpha = guard("alpha", alpha_port, beta=beta_port)
    beta = guard("beta", beta_port)
    delta = guard("delta", alpha=alpha_port)

    delta.ask(REQUEST._replace(director="alpha"))
    ((_, source),) = read(alpha)
    alpha.reply(ANSWER._replace(director="alpha"), source)
    read(delta)

    delta.ask(REQUEST._replace(relay="alpha"))
    assert not read(alpha)
    ((request, source),) = read(beta)
    assert request == REQUEST

    beta.reply(ANSWER, source)
    assert not read(alpha)
    assert [answer for answer, _ in read(delta)] == [ANSWER._replace(is_relayed=True)]


def test_a_request_does_not_circle_if_a_director_has_the_address_of_the_relay(guard: Guard) -> None:
    port = free_port()
    alpha = guard("alpha", port, beta=port)
    guard("delta", alpha=port).ask(REQUEST._replace(relay="alpha"))
    arrived = read(alpha) or read(alpha)  # the first call may return after it has relayed
    assert [request for request, _ in arrived] == [REQUEST]
