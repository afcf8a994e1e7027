"""A helper program that sends one hook message by HTTP POST.

It reads the URL, headers, body and timeout as JSON from standard input. It is a separate process so
that it can be killed when a server or the DNS resolver hangs. Redirects are not followed, and a
connection error is printed as one line on standard error.

If the receiver rejects the message, standard output has one line of JSON with the status and the
headers `Retry-After` and `Date`, followed by the start of the response body.
"""

from __future__ import annotations

import base64
import contextlib
import json
import signal
import sys
from http.client import HTTPException
from urllib.error import HTTPError
from urllib.parse import unquote_to_bytes, urlsplit
from urllib.request import HTTPRedirectHandler, Request, build_opener

BODY_BYTES_MAX = 16 * 1024


class _NoRedirect(HTTPRedirectHandler):
    def redirect_request(self, *_arguments: object, **_options: object) -> None:
        return None


def _report_rejection(response: HTTPError) -> None:
    """Print the status, the retry headers and the start of the body of an HTTP error response.

    Each piece is written immediately, so that a body that never ends does not hide the status.
    """
    headers = [response.headers.get(name, "")[:100] for name in ("Retry-After", "Date")]
    _write(json.dumps([response.code, *headers]).encode() + b"\n")
    left = BODY_BYTES_MAX
    with contextlib.suppress(OSError, HTTPException):
        while left and (piece := response.read1(left)):
            left -= len(piece)
            _write(piece)


def _write(data: bytes) -> None:
    sys.stdout.buffer.write(data)
    sys.stdout.buffer.flush()


def main() -> str | None:
    """Send the message, and return the reason for a failure or None."""
    url, headers, body, timeout_s = json.load(sys.stdin)
    signal.alarm(timeout_s + 1)  # in case the HTTP server is killed before it can stop us
    parts = urlsplit(url)
    credentials, _, host = parts.netloc.rpartition("@")
    if credentials:
        headers["Authorization"] = (
            f"Basic {base64.b64encode(unquote_to_bytes(credentials)).decode()}"
        )
    request = Request(parts._replace(netloc=host).geturl(), body.encode(), headers)
    try:
        build_opener(_NoRedirect).open(request).close()
    except HTTPError as error:
        _report_rejection(error)
        return f"HTTP status {error.code}"
    except (OSError, HTTPException) as error:
        return str(getattr(error, "reason", error)) or type(error).__name__
    return None


if __name__ == "__main__":
    sys.exit(main())
