"""Checks that the HTTP server answers, by sending it a request as any client would."""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import ssl
from typing import Final

TIMEOUT_S: Final = 4.0
_REQUEST: Final = b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"


async def probe(port: socket.socket, *, has_tls: bool) -> str:
    """Request `/healthz` from a listening socket; return why that has failed, or ''."""
    host, number, *_ = port.getsockname()
    if ipaddress.ip_address(host).is_unspecified:
        host = "127.0.0.1"  # a server on `::` accepts IPv4 too

    # The certificate is for the server's public name, and the request has no secret.
    tls = None
    if has_tls:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname = False
        tls.verify_mode = ssl.CERT_NONE

    try:
        async with asyncio.timeout(TIMEOUT_S):
            status_line = await _request(host, number, tls)
    except TimeoutError:
        return f"a request timed out after {TIMEOUT_S:.0f} s"
    except OSError as error:
        return f"a request failed ({error.strerror or type(error).__name__})"

    if not status_line:
        return "it closed the connection without a response"
    if not status_line.startswith(b"HTTP/1.1 200 "):
        return f"it responded with {status_line.decode(errors='replace').strip()}"
    return ""


async def _request(host: str, number: int, tls: ssl.SSLContext | None) -> bytes:
    reader, writer = await asyncio.open_connection(host, number, ssl=tls)
    try:
        writer.write(_REQUEST)
        response = await reader.read()
        return response.partition(b"\r\n")[0]
    finally:
        writer.transport.abort()
