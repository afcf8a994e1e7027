"""The bounds of the door, in one table; `docs/http-server.md` quotes it."""

from typing import Final

#: Connections in all, and of one address that is neither loopback nor a proxy.
CONNECTIONS_MAX: Final = 256
CONNECTIONS_PER_ADDRESS_MAX: Final = 32
#: Requests and streams at a time of callers without a token, who must not use up the connections.
ANONYMOUS_MAX: Final = 64

URL_BYTES_MAX: Final = 4 * 1024
HEADER_BYTES_MAX: Final = 16 * 1024
#: Of a request, and of a message on a WebSocket.
BODY_BYTES_MAX: Final = 64 * 1024
#: For the commands that take a file, which only admins may call. It fits the control socket.
FILE_BODY_BYTES_MAX: Final = 3 * 1024 * 1024
#: For the TLS handshake, for the header, and for the first message on a WebSocket.
HEADER_TIMEOUT_S: Final = 5
BODY_TIMEOUT_S: Final = 10
IDLE_TIMEOUT_S: Final = 30
#: A caller that takes no byte for so long is cut.
STANDSTILL_S: Final = 40

#: Refused tokens of one address in a minute; further ones get 429.
REFUSALS_PER_MINUTE_MAX: Final = 10
TICKET_LIFE_S: Final = 60
SESSION_IDLE_S: Final = 12 * 3600
IDEMPOTENCY_LIFE_S: Final = 600
IDEMPOTENCY_KEYS_MAX: Final = 10_000

#: The ring from which a reader resumes without a snapshot.
RING_MESSAGES_MAX: Final = 20_000
RING_BYTES_MAX: Final = 16_000_000
#: Events that were received from the agent and not processed yet: of the mirror, and of a replay.
EVENT_QUEUE_BYTES_MAX: Final = 16 * 1024 * 1024
REPLAY_QUEUE_BYTES_MAX: Final = 256 * 1024
#: A reader that falls behind by so much is ended.
BEHIND_MESSAGES_MAX: Final = 10_000
BEHIND_BYTES_MAX: Final = 4 * 1024 * 1024
#: Readers of the journal at a time, of one caller; the others wait so long at most.
REPLAYS_MAX: Final = 4
REPLAY_WAIT_S: Final = 15
#: Watches, tails and commands at a time on one WebSocket.
SOCKET_REQUESTS_MAX: Final = 16
#: Frames in a second on one WebSocket; and before its caller is known.
FRAMES_PER_S_MAX: Final = 200
FIRST_FRAMES_MAX: Final = 32
