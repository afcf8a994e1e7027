"""The resource limits of the HTTP server, documented in `docs/internals/http-server.md`."""

from typing import Final

#: Connections in total, and from one IP address that is neither loopback nor a proxy.
CONNECTIONS_MAX: Final = 256
CONNECTIONS_PER_ADDRESS_MAX: Final = 32
#: Concurrent requests and streams without a token, so that these cannot use all connections.
ANONYMOUS_MAX: Final = 64

URL_BYTES_MAX: Final = 4 * 1024
HEADER_BYTES_MAX: Final = 16 * 1024
#: The size of a request body or a WebSocket message.
BODY_BYTES_MAX: Final = 64 * 1024
#: For the commands that take a file, which only admins may call. It fits the control socket.
FILE_BODY_BYTES_MAX: Final = 3 * 1024 * 1024
#: For the TLS handshake, for the header, and for the first message on a WebSocket.
HEADER_TIMEOUT_S: Final = 5
BODY_TIMEOUT_S: Final = 10
IDLE_TIMEOUT_S: Final = 30
#: A client that reads nothing for this long is disconnected.
SEND_TIMEOUT_S: Final = 40

#: Failed authentications per IP address and minute. Further failures get status 429.
AUTH_FAILURES_PER_MINUTE_MAX: Final = 10
TICKET_TTL_S: Final = 60
SESSION_IDLE_S: Final = 12 * 3600
IDEMPOTENCY_TTL_S: Final = 600
IDEMPOTENCY_KEYS_MAX: Final = 10_000

#: The ring buffer from which a client can resume without a snapshot.
RING_MESSAGES_MAX: Final = 20_000
RING_BYTES_MAX: Final = 16_000_000
#: Unprocessed messages from the agent, for the main connection and for each replay.
EVENT_QUEUE_BYTES_MAX: Final = 16 * 1024 * 1024
REPLAY_QUEUE_BYTES_MAX: Final = 256 * 1024
#: A stream is closed if its client falls this far behind.
BEHIND_MESSAGES_MAX: Final = 10_000
BEHIND_BYTES_MAX: Final = 4 * 1024 * 1024
#: Concurrent journal replays per caller, and how long further replays wait for their turn.
REPLAYS_MAX: Final = 4
REPLAY_WAIT_S: Final = 15
#: Concurrent watches, tails and commands on one WebSocket. The log viewer uses up to 24.
SOCKET_REQUESTS_MAX: Final = 40
#: Frames per second on one WebSocket, after and before authentication.
FRAMES_PER_S_MAX: Final = 200
FIRST_FRAMES_MAX: Final = 32
