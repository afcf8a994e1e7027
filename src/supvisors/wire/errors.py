"""Errors in received messages. The values of `Reason` are published and must not change."""

from enum import StrEnum


class Reason(StrEnum):
    """The reason why a message is rejected (wire/README.md, section "Reasons")."""

    FRAME_COUNT = "frame_count"
    UNKNOWN_HEADER = "unknown_header"
    NOT_UTF8 = "not_utf8"
    BAD_JSON = "bad_json"
    NOT_AN_OBJECT = "not_an_object"
    DUPLICATE_KEY = "duplicate_key"
    MISSING_KEY = "missing_key"
    EXTRA_KEY = "extra_key"
    WRONG_TYPE = "wrong_type"
    OUT_OF_RANGE = "out_of_range"
    UNKNOWN_CODE = "unknown_code"
    CONTRADICTION = "contradiction"
    BAD_META = "bad_meta"
    BAD_CONTENT = "bad_content"


class WireError(Exception):
    """A received message violates the protocol.

    The receiver should drop and count the message, and continue with the next one.

    Attributes:
        reason: the kind of violation.
        header: the first frame as text, or '' if there is none. Invalid UTF-8 becomes U+FFFD.
        detail: a human-readable description.
    """

    def __init__(self, reason: Reason, header: str, detail: str) -> None:
        super().__init__(reason, header, detail)
        self.reason = reason
        self.header = header
        self.detail = detail

    def __str__(self) -> str:
        return f"{self.reason} in a message with header {self.header!r}: {self.detail}"
