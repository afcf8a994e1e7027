"""Generates the OpenAPI 3.1 document from the command table and the route table."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from supvisors.api.results import OutcomeBody
from supvisors.api.roles import Role
from supvisors.api.table import API_VERSION, PREFIX, ROUTED, CommandSpec, Parameter
from supvisors.web.feed.selection import FILTER_KEYS
from supvisors.web.http.bodies import JSON
from supvisors.web.problems import MEDIA_TYPE, ProblemBody
from supvisors.web.routes.events import STREAM_KEYS
from supvisors.web.routes.table import LIVE_PATH, OTHER_ROUTES, STREAMED, RouteSpec

_KEY: Final = Parameter(
    "Idempotency-Key",
    str,
    "Makes retries safe. A request that repeats an earlier Idempotency-Key gets the original "
    "response, and the command does not run again.",
    "",
)
_FOLLOW: Final = (
    Parameter("follow", bool, "Keep the connection open and stream new output.", default=False),
    Parameter("format", str, STREAM_KEYS["format"], ""),
)
_DESCRIPTION: Final = (
    "`x-role` is the minimum role that an operation requires. From lowest to highest, the roles "
    f"are {', '.join(Role)}. "
    f"Names in a path must be percent-encoded. The WebSocket at {LIVE_PATH} offers the same "
    "commands and streams."
)
#: For each tag: its title, its description, and the first path segments of its routes.
_TOPICS: Final = {
    "cluster": ("Cluster", "The state, rules and backups of the whole cluster.", ""),
    "addresses": ("Hosts", "The state, statistics and maintenance of hosts.", "addresses"),
    "applications": (
        "Applications",
        "Start and stop groups of programs in the order that the rules define.",
        "applications start-all stop-all",
    ),
    "processes": (
        "Processes",
        "Inspect and control processes, and read their logs.",
        "processes start-any",
    ),
    "plans": ("Plans", "The starts and stops in progress, and previews of commands.", "plans"),
    "events": (
        "Events",
        "The event stream, past events and notification hooks.",
        "events history hooks",
    ),
    "server": (
        "Server",
        "Sessions, health checks and metrics of this HTTP server.",
        "me session version openapi.json metrics healthz readyz",
    ),
}

_Json = dict[str, Any]


def document() -> _Json:
    """Return the OpenAPI document."""
    schemas: _Json = {}
    paths: dict[str, _Json] = {}
    specs: list[CommandSpec | RouteSpec] = [*ROUTED.values(), *OTHER_ROUTES]
    for spec in specs:
        own = _command(spec, schemas) if isinstance(spec, CommandSpec) else _other(spec, schemas)
        own["responses"]["default"] = _response("An error.", {MEDIA_TYPE: ProblemBody}, schemas)
        paths.setdefault(spec.path, {})[spec.method.lower()] = {
            "operationId": spec.name,
            "summary": spec.summary,
            "tags": [_topic(spec.path)],
            "x-role": spec.role or "none",
            "security": _security(spec.role),
            **own,
        }
    bearer = {"type": "http", "scheme": "bearer"}
    return {
        "openapi": "3.1.0",
        "info": {"title": "Supvisors", "version": API_VERSION, "description": _DESCRIPTION},
        # Relative to this document, because a proxy may publish the API below any path.
        "servers": [{"url": "../.."}],
        "tags": [
            {"name": name, "x-displayName": title, "description": text}
            for name, (title, text, _) in _TOPICS.items()
        ],
        "paths": paths,
        "components": {"schemas": schemas, "securitySchemes": {"token": bearer}},
    }


def _topic(path: str) -> str:
    segment = path.removeprefix(PREFIX).split("/")[1]
    return next((name for name, (*_, own) in _TOPICS.items() if segment in own.split()), "cluster")


def _security(role: Role | None) -> list[_Json]:
    if role is None:
        return []
    return [{"token": []}, {}] if role is Role.WATCH else [{"token": []}]


def _command(spec: CommandSpec, schemas: _Json) -> _Json:
    in_path = [_parameter(each, "path") for each in spec.parameters if spec.is_in_path(each)]
    others = [each for each in spec.parameters if not spec.is_in_path(each)]
    if not spec.is_mutating:
        results = {JSON: spec.result}
        if spec.name == "read_output":
            others = [*others, *_FOLLOW]
            results = {"text/plain": str, **results, **STREAMED}
        return {
            "parameters": [*in_path, *(_parameter(each, "query") for each in others)],
            "responses": {"200": _response("The request succeeded.", results, schemas)},
        }
    statuses = (
        {}
        if spec.is_asynchronous
        else {
            "200": (
                "The command has finished. `done` is true if it succeeded and false if it failed."
            )
        }
    )
    if spec.is_asynchronous or any(each.name == "wait" for each in others):
        statuses["202"] = "The command was accepted and continues in the background."
    return {
        "parameters": [*in_path, _parameter(_KEY, "header")],
        "requestBody": _body(others),
        "responses": {s: _outcome(text, spec, schemas) for s, text in statuses.items()},
    }


def _outcome(description: str, spec: CommandSpec, schemas: _Json) -> _Json:
    """Return the response to a POST, with the command's own type for `result` if it has one."""
    response = _response(description, {JSON: OutcomeBody}, schemas)
    if spec.result not in (None, str):
        result = _response("", {JSON: spec.result}, schemas)["content"][JSON]["schema"]
        outcome = schemas["OutcomeBody"] | {"title": f"{spec.name} outcome"}
        outcome["properties"] = outcome["properties"] | {"result": result}
        schemas[f"{spec.name}_outcome"] = outcome
        response["content"][JSON]["schema"] = {"$ref": f"#/components/schemas/{spec.name}_outcome"}
    return response


def _other(spec: RouteSpec, schemas: _Json) -> _Json:
    several = {"schema": msgspec.json.schema(list[str])}
    parameters = [
        _parameter(Parameter(key, str, text, ""), "query") | (several if key in FILTER_KEYS else {})
        for key, text in spec.keys.items()
    ]
    responses = {
        "200" if spec.results else "204": _response("The request succeeded.", spec.results, schemas)
    }
    body = {"requestBody": _body(spec.body)} if spec.body else {}
    return {"parameters": parameters, **body, "responses": responses}


def _schema(parameter: Parameter) -> _Json:
    default = {} if parameter.default in (None, "") else {"default": parameter.default}
    return {**msgspec.json.schema(parameter.kind), **default}


def _parameter(parameter: Parameter, place: str) -> _Json:
    return {
        "name": parameter.name,
        "in": place,
        "description": parameter.help,
        "required": parameter.default is None,
        "schema": _schema(parameter),
    }


def _body(parameters: Sequence[Parameter]) -> _Json:
    schema = {
        "type": "object",
        "properties": {p.name: {**_schema(p), "description": p.help} for p in parameters},
        "required": [each.name for each in parameters if each.default is None],
        "additionalProperties": False,
    }
    return {"required": True, "content": {JSON: {"schema": schema}}}


def _response(description: str, results: Mapping[str, Any], schemas: _Json) -> _Json:
    """Return an OpenAPI response object, and add the named types that it uses to `schemas`."""
    shapes, named = msgspec.json.schema_components(
        results.values(), ref_template="#/components/schemas/{name}"
    )
    schemas.update(named)
    content = {kind: {"schema": shape} for kind, shape in zip(results, shapes, strict=True)}
    return {"description": description, **({"content": content} if content else {})}
