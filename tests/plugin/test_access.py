"""What an HTTP server lets through: by default everything but where a stranger may call, else
what `xmlrpc_commands` says; a mistake in it shuts every door and is explained."""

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
def test_what_a_server_allows(text: str, unix: str, inet: str, protected_inet: str) -> None:
    assert read_access(text, UNIX, has_password=False).allows == unix
    assert read_access(text, INET, has_password=False).allows == inet
    assert read_access(text, INET, has_password=True).allows == protected_inet


@pytest.mark.parametrize(
    "text",
    ["on", "cluster, local", "unix:on", "tcp:off", "unix:off, unix:local", "unix:", ":off", ","],
)
@pytest.mark.parametrize("family", [UNIX, INET])
def test_a_mistake_shuts_the_door_and_is_explained(text: str, family: str) -> None:
    shut = read_access(text, family, has_password=True)
    assert (shut.allows, shut.is_mistake) == (OFF, True)
    refusal = shut.refusal(controls=False)
    for words in ("xmlrpc_commands in [rpcinterface:supvisors]", f"'{text}'"):
        assert words in refusal
    assert "use cluster, local or off" in refusal


def test_a_refusal_names_the_reason_and_the_cure() -> None:
    open_to_strangers = read_access("", INET, has_password=False)
    assert open_to_strangers.refusal(controls=False) == ""
    refusal = open_to_strangers.refusal(controls=True)
    assert "set username and password in [inet_http_server]" in refusal
    off = read_access("off", UNIX, has_password=False)
    for controls in (True, False):
        assert "is 'off' for this HTTP server" in off.refusal(controls=controls)
        assert read_access("cluster", INET, has_password=False).refusal(controls=controls) == ""
