"""Every route of the OpenAPI document with every role. Each response must match its schema."""

from __future__ import annotations

import re
from typing import Any

import jsonschema

from supvisors.api.roles import Role
from tests.support.live.harness import alive, wait_for
from tests.support.web.harness import PROGRAMS, Caller, Host, Response
from tests.support.web.private import private_http_program

#: Listed by hand, so that a wrong role in the command table fails this test.
ADMIN = set("fence unfence absent restart shutdown test_hook".split())
ADMIN |= {"apply_rules", "get_backup", "restore_backup"}
ADMIN |= {"add_address", "remove_address", "invite", "recover_quorum"}
ADMIN |= {"promote", "demote", "replace_address"}
ADMIN |= {"check_configuration", "reread_configuration"}
ADMIN |= {"preview_deployment", "begin_deployment", "cancel_deployment"}
ADMIN |= {"remove_addresses", "change_log_level", "accept_outdated"}
VIEW = {"tail_process", "read_output", "get_hooks", "get_failure_output"}
PUBLIC = {"sign_in", "get_openapi", "get_health", "get_readiness"}
ORDER = ["none", "watch", "view", "operate", "admin"]
RULES = """<root><application name="radio"><program name="radio">
<start_sequence>1</start_sequence></program></application>
<application name="camera"/></root>"""


def needed(method: str, name: str) -> str:
    for role, names in (("admin", ADMIN), ("view", VIEW), ("none", PUBLIC)):
        if name in names:
            return role
    return "operate" if method == "post" else "watch"


def call(caller: Caller, method: str, path: str) -> Response:
    name = "radio" if re.search("/applications/|/plans/(start|stop|restart)", path) else "alpha"
    path = path.format(name=name, namespec="camera:camera", address="alpha")
    if method == "post":
        return caller.post(path)
    query = "?seconds=600" if path.endswith("cluster/history") else ""
    if "/plans/on-host/" in path:
        query = "?action=move&address=alpha"
    if path.endswith("/plans/start-any"):
        query = "?pattern=radio"
    if path.endswith("/dependencies"):
        query = "?names=radio,camera"
    return caller.call(method.upper(), path + query, Accept="application/json")


def check_shape(document: Any, operation: Any, answer: Response) -> None:
    response = operation["responses"][str(answer.status) if answer.status < 300 else "default"]
    kind = answer.headers.get_content_type()
    assert answer.status == 204 or kind in response["content"]
    if kind.endswith("json"):
        schema = {**response["content"][kind]["schema"], "components": document["components"]}
        jsonschema.Draft202012Validator(schema).validate(answer.json)


def test_every_route_enforces_its_role_and_matches_its_schema(fresh: Host) -> None:
    (fresh.supervisord.directory / "rules.xml").write_text(RULES)
    hook = "[supvisors_hook:alpha]\ncommand = true\nstate = FATAL"
    # Under root, the server drops its privileges, and then cannot read its own installation.
    options = "rules_file = %(here)s/rules.xml\nhttp_anonymous = none\nhttp_user = nobody"
    fresh.write(PROGRAMS + hook + private_http_program(fresh.supervisord.directory), options)
    fresh.start()
    callers = {"none": fresh.anonymous, **{r.value: fresh.caller(r.value, r) for r in Role}}
    document = fresh.anonymous.get("openapi.json").json
    for schema in document["components"]["schemas"].values():
        schema["additionalProperties"] = False
    routes = [(m, path, op) for path, ops in document["paths"].items() for m, op in ops.items()]
    assert len(routes) > 50
    routes.sort(
        key=lambda route: (route[1].endswith("/shutdown"), "/cluster/" in route[1], route[0])
    )
    for method, path, operation in routes:
        least = needed(method, operation["operationId"])
        pid = fresh.pid()
        assert operation["x-role"] == least, path
        for role, caller in callers.items():
            answer = call(caller, method, path)
            check_shape(document, operation, answer)
            if ORDER.index(role) >= ORDER.index(least):
                # One host has no conflict, and a new cluster has had no deployment.
                may_refuse = method == "post" or path.endswith(("conciliate", "deployment"))
                allowed = (200, 202, 404, 409, 422) if may_refuse else (200, 204)
                assert answer.status in allowed, (path, role, answer.body)
                assert b"unknown path" not in answer.body
            elif role == "none":
                assert answer.status in (401, 429), path
            else:
                answer.assert_error(403, f"requires the role {least}", f"has the role {role}")
        if path.endswith("cluster/restart"):
            wait_for(lambda: not alive(pid))  # noqa: B023
            fresh.anonymous.wait_ready()
            fresh.supervisord.wait_ready()
    assert fresh.supervisord.wait_ended() == 0
