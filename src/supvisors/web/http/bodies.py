"""Parses and validates request parameters, and builds JSON responses.

An unknown, duplicate or wrongly typed parameter causes an error that names it.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final
from urllib.parse import parse_qs

from starlette.requests import Request
from starlette.responses import Response

from supvisors.api.control_socket import as_json
from supvisors.api.table import Parameter
from supvisors.web import limits
from supvisors.web.problems import HttpError

JSON: Final = "application/json"
#: Some JSON parsers round larger integers.
INTEGER_MAX: Final = 2**53 - 1
_KINDS: Final = {str: "a string", int: "an integer", bool: "true or false"}
_SURROGATE: Final = re.compile("[\ud800-\udfff]")


def json_response(value: object, status: int = 200) -> Response:
    """Return a response with `value` encoded as JSON."""
    return Response(as_json(value) + b"\n", status, media_type=JSON)


def query_of(request: Request) -> dict[str, list[str]]:
    """Return the query string as a list of values for each key."""
    return parse_qs(request.scope["query_string"].decode("latin-1"), keep_blank_values=True)


async def read_object(request: Request, bytes_max: int = limits.BODY_BYTES_MAX) -> dict[str, Any]:
    """Return the JSON object in a request body ({} if empty), or raise `HttpError`."""
    if request.headers.get("content-type", "").partition(";")[0].strip().lower() != JSON:
        text = f"a POST requires 'Content-Type: {JSON}'; with curl, use --json '{{}}'"
        raise HttpError("UNSUPPORTED_MEDIA_TYPE", text)
    _check_size(int(request.headers.get("content-length", 0)), bytes_max)
    body = bytearray()
    async for chunk in request.stream():
        body += chunk
        _check_size(len(body), bytes_max)
    return parse_object(body.decode(errors="surrogateescape") or "{}")


def parse_object(text: str) -> dict[str, Any]:
    """Parse a JSON object, or raise `HttpError` if the text is anything else."""
    try:
        found = json.loads(text, object_pairs_hook=_without_duplicates)
    except (ValueError, RecursionError) as error:
        raise parameter_error(f"the request is not valid JSON ({error})") from None
    if not isinstance(found, dict):
        raise parameter_error(
            "the request must be a JSON object. Hint: send {} if there are no parameters"
        )
    return found


def parse_query_values(
    parameters: Sequence[Parameter], query: Mapping[str, Sequence[str]]
) -> dict[str, Any]:
    """Return one value per key, with integers converted. Raise `HttpError` for a duplicate key."""
    given = _without_duplicates((key, value) for key, values in query.items() for value in values)
    for each in parameters:
        if each.kind is int and re.fullmatch(r"-?[0-9]{1,18}", given.get(each.name, "")):
            given[each.name] = int(given[each.name])
    return given


def bind(parameters: Sequence[Parameter], given: Mapping[str, Any]) -> dict[str, Any]:
    """Return all parameter values in order, with defaults. Raise `HttpError` for an invalid one."""
    names = [each.name for each in parameters]
    for key in given:
        if key not in names:
            raise parameter_error(
                f"unknown parameter '{key}'; valid parameters: {', '.join(names) or 'none'}"
            )
    values = {each.name: given.get(each.name, each.default) for each in parameters}
    for each, value in zip(parameters, values.values(), strict=True):
        if type(value) is not each.kind or (isinstance(value, int) and abs(value) > INTEGER_MAX):
            raise parameter_error(f"'{each.name}' must be {_KINDS[each.kind]}")
        if isinstance(value, str) and _SURROGATE.search(value):
            raise parameter_error(f"'{each.name}' is not valid UTF-8 text")
        if each.name == "args" and "\0" in str(value):
            raise parameter_error(
                "'args' contains a NUL character, which is not allowed in a command line"
            )
    return values


def parameter_error(text: str) -> HttpError:
    """Return the error for an invalid parameter."""
    return HttpError("INCORRECT_PARAMETERS", text)


def _check_size(size: int, bytes_max: int) -> None:
    if size > bytes_max:
        text = f"the request body exceeds the limit of {bytes_max} bytes"
        raise HttpError("CONTENT_TOO_LARGE", text)


def _without_duplicates(pairs: Iterable[tuple[str, Any]]) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for key, value in pairs:
        if key in found:
            raise parameter_error(f"parameter '{key}' appears twice. Hint: specify it once")
        found[key] = value
    return found
