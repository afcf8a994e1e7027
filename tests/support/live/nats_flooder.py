"""Floods NATS with empty messages, on every subject that a member's credential may publish to.

It connects again when the server disconnects it, and exits when its standard input is closed.
"""

from __future__ import annotations

import select
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from supvisors.bus.nats.server_conf import permissions
from supvisors.bus.nats.transport import HELLO
from tests.support.bus.raw_user import RawUser
from tests.support.tree import ROOT

#: How often each subject is used between two reads from the server.
REPEATS = 500


def allowed_subjects(cluster_name: str, name: str, directors: Sequence[str]) -> list[str]:
    """Return the subjects of the member's permissions, with several words for each wildcard."""
    patterns = permissions(cluster_name, name, directors)["publish"]
    words = ("beat", "rec", HELLO)
    return sorted({each.replace("*", w).replace(">", w) for each in patterns for w in words})


@contextmanager
def flood(
    url: str, seed: Path | None, subjects: Sequence[str], prefix: Sequence[str] = ()
) -> Iterator[None]:
    """Run the flood in another process.

    Args:
        prefix: the words before its command, such as those of a network namespace.
    """
    command = [*prefix, sys.executable, "-m", __name__, url, str(seed or ""), *subjects]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, cwd=ROOT, stdin=pipe, stdout=pipe) as child:
        try:
            assert child.stdout is not None
            assert child.stdout.readline(), "the flood has not started"
            yield
            assert child.poll() is None, "the flood has ended by itself"
        finally:
            child.kill()


def main(url: str, seed: str, *subjects: str) -> None:
    chunk = "".join(f"PUB {subject} 0\r\n\r\n" for subject in subjects).encode() * REPEATS
    print("started", flush=True)
    while not select.select([sys.stdin], [], [], 0.1)[0]:
        with suppress(OSError), closing(RawUser(url, Path(seed) if seed else None)) as user:
            while user.is_open and not select.select([sys.stdin], [], [], 0)[0]:
                user.send(chunk)
                user.pump()
                assert not any("Violation" in error for error in user.errors), user.errors[0]


if __name__ == "__main__":
    main(*sys.argv[1:])
