"""The HTTP server with its own TLS certificate."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from supvisors.client.commands import Commands
from tests.support.disks import swallowing
from tests.support.live.harness import wait_for
from tests.support.web.connections import is_closed
from tests.support.web.harness import Caller, Host, make_certificate

OPTIONS = "http_certificate = %(here)s/server.crt\nhttp_key = %(here)s/server.key"


async def master_by(caller: Caller) -> str:
    async with Commands(caller.url, token=caller.token, tls=caller.tls) as commands:
        return await commands.get_master_address()


@pytest.mark.needs("openssl")
def test_https_uses_a_renewed_certificate_without_a_restart(fresh: Host) -> None:
    directory = fresh.supervisord.directory
    old, new = (replace(fresh.alice, tls=make_certificate(directory, n)) for n in ("server", "new"))
    fresh.write(options=OPTIONS)
    fresh.supervisord.start()
    old.wait_ready()
    pid = fresh.pid()
    warnings = fresh.supervisord.rpc().supvisors.get_warnings
    assert asyncio.run(master_by(old)) == "alpha"
    assert (fresh.alice.status_of("me"), new.status_of("me")) == (0, 0)
    with old.connect() as silent:
        (directory / "new.crt").replace(directory / "server.crt")
        wait_for(lambda: "cannot load the certificate with http_key" in str(warnings()))
        assert old.status_of("me") == 200
        (directory / "new.key").replace(directory / "server.key")
        new.wait_ready()
        wait_for(lambda: not warnings())
        wait_for(lambda: is_closed(silent))
    assert fresh.pid() == pid


@pytest.mark.needs("openssl", "root", "fuse")
def test_requests_are_served_while_the_disk_of_the_certificate_hangs(fresh: Host) -> None:
    directory = fresh.supervisord.directory / "tls"
    directory.mkdir()
    caller = replace(fresh.alice, tls=make_certificate(directory, "server"))
    fresh.write(options=OPTIONS.replace("%(here)s", str(directory)))
    fresh.supervisord.start()
    caller.wait_ready()

    with swallowing(directory) as has_swallowed:
        wait_for(has_swallowed, "the server looks for a new certificate")
        assert caller.status_of("me") == 200
