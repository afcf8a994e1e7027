"""`Commands` behaves the same over XML-RPC and over HTTP."""

from __future__ import annotations

import asyncio

import pytest

from supvisors.api.roles import Role
from supvisors.client.commands import CommandFailed, Commands
from tests.support.ports import free_port
from tests.support.web.harness import Host


@pytest.mark.parametrize("way", ["conf", "url"])
def test_commands_return_results_and_raise_faults_on_both_transports(host: Host, way: str) -> None:
    async def use(client: Commands) -> None:
        async with client as commands:
            await commands.start_process("radio:*", args="5")
            assert (await commands.why("radio"))["arguments"] == "5"
            assert host.supervisord.info("radio")["statename"] == "RUNNING"
            await commands.stop_process("radio")
            assert (await commands.get_process_facts("camera"))[0]["exit_code"] is None
            piece = await commands.read_output("camera", offset=2**33)
            assert (piece["text"], piece["gap"]) == ("hello\n", True)
            for name, fault in (("a/b", "BAD_NAME"), ("crash", "ABNORMAL_TERMINATION")):
                with pytest.raises(CommandFailed, match=name) as failed:
                    await commands.start_process(name)
                assert failed.value.fault == fault

    admin = host.caller(f"admin-{way}", Role.ADMIN)
    asyncio.run(
        use(
            Commands(host.supervisord.conf)
            if way == "conf"
            else Commands(admin.url, token=admin.token)
        )
    )


def test_an_insufficient_role_and_a_closed_port_raise_distinct_faults(host: Host) -> None:
    async def stop(url: str) -> None:
        async with Commands(url) as commands:
            await commands.stop_process("camera")

    for port, fault in ((host.port, "FORBIDDEN"), (free_port(), "UNAVAILABLE")):
        with pytest.raises(CommandFailed) as failed:
            asyncio.run(stop(f"http://127.0.0.1:{port}"))
        assert failed.value.fault == fault
