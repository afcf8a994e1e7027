"""Reads the `<readiness>` and `<liveness>` elements, whose values are in their attributes."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

from supvisors.config.table import OptionKind
from supvisors.domain.rules import Check, CheckKind
from supvisors.rules.diagnostics import Diagnostics, OptionLine, join
from supvisors.rules.table import integer

if TYPE_CHECKING:
    from supvisors.rules.document import Element

_PORT_MAX: Final = 65535
_TEXT_MAX: Final = 1000
_HEADER_MAX: Final = 8000
_HEADER_NAME: Final = re.compile("[A-Za-z0-9_-]+")
_HEADER_VALUE: Final = re.compile(f"[ -~]{{1,{_HEADER_MAX}}}")
_HOST: Final = re.compile(r"(\w[\w.-]*|\[[0-9A-Fa-f:]+\])(:[0-9]+)?")
_LIKE_NUMBER: Final = re.compile(r"-?[0-9.]{1,6}[a-z]{0,3}")
#: If a host is a loopback address for both process numbers, it is one for every number.
_SAMPLE_NUMBERS: Final = (0, 1)
#: The width is limited, so that an expansion cannot produce a huge text.
_EXPANSION: Final = re.compile(r"%%|%\(host\)s|%\(process_num\)0?[0-9]?(\.[0-9])?[dis]")


@dataclass(frozen=True, slots=True)
class _Syntax:
    """The attributes that one of the two elements allows, and its defaults for `Check`."""

    kinds: tuple[CheckKind, ...]
    numbers: tuple[str, ...]
    defaults: Mapping[str, Any]

    @property
    def attributes(self) -> tuple[str, ...]:
        return (*self.kinds, *self.numbers)


_PROBES: Final = (CheckKind.TCP, CheckKind.HTTP, CheckKind.EXEC)
CHECK_ELEMENTS: Final = {
    "readiness": _Syntax(
        (*_PROBES, CheckKind.LOG, CheckKind.NOTIFY), ("period", "timeout", "within"), {}
    ),
    "liveness": _Syntax(
        (*_PROBES, CheckKind.WATCHDOG),
        ("period", "timeout", "failures", "within"),
        {"period_s": 5, "within_s": 0},
    ),
}
#: The field of `Check` that each numeric attribute sets.
_FIELDS: Final = {
    "period": "period_s",
    "timeout": "timeout_s",
    "within": "within_s",
    "failures": "failures",
}


def read_check(element: Element, path: str, diagnostics: Diagnostics) -> Check | None:
    """Return the check that an element defines, or None after reporting its errors."""
    syntax = CHECK_ELEMENTS[element.tag]
    errors_before = len(diagnostics.problems)
    kinds = [kind for kind in CheckKind if kind in element.attributes]
    if len(kinds) != 1 or kinds[0] not in syntax.kinds:
        problem = (
            f"this element needs exactly one of the check types {', '.join(syntax.kinds)}, but it "
            f"has {' and '.join(kinds) or 'none'}"
        )
        hint = f'Give one of these attributes, for example: <{element.tag} tcp="8080"/>'
        diagnostics.add_error(element.line, path, problem, hint)
    elif element.text:
        problem = "this element has only attributes, and no text"
        diagnostics.add_error(element.line, path, problem, "Remove the text")
    values: dict[str, Any] = {}
    for name, text in element.attributes.items():
        if name in syntax.attributes:
            kind = _ATTRIBUTES[name]
            try:
                values[name] = kind.read(text if name == CheckKind.LOG else text.strip(" \t\r\n"))
            except ValueError as error:
                hint = f'Use {kind.allowed}, for example: {name}="{kind.example}"'
                shown = text if _may_quote(element, name) else ""
                diagnostics.add_error(element.line, join(path, name), str(error), hint, shown)
    headers = _read_headers(element, join(path, "header"), diagnostics)
    if len(diagnostics.problems) > errors_before:
        return None
    if kinds[0] is CheckKind.WATCHDOG:
        for name in (name for name in syntax.numbers if name in values and name != "within"):
            problem = "this attribute is ignored, because one missed watchdog fails liveness"
            diagnostics.add_warning(
                element.line, join(path, name), problem, "Remove it", element.attributes[name]
            )
        return Check(kinds[0], period_s=values[kinds[0]], within_s=values.get("within", 0))
    numbers = {_FIELDS[name]: values[name] for name in syntax.numbers if name in values}
    return Check(kinds[0], values[kinds[0]], headers=headers, **{**syntax.defaults, **numbers})


def _may_quote(check: Element, attribute: str) -> bool:
    """Return whether an error may show the value of an attribute, because it cannot be a secret."""
    # A URL or a command can have a password anywhere.
    if attribute in (CheckKind.HTTP, CheckKind.EXEC):
        return False

    # In Supervisor's files, any value may come from the environment.
    is_option = isinstance(check.line, OptionLine)
    return not is_option or bool(_LIKE_NUMBER.fullmatch(check.attributes[attribute]))


def _read_headers(
    check: Element, path: str, diagnostics: Diagnostics
) -> tuple[tuple[str, str], ...]:
    """Return the names and values of a check's headers. No error quotes a header."""
    headers: dict[str, str] = {}
    for child in check.children:
        name = child.attributes.get("name", "").title()
        if child.tag != "header" or CheckKind.HTTP not in check.attributes:
            problem = f"<{child.tag}> is not allowed here. Only an http check can contain <header>"
        elif child.children or len(child.attributes) != 1 or not _HEADER_NAME.fullmatch(name):
            problem = "a header has only the attribute name, with letters, digits, _ and -"
        elif not _HEADER_VALUE.fullmatch(child.text):
            problem = f"the value must have 1 to {_HEADER_MAX} ASCII characters, and no line break"
        elif "%(ENV_" in child.text and isinstance(child.line, OptionLine):
            problem = "the value uses a variable that is not set in supervisord's environment"
            diagnostics.add_error(child.line, path, problem, "Set it, and restart supervisord")
            continue
        elif name == "Host" and not _HOST.fullmatch(child.text):
            problem = "the value of Host must have the form HOST or HOST:PORT"
        elif name in headers:
            problem = f"{name} is defined twice"
        else:
            headers[name] = child.text
            continue
        hint = 'Remove it, or use this form: <header name="Host">shop.example.com</header>'
        diagnostics.add_error(child.line, path, problem, hint)
    return tuple(headers.items())


