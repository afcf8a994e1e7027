"""The error responses of the HTTP server, in the format of RFC 9457 (problem details)."""

from __future__ import annotations

from collections.abc import Mapping
from http import HTTPStatus
from typing import Final, TypedDict

from supvisors.api.control_socket import UNAVAILABLE

MEDIA_TYPE: Final = "application/problem+json"
#: The fault code for a call to which the agent did not respond.
NO_ANSWER: Final = "NO_ANSWER"

#: The HTTP status of each fault code. All other faults map to 409 Conflict.
STATUSES: Final = {
    "BAD_REQUEST": 400,
    "UNAUTHORIZED": 401,
    "FORBIDDEN": 403,
    "BAD_NAME": 404,
    "NOT_FOUND": 404,
    "UNKNOWN_METHOD": 404,
    "METHOD_NOT_ALLOWED": 405,
    "REQUEST_TIMEOUT": 408,
    "CONTENT_TOO_LARGE": 413,
    "URI_TOO_LONG": 414,
    "UNSUPPORTED_MEDIA_TYPE": 415,
    "MISDIRECTED_REQUEST": 421,
    "BAD_ARGUMENTS": 422,
    "INCORRECT_PARAMETERS": 422,
    "TOO_MANY_REQUESTS": 429,
    "HEADER_TOO_LARGE": 431,
    "INTERNAL_ERROR": 500,
    "SHUTDOWN_STATE": 503,
    UNAVAILABLE: 503,
    NO_ANSWER: 503,
}
_HEADERS: Final = {
    401: {"WWW-Authenticate": "Bearer"},
    429: {"Retry-After": "1"},
    503: {"Retry-After": "1"},
}


class ProblemBody(TypedDict):
    """An error response. `fault` is the error code, and `detail` explains the cause and the fix."""

    type: str
    title: str
    status: int
    fault: str
    detail: str


class HttpError(Exception):
    """An error that is sent to the client. `fault` determines the HTTP status."""

    def __init__(self, fault: str, detail: str, headers: Mapping[str, str] | None = None) -> None:
        super().__init__(detail)
        self.fault = fault
        self.detail = detail
        self.status = STATUSES.get(fault, 409)
        self.headers = {**_HEADERS.get(self.status, {}), **(headers or {})}

    def body(self) -> ProblemBody:
        return ProblemBody(
            type=f"/errors/{self.fault}",
            title=HTTPStatus(self.status).phrase,
            status=self.status,
            fault=self.fault,
            detail=self.detail,
        )
