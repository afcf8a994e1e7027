"""The blocks of lines that `init` and `cluster join` append to a Supervisor configuration file.

Supervisor merges sections that have the same name, and the later option wins, so a block only has
to be at the end of the file. Removing a block restores the previous bytes exactly.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from supvisors.client.errors import CommandError


@dataclass(frozen=True)
class MarkedBlock:
    """A pair of comment lines that enclose generated configuration."""

    begin: bytes
    end: bytes

    def is_in(self, content: bytes | None) -> bool:
        """Return whether a file's content has this block. None stands for a missing file."""
        return self.begin in (content or b"")

    def around(self, lines: Sequence[str]) -> bytes:
        """Return the bytes to append to a file: `lines` between the two markers."""
        return self.begin + "".join(f"{line}\n" for line in lines).encode() + self.end

    def removed_from(self, content: bytes, file: str) -> bytes:
        """Return `content` without any block of this kind.

        Raises:
            CommandError: the closing marker is missing, or options follow that would lose their
                section. The message names `file`.
        """
        before, begin, rest = content.partition(self.begin)
        _, end, after = rest.partition(self.end)
        if begin and not end:
            problem = f"{file} lacks the comment that marks the end of the generated lines"
            raise CommandError(
                problem, f"add this line after the generated lines: {self.end.decode().strip()}"
            )
        lines = (line.strip() for line in after.splitlines())
        following = next((line for line in lines if line and line[:1] not in b";#"), b"[")
        if not following.startswith(b"["):
            raise CommandError(
                f"{file} has the line {following.decode(errors='replace')!r} after the generated "
                "lines, and it would lose its section when they are removed",
                "delete it, or write a section header such as [supvisors] above it",
            )
        after = after and self.removed_from(after, file)
        if before and after and not before.endswith(b"\n"):
            before += b"\n"
        return before + after


INIT: Final = MarkedBlock(
    b"\n; >>> written by 'supvisors init'\n",
    b"; <<< end of what 'supvisors init' wrote\n",
)
JOIN: Final = MarkedBlock(
    b"\n; >>> written by 'supvisors cluster join', removed by 'supvisors cluster leave'\n",
    b"; <<< end of what 'supvisors cluster join' wrote\n",
)
EXAMPLE: Final = MarkedBlock(
    b"\n; >>> the example application of Supvisors\n",
    b"; <<< end of the example application\n",
)