def _read_tcp(text: str) -> str:
    target = _template(text if ":" in text else f"localhost:{text}")
    for number in _SAMPLE_NUMBERS:
        host = _sample(target, number).rpartition(":")[0]
        _check_own_host(host.removeprefix("[").removesuffix("]"))
    _check_port(_sample(target).rpartition(":")[2])
    return target


def _read_http(text: str) -> str:
    target = _template(text)
    if not re.fullmatch(r"(?i:https?)://[!-~]+", target):
        raise ValueError("not an http or https URL of ASCII characters without spaces")
    try:
        samples = [urlsplit(_sample(target, number)) for number in _SAMPLE_NUMBERS]
    except ValueError:  # its message may quote a part of a password
        raise ValueError("the brackets in the URL do not enclose an IPv6 address") from None
    for sample in samples:
        _check_own_host(sample.hostname or "")

    url = samples[-1]
    if "@" in url.netloc:
        raise ValueError("a check cannot send a user name or password")
    _, colon, port = url.netloc.rpartition("]")[2].partition(":")
    if colon:
        _check_port(port)
    return target


def _template(text: str) -> str:
    """Return a text as a format string for `%`, in which a URL's `%20` is written `%%20`."""
    if len(text) > _TEXT_MAX:
        raise ValueError(f"longer than {_TEXT_MAX} characters")
    if "%(" in _EXPANSION.sub("", text):
        raise ValueError("only %(process_num)d and %(host)s can be expanded")
    return re.sub(f"{_EXPANSION.pattern}|%", lambda m: "%%" if m[0] == "%" else m[0], text)


def _sample(template: str, process_num: int = 1) -> str:
    return template % {"process_num": process_num, "host": "localhost"}


def _check_own_host(host: str) -> None:
    try:
        is_own = host.lower() == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        is_own = False
    if not is_own:
        raise ValueError(
            "a check can query only its own host, and this is neither a loopback address nor "
            "%(host)s"
        )


def _check_port(text: str) -> None:
    if not re.fullmatch("[0-9]{1,5}", text) or not 1 <= int(text) <= _PORT_MAX:
        raise ValueError(f"the port is not a number from 1 to {_PORT_MAX}")


def _read_section_name(text: str) -> str:
    if not re.fullmatch(r"\w[\w.-]*", text):
        raise ValueError("not a single name. The rules never contain a command")
    return text


def _read_log_text(text: str) -> str:
    if not 0 < len(text) <= _TEXT_MAX:
        raise ValueError(f"not a text of 1 to {_TEXT_MAX} characters")
    return text


def _read_notify(text: str) -> str:
    if text not in ("true", "1"):
        raise ValueError("not an allowed value")
    return ""


_OWN_HOST: Final = "with the host localhost, 127.0.0.1, [::1] or %(host)s"
_ATTRIBUTES: Final[Mapping[str, OptionKind]] = {
    "tcp": OptionKind(_read_tcp, f"PORT, or HOST:PORT {_OWN_HOST}", "8080"),
    "http": OptionKind(_read_http, f"a URL {_OWN_HOST}", "http://localhost:8080/health"),
    "exec": OptionKind(
        _read_section_name,
        "only a NAME here, and put the command in a [supvisors_check:NAME] section of the "
        "Supervisor configuration",
        "db_ping",
    ),
    "log": OptionKind(_read_log_text, "a text that the program writes when it is ready", "ready"),
    "notify": OptionKind(_read_notify, "true", "true"),
    "watchdog": integer(1, 3600, 30),
    "period": integer(1, 3600, 10),
    "timeout": integer(1, 3600, 5),
    "within": integer(1, 86400, 60),
    "failures": integer(1, 100, 3),
}


def attributes_of(check: Check, element: str) -> dict[str, str | int | bool]:
    """Return the attributes of a `readiness` or `liveness` element, and its headers' names."""
    attributes: dict[str, str | int | bool]
    if check.kind is CheckKind.WATCHDOG:
        attributes = {check.kind.value: check.period_s, "within": check.within_s}
    else:
        attributes = {
            check.kind.value: check.kind is CheckKind.NOTIFY or check.target,
            **{name: getattr(check, _FIELDS[name]) for name in CHECK_ELEMENTS[element].numbers},
            "headers": ",".join(name for name, _ in check.headers),
        }
    return {name: value for name, value in attributes.items() if value}
