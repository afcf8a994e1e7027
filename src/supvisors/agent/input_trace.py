"""Records every input of the decision logic (the core) in a file of JSON lines, for debugging.

The core is deterministic, so replaying a trace reproduces its decisions. Each line is written
before the next input is handled.
"""

from __future__ import annotations

import json
import os

import msgspec

from supvisors.core.protocol.inputs import Input

#: Environment variable of supervisord that names the file.
TRACE_VARIABLE = "SUPVISORS_TRACE"
#: How much of the end of the file is searched first.
TAIL_BYTES = 65536


class InputTrace:
    """Appends each input of the agent's decision logic to a file, so that it can be replayed.

    Raises:
        OSError: the file cannot be opened for writing, or is a symbolic link.
    """

    def __init__(self, path: str) -> None:
        flags = os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW | os.O_CLOEXEC
        self._fd = os.open(path, flags, 0o600)
        if self._tail(1) not in (b"", b"\n"):  # the last agent was killed while it wrote
            os.write(self._fd, b"\n")

    def write(self, now: float, input_: Input) -> None:
        """Append one input and its timestamp to the trace file, as a line of JSON."""
        fields = msgspec.to_builtins(input_)
        record = {"now": now, "input": type(input_).__name__, **fields}
        os.write(self._fd, msgspec.json.encode(record) + b"\n")

    def last_record(self) -> tuple[str, int] | None:
        """Return the boot ID and number of the last record from supervisord in the file, or None.

        This may be ahead of the stored position, if the previous agent was killed after it handled
        and traced a record but before it stored the position.
        """
        size = os.fstat(self._fd).st_size
        read_bytes = 0
        while read_bytes < size:
            read_bytes = min(size, max(TAIL_BYTES, 4 * read_bytes))
            for line in reversed(self._tail(read_bytes).splitlines()):
                try:
                    record = json.loads(line)
                except ValueError:
                    continue  # a partial line: our read began inside it, or its writer was killed
                if "seq" in record:
                    return record["boot"], record["seq"]
        return None

    def _tail(self, count: int) -> bytes:
        return os.pread(self._fd, count, max(0, os.fstat(self._fd).st_size - count))
