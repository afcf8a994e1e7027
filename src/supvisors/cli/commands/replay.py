"""`supvisors replay`: a recording, published again.

Must not touch: how it is published (`supvisors.recording.player`).
Invariants: the whole file is read before a port is opened.
Tests: tests/cli/test_record.py.
"""

from __future__ import annotations

from typing import Annotated, Final

import typer

from supvisors.cli.conf.event_port import default_port, tell
from supvisors.cli.errors import CommandError
from supvisors.cli.show.streaming import streaming
from supvisors.publisher import EventPortInUseError
from supvisors.recording.format import InvalidRecordingError, read
from supvisors.recording.player import FaultRates, play

#: How long clients are served after the end, in s: a beat tells them what they lost at last.
STAY_S: Final = 3.0


def replay(
    file: Annotated[str, typer.Argument(metavar="FILE", help="Of 'supvisors record'.")],
    port: Annotated[
        int | None,
        typer.Option(metavar="PORT", min=1, max=65535, help="Where to publish; 65002 by default."),
    ] = None,
    speed: Annotated[
        float, typer.Option(metavar="X", min=0.001, help="How many times faster than it was.")
    ] = 1.0,
    drop: Annotated[
        float, typer.Option(metavar="P", min=0, max=1, help="Lose messages with this probability.")
    ] = 0.0,
    duplicate: Annotated[
        float, typer.Option(metavar="P", min=0, max=1, help="Send messages twice.")
    ] = 0.0,
    reorder: Annotated[
        float, typer.Option(metavar="P", min=0, max=1, help="Send messages after the next one.")
    ] = 0.0,
    seed: Annotated[
        int | None, typer.Option(metavar="N", help="Do that in the same way each time.")
    ] = None,
    stay: Annotated[
        float, typer.Option(metavar="S", min=0, help="Serve clients S seconds after the end.")
    ] = STAY_S,
) -> None:
    """Publish recorded events again, to test a client.

    It publishes on 127.0.0.1, as an agent does, for clients of every kind. It begins when the
    first client is there, and after 3 s without one.

    \b
      supvisors replay FILE --speed 100       100 times as fast as it was
      supvisors replay FILE --drop 0.1        as on a bad network

    It ends with 0 when all is told, and upon Ctrl-C or SIGTERM.
    """
    event_port = port or default_port()
    try:
        with open(file, encoding="utf-8") as stream:
            moments = list(read(stream))
    except (OSError, UnicodeDecodeError) as error:
        raise CommandError(f"{file}: {error}", "name a file of 'supvisors record'") from None
    except InvalidRecordingError as error:
        raise CommandError(f"{file}: {error}", "make another one with 'supvisors record'") from None

    async def publish() -> None:
        faults = FaultRates(drop, duplicate, reorder, seed)
        await play(moments, event_port, speed, faults, stay)

    tell(f"publishing {file} on 127.0.0.1:{event_port}")
    try:
        streaming(publish, None)
    except EventPortInUseError:
        raise CommandError(f"port {event_port} is taken", "name another one with --port") from None
    except OSError as error:
        raise CommandError(f"port {event_port}: {error}", "name another with --port") from None
