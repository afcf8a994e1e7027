"""The web application of the deployment drill. Each release directory has a copy of this file."""

import os
import signal
import threading
from collections.abc import Callable
from pathlib import Path

from shop import task  # type: ignore[import-not-found]  # in /srv/shop on the hosts

CODE = Path(__file__).resolve().parent.name
DEFINITION = os.environ["DEFINITION"]

if DEFINITION == "broken":
    raise RuntimeError("this release cannot start")
if DEFINITION == "crashing":
    threading.Timer(4, os.killpg, (0, signal.SIGKILL)).start()


def application(environ: dict[str, str], start_response: Callable[..., object]) -> list[bytes]:
    """Respond to `/?ORDER` with the worker's receipt, this host and the release."""
    order = environ["QUERY_STRING"]
    receipt = task.delay(order).get(timeout=10) if order else "ok"
    start_response("200 OK", [])
    return [f"{receipt} {os.uname().nodename} {CODE} {DEFINITION}".encode()]
