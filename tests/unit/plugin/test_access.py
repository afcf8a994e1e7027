"""The `xmlrpc_commands` option, which limits the calls that an HTTP server accepts.

By default, only an inet server without a password is restricted. An invalid value denies all calls.
"""

from __future__ import annotations

import pytest

from supvisors.plugin.rpc.access import CLUSTER, INET, LOCAL, OFF, UNIX, read_access


@pytest.mark.parametrize(
    ("text", "unix", "inet", "protected_inet"),
    [
        ("", CLUSTER, LOCAL, CLUSTER),
        ("  ", CLUSTER, LOCAL, CLUSTER),
        ("cluster", CLUSTER, CLUSTER, CLUSTER),
        ("local", LOCAL, LOCAL, LOCAL),
        (" OFF ", OFF, OFF, OFF),
        ("inet:off", CLUSTER, OFF, OFF),
        ("unix: local", LOCAL, LOCAL, CLUSTER),
        ("unix : cluster , inet : local", CLUSTER, LOCAL, LOCAL),
    ],
)
def test_access_level_depends_on_the_option_and_the_kind_of_server(
    text: str, unix: str, inet: str, protected_inet: str
) -> None:
    assert read_access(text, UNIX, has_password=False).allows == unix
    assert read_access(text, INET, has_password=False).allows == inet
    assert read_access(text, INET, has_password=True).allows == protected_inet


@pytest.mark.parametrize(
    "text",
    ["on", "cluster, local", "unix:on", "tcp:off", "unix:off, unix:local", "unix:", ":off", ","],
)
@pytest.mark.parametrize("family", [UNIX, INET])
def test_invalid_option_denies_all_calls_with_an_explanation(text: str, family: str) -> None:
    shut = read_access(text, family, has_password=True)
    assert (shut.allows, shut.is_invalid) == (OFF, True)
    refusal = shut.denial_reason(is_privileged=False)
    for words in ("xmlrpc_commands in [rpcinterface:supvisors]", f"'{text}'"):
        assert words in refusal
    assert "use cluster, local or off" in refusal


def test_denial_gives_the_reason_and_a_hint() -> None:
    open_to_strangers = read_access("", INET, has_password=False)
    assert open_to_strangers.denial_reason(is_privileged=False) == ""
    refusal = open_to_strangers.denial_reason(is_privileged=True)
    assert "set username and password in [inet_http_server]" in refusal
    off = read_access("off", UNIX, has_password=False)
    for controls in (True, False):
        assert "is 'off' for this HTTP server" in off.denial_reason(is_privileged=controls)
        assert (
            read_access("cluster", INET, has_password=False).denial_reason(is_privileged=controls)
            == ""
        )
