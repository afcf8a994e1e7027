"""`supvisors debug replay`: publishes a recording again.

The whole file is read and validated before the port is opened.
"""

from __future__ import annotations

from typing import Final

import click

from supvisors.cli.errors import print_notice
from supvisors.cli.parsing import PATH
from supvisors.cli.recording.format import InvalidRecordingError, read
from supvisors.cli.recording.player import FaultRates, play
from supvisors.cli.setup.event_port import default_port
from supvisors.cli.show.streaming import streaming
from supvisors.client.errors import CommandError
from supvisors.publisher import EventPortInUseError

#: How long to keep serving after the last event, so that a heartbeat can show clients that they
#: missed the final events.
STAY_S: Final = 3.0


@click.argument("file", type=PATH, metavar="FILE", help="A file from 'supvisors debug record'.")
@click.option(
    "--port",
    type=click.IntRange(min=1, max=65535),
    metavar="PORT",
    help="The port to publish on. The default is 65002.",
)
@click.option(
    "--speed",
    type=click.FloatRange(min=0.001),
    metavar="X",
    help="Replay X times faster than recorded.",
)
@click.option(
    "--drop",
    type=click.FloatRange(min=0, max=1),
    metavar="P",
    help="Drop each message with probability P.",
)
@click.option(
    "--duplicate",
    type=click.FloatRange(min=0, max=1),
    metavar="P",
    help="Send each message twice with probability P.",
)
@click.option(
    "--reorder",
    type=click.FloatRange(min=0, max=1),
    metavar="P",
    help="Swap each message with the next with probability P.",
)
@click.option(
    "--seed",
    type=int,
    metavar="N",
    help="Random seed, to drop, repeat and swap the same messages in every run.",
)
@click.option(
    "--stay",
    type=click.FloatRange(min=0),
    metavar="S",
    help="Keep serving for S seconds after the last event.",
)
def replay(
    file: str,
    port: int | None = None,
    speed: float = 1.0,
    drop: float = 0.0,
    duplicate: float = 0.0,
    reorder: float = 0.0,
    seed: int | None = None,
    stay: float = STAY_S,
) -> None:
    """Publish recorded events again, to test a client.

    The events are published on 127.0.0.1 with the same protocol that an agent uses, so no cluster
    is needed. The replay starts when the first client connects, or after 3 seconds.

    \b
      supvisors debug replay FILE --speed 100   100 times faster
      supvisors debug replay FILE --drop 0.1    simulate a lossy network

    The exit status is 0 at the end of the recording, and after Ctrl-C or SIGTERM.
    """
    event_port = port or default_port()
    try:
        with open(file, encoding="utf-8") as stream:
            entries = list(read(stream))
    except (OSError, UnicodeDecodeError) as error:
        raise CommandError(
            f"{file}: {error}", "pass a file that 'supvisors debug record' created"
        ) from None
    except InvalidRecordingError as error:
        raise CommandError(
            f"{file}: {error}", "create a new recording with 'supvisors debug record'"
        ) from None

    async def publish() -> None:
        faults = FaultRates(drop, duplicate, reorder, seed)
        await play(entries, event_port, speed, faults, stay)

    print_notice(f"publishing {file} on 127.0.0.1:{event_port}")
    try:
        streaming(publish, None)
    except EventPortInUseError:
        raise CommandError(
            f"port {event_port} is in use", "choose another one with --port"
        ) from None
    except OSError as error:
        raise CommandError(
            f"port {event_port}: {error}", "choose another one with --port"
        ) from None
