"""The error raised when a command cannot be sent or fails."""

from __future__ import annotations


class CommandError(Exception):
    """A command has failed. The command line prints the message and exits with status 1.

    The message is one line of the form `problem. Hint: fix`.

    Attributes:
        fault: the name of the XML-RPC fault that caused it, such as `BAD_NAME`, or ''.
    """

    def __init__(self, problem: str, hint: str = "", *, fault: str = "") -> None:
        text = problem or hint
        if problem and hint:
            # A problem that quotes another error may already end with a hint.
            separator = "; " if ". Hint: " in problem else ". Hint: "
            text = f"{problem.removesuffix('.')}{separator}{hint}"
        super().__init__(text)
        self.fault = fault
