"""Detection of HTTP requests that a web page on another site may have sent."""

from __future__ import annotations

import pytest

from supvisors.plugin.rpc.cross_site import cross_site_reason

NAMES = frozenset({"localhost", "alpha", "alpha.site.example"})


@pytest.mark.parametrize(
    "header",
    [
        [],  # HTTP/1.0
        ["Host: 127.0.0.1:9001"],
        ["host:[::1]:9001"],
        ["HOST: Alpha:9001", "Content-Type: text/xml"],
        ["Host: alpha.site.example."],
        ["Host: localhost:9001", "Origin: http://localhost:9001", "Sec-Fetch-Site: same-origin"],
        ["Host: alpha", "Sec-Fetch-Site: none"],
    ],
)
def test_same_origin_and_non_browser_requests_are_accepted(header: list[str]) -> None:
    assert cross_site_reason(header, NAMES) == ""


@pytest.mark.parametrize(
    ("header", "why"),
    [
        (["Host: evil.example:9001"], "'evil.example:9001'"),
        (["Host: alpha.evil.example", "Origin: http://alpha.evil.example"], "not a known name"),
        (["Host: alpha", "Host: evil.example"], "'evil.example'"),
        (["Host: 127.0.0.1.evil.example"], "use the host's IP address"),
        (["Host:"], "sent to ''"),
        (
            ["Host: 127.0.0.1:9001", "Origin: http://evil.example"],
            "a web page at 'http://evil.example'",
        ),
        (["Host: 127.0.0.1:9001", "Origin: http://127.0.0.1:8000"], "a web page at"),
        (["Host: 127.0.0.1:9001", "Origin: null"], "a web page at 'null'"),
        (["Origin: http://127.0.0.1:9001"], "a web page at"),
        (["Host: 127.0.0.1:9001", "Sec-Fetch-Site: cross-site"], "a web page on another site"),
        (["Host: 127.0.0.1:9001", "Sec-Fetch-Site: same-site"], "a web page on another site"),
    ],
)
def test_cross_site_request_is_rejected_with_the_reason(header: list[str], why: str) -> None:
    assert why in cross_site_reason(header, NAMES)
