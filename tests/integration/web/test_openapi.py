"""A third-party validator and a client generator accept the OpenAPI document."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

from tests.support.runner.requirements import PEERS
from tests.support.web.harness import Host, succeed, tool

USE = """
import sys
from supvisors_client import AuthenticatedClient, models
from supvisors_client.api.processes import get_process_info, start_process, stop_process

client = AuthenticatedClient(*sys.argv[1:])
assert start_process.sync("radio:radio", client=client, body=models.StartProcessBody()).done
print(get_process_info.sync("radio:radio", client=client)[0].statename)
assert stop_process.sync("radio:radio", client=client, body=models.StopProcessBody()).done
print(stop_process.sync("radio:radio", client=client, body=models.StopProcessBody()).fault)
"""


@pytest.mark.needs("openapi")
def test_openapi_document_is_valid_and_a_generated_client_works(host: Host, tmp_path: Path) -> None:
    (tmp_path / "api.json").write_bytes(host.anonymous.get("openapi.json").body)
    (tmp_path / "config.yaml").write_text("post_hooks: []")
    options = {"cwd": tmp_path, "env": os.environ | {"PYTHONPATH": str(PEERS / "openapi")}}
    succeed(tool("openapi-spec-validator"), "--schema", "3.1", "api.json", **options)
    arguments = "generate --path api.json --meta none --config config.yaml --fail-on-warning"
    succeed(tool("openapi-python-client"), *arguments.split(), **options)
    output = succeed(sys.executable, "-c", USE, host.alice.url, str(host.alice.token), **options)
    assert output.split() == ["RUNNING", "NOT_RUNNING"]
    assert "spawned: 'radio'" in host.supervisord.log()
    assert host.supervisord.info("radio")["statename"] == "STOPPED"
