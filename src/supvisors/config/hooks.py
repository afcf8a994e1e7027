"""Parses a `[supvisors_hook:NAME]` section. A filter that can never match is an error."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from string import Template
from typing import Final
from urllib.parse import urlsplit

from supvisors.config.locate import Where
from supvisors.config.problem import ConfigError
from supvisors.config.reading import SectionReader
from supvisors.config.table import BOOLEAN, Option, OptionKind, integer_kind, path_kind, read_names
from supvisors.domain.model import (
    AddressState,
    AlarmState,
    ApplicationState,
    HealthState,
    ProcessState,
    SupvisorsState,
)

#: The allowed values of `on`, each with the states that its notifications can have.
HOOK_STATES: Final[Mapping[str, tuple[str, ...]]] = {
    "event": tuple(ProcessState.__members__),
    "process": tuple(ProcessState.__members__),
    "application": tuple(ApplicationState.__members__),
    "address": (AddressState.RUNNING.name, AddressState.SILENT.name, AddressState.ISOLATED.name),
    "supvisors": tuple(SupvisorsState.__members__),
    "health": tuple(HealthState.__members__),
    "alarm": tuple(AlarmState.__members__),
    "warnings": ("RAISED", "CLEARED"),
}
#: The variables of a template; a command gets them as `SUPVISORS_…`.
HOOK_VARIABLES: Final = tuple(
    "id alert action severity code hook on text state application process address ip time".split()
)
#: For each filter, the values of `on` to which it applies.
_SUBJECTS: Final = {
    "expected": {"event", "process"},
    "application": {"event", "process", "application", "health", "alarm", "warnings"},
    "process": {"event", "process", "health", "warnings"},
    "address": {"event", "process", "address", "health", "warnings"},
}
_PERIODS_S: Final = {"s": 1, "min": 60, "h": 3600}
FORM_TYPE: Final = "application/x-www-form-urlencoded"
#: The request headers that depend on the message, in lower case.
_RESERVED_HEADERS: Final = frozenset(
    "connection content-length content-type supvisors-id supvisors-signature "
    "transfer-encoding".split()
)


@dataclass(frozen=True, slots=True)
class HookSettings:
    """The settings of one hook. An empty filter matches everything.

    Attributes:
        headers: name and value of each additional request header. The values may be secrets.
        rate: the maximum number of messages, and the length of the period in seconds.
        retries: None for no limit; see `HookQueue`.
        environment: the variables of `environment_file`, which supervisord has read.
    """

    name: str
    on: tuple[str, ...]
    state: tuple[str, ...]
    expected: bool | None
    application: tuple[str, ...]
    process: tuple[str, ...]
    address: tuple[str, ...]
    url: str
    headers: tuple[tuple[str, str], ...] = field(repr=False)
    command: tuple[str, ...]
    template: str
    content_type: str
    secret_file: str | None
    environment_file: str | None
    rate: tuple[int, int]
    retries: int | None
    timeout_s: int
    environment: Mapping[str, str] = field(default_factory=dict, repr=False, hash=False)

    @property
    def target(self) -> str:
        """The hook's destination, without its path or arguments, which may be secrets."""
        return self.command[0] if self.command else str(urlsplit(self.url).hostname)

    @property
    def media_type(self) -> str:
        """`content_type` in lower case and without parameters such as `charset`."""
        return self.content_type.partition(";")[0].strip().lower()


def _read_on(text: str) -> tuple[str, ...]:
    names = read_names(text.lower())
    if unknown := [name for name in names if name not in HOOK_STATES]:
        raise ValueError(f"unknown notification type '{unknown[0]}'")
    return names


def _read_url(text: str) -> str:
    parts = urlsplit(text)
    if not re.fullmatch(r"https?://[!-~]+", text) or not parts.hostname or parts.port == 0:
        raise ValueError("not a valid URL")
    return text


def _read_headers(text: str) -> tuple[tuple[str, str], ...]:
    """Parse one header per line. Errors give the position, because any text may be a secret."""
    headers: dict[str, str] = {}
    for number, line in enumerate(filter(None, text.split("\n")), start=1):
        match = re.fullmatch(r"([A-Za-z0-9!#$%&'*+.^_`|~-]+):[ \t]*([!-~][ -~]*)", line.strip())
        if match is None:
            raise ValueError(f"header {number} is not 'Name: value' in printable ASCII")
        name = match[1].title()
        if name.lower() in _RESERVED_HEADERS:
            hint = ", from the option content_type" if name == "Content-Type" else ""
            raise ValueError(f"Supvisors sets {name} itself{hint}")
        if name in headers:
            raise ValueError(f"header {number} repeats the name of an earlier header")
        headers[name] = match[2]
    return tuple(headers.items())


def _read_command(text: str) -> tuple[str, ...]:
    if not text or "\0" in text:
        raise ValueError("not a valid command")
    words = tuple(shlex.split(text))
    if shell_tokens := [word for word in words if re.fullmatch(r"[|&<>]+|\$\w+", word)]:
        raise ValueError(
            f"the command is not run by a shell, so {shell_tokens[0]} would be passed literally; "
            "wrap it in sh -c '…', where variables such as $SUPVISORS_TEXT are available"
        )
    return words


def _read_template(text: str) -> str:
    template = Template(text)
    if not template.is_valid():
        raise ValueError("a $ is not followed by a variable name")
    if unknown := [name for name in template.get_identifiers() if name not in HOOK_VARIABLES]:
        raise ValueError(f"unknown variable ${unknown[0]}")
    return text


def _read_media_type(text: str) -> str:
    if not re.fullmatch(r"[a-z]+/[ -~]+", text):
        raise ValueError("not a valid media type")
    return text


def _read_rate(text: str) -> tuple[int, int]:
    match = re.fullmatch(r"([1-9][0-9]{0,3})/(s|min|h)", text)
    if match is None:
        raise ValueError("not a valid rate")
    return int(match[1]), _PERIODS_S[match[2]]


_ON = OptionKind(_read_on, f"one or more of {', '.join(HOOK_STATES)}", "event, address")
_STATES = OptionKind(
    lambda text: read_names(text.upper()), "state names, separated by commas", "FATAL, EXITED"
)
_NAMES = OptionKind(read_names, "names, separated by commas", "one, other")
_NAMESPECS = OptionKind(
    read_names,
    "group:name, group:* or the name of a group or a process, separated by commas",
    "shop:web, camera:*",
)
_URL = OptionKind(_read_url, "an http or https URL", "https://chat.example.org/hooks/1")
_HEADERS = OptionKind(
    _read_headers, "one header on each indented line", "Authorization: Bearer %(ENV_TOKEN)s"
)
_COMMAND = OptionKind(_read_command, "a program with its arguments", "logger -t supvisors")
_TEMPLATE = OptionKind(
    _read_template,
    f"text with the variables ${', $'.join(HOOK_VARIABLES)} ($$ is a literal $)",
    "$text",
)
_MEDIA_TYPE = OptionKind(_read_media_type, "a media type", "text/plain")
_RATE = OptionKind(_read_rate, "a number from 1 to 9999 followed by /s, /min or /h", "10/min")

HOOK_OPTIONS: Final = (
    Option(
        "on",
        _ON,
        ("event",),
        "Kinds of notification to send.",
        details="See [Choose the notifications](monitoring.md#choose-the-notifications).",
    ),
    Option("state", _STATES, (), "Notify only about these states.", default_text="all states"),
    Option(
        "expected",
        BOOLEAN,
        None,
        "Notify only about expected exits (true) or unexpected exits (false).",
        default_text="both",
        details="This filter applies to the state EXITED.",
    ),
    Option(
        "application",
        _NAMES,
        (),
        "Notify only about these applications.",
        default_text="all applications",
    ),
    Option(
        "process",
        _NAMESPECS,
        (),
        "Notify only about these processes.",
        default_text="all processes",
    ),
    Option("address", _NAMES, (), "Notify only about these hosts.", default_text="all hosts"),
    Option(
        "url",
        _URL,
        "",
        "URL to POST the message to.",
        details=(
            "The receiver must respond with a 2xx status; redirects are not followed. "
            "`user:password@` in the URL and the environment variable `https_proxy` are supported."
        ),
    ),
    Option(
        "headers",
        _HEADERS,
        (),
        "Additional request headers.",
        details=(
            "Write one `Name: value` on each line; see "
            "[Request headers](monitoring.md#request-headers)."
        ),
    ),
    Option(
        "command",
        _COMMAND,
        (),
        "Command to run for each message.",
        details=(
            "The command receives the message body on standard input and must exit with status 0. "
            "It runs as the agent's user, without a shell."
        ),
    ),
    Option(
        "template",
        _TEMPLATE,
        "",
        "Body of the message.",
        default_text="all variables as JSON",
        details="See [Templates](monitoring.md#templates). Write `%%` for a literal `%`.",
    ),
    Option(
        "content_type",
        _MEDIA_TYPE,
        "application/json",
        "Media type of the body.",
        details="The media type determines how the variables in `template` are escaped.",
    ),
    Option(
        "secret_file",
        path_kind("hook.secret"),
        None,
        "File with a secret key for signing the message body.",
        details=(
            "The header `Supvisors-Signature: sha256=HEX` then carries the body's HMAC-SHA256."
        ),
    ),
    Option(
        "environment_file",
        path_kind("hook.env"),
        None,
        "File with variables for this hook alone.",
        details=(
            "The other options can use them as `%(ENV_NAME)s`, and a command gets them in its "
            "environment. supervisord reads [the file](program-options.md#environment_file) "
            "whenever it starts the HTTP server. Its variables may have up to 16 KiB."
        ),
    ),
    Option(
        "rate",
        _RATE,
        (60, 60),
        "Maximum number of messages that each host sends through this hook per unit of time.",
        default_text="60/min",
        details=(
            "Notifications above the limit are combined into one summary message, except for the "
            "latest message of each alarm or warning. In the "
            "summary, the template variable `on` has the value `summary`."
        ),
    ),
    Option(
        "retries",
        integer_kind(0, 10_000, 5),
        None,
        "How often to retry a failed delivery.",
        default_text="[until it is delivered](monitoring.md#delivery-guarantees)",
        details=(
            "The delays are 1, 2, 4 … seconds, up to 60, unless [the receiver asks for "
            "more](monitoring.md#delivery-guarantees)."
        ),
    ),
    Option(
        "timeout",
        integer_kind(1, 300, 10),
        10,
        "Time limit for one attempt, in seconds.",
        "timeout_s",
    ),
)


def parse_hook(
    section: str, options: Mapping[str, str], expansion_errors: Mapping[str, str], where: Where
) -> HookSettings:
    """Parse the options of a hook section. See `SectionReader` for the arguments.

    Raises:
        ConfigError: with all errors in the section.
    """
    reader = SectionReader(HOOK_OPTIONS, options, expansion_errors, where, section)
    hook = HookSettings(section.partition(":")[2], **reader.values())
    if ("url" in options) == ("command" in options):
        reader.add_error(
            "url", "a hook needs exactly one of url and command", "Set either url or command"
        )
    if not reader.has_error("on"):
        _check_filters(reader, hook)
    _check_headers(reader, hook)
    if not reader.has_error("content_type"):
        _check_json_template(reader, hook)
    if reader.problems:
        # An unknown option may be a misspelt `headers`, or a header that is not indented.
        shown = {option.name for option in HOOK_OPTIONS} - {"headers"}
        errors = reader.sorted_problems()

        # Any option may have a value from the file, or lack one because the file is unusable.
        if "environment_file" in options:
            shown = set()
            errors = tuple(e for e in errors if e.option == "environment_file") or errors
        raise ConfigError(tuple(e if e.option in shown else replace(e, value="") for e in errors))
    return hook


def _check_headers(reader: SectionReader, hook: HookSettings) -> None:
    if hook.headers and hook.command:
        reader.add_error(
            "headers",
            "HTTP headers cannot be sent to a command",
            "Remove headers, or use url instead of command",
        )
    if "Authorization" in dict(hook.headers) and "@" in urlsplit(hook.url).netloc:
        problem = "the Authorization header conflicts with the user and password in url"
        reader.add_error("headers", problem, "Remove either the header or the user and password")


def _check_json_template(reader: SectionReader, hook: HookSettings) -> None:
    """Report a template that is sent as JSON but does not produce valid JSON."""
    if not hook.template or not hook.media_type.endswith(("/json", "+json")):
        return
    # A command does not receive the media type, so the default type does not imply JSON there.
    if not (hook.url or reader.is_set("content_type") or hook.template.startswith("{")):
        return
    # This sample is valid only inside a string, like the real values.
    body = Template(hook.template).substitute(dict.fromkeys(HOOK_VARIABLES, "x"))
    try:
        json.loads(body, parse_constant=_reject_constant)
    except (ValueError, RecursionError) as error:
        reason = error.msg if isinstance(error, json.JSONDecodeError) else error
        reader.add_error(
            "template",
            f"not valid JSON ({str(reason).removesuffix(' at').removesuffix(' starting')})",
            "Put variables in double quotes. A # or ; after a space starts a comment, so write "
            "\\u0023 or \\u003b. If the body is not JSON, set content_type",
        )


def _reject_constant(name: str) -> None:
    raise ValueError(f"{name} is not allowed in JSON")


def _check_filters(reader: SectionReader, hook: HookSettings) -> None:
    on = f"on = {', '.join(hook.on)}"
    known = dict.fromkeys(state for header in hook.on for state in HOOK_STATES[header])
    if unknown := [state for state in hook.state if state not in known]:
        reader.add_error(
            "state",
            f"the state {unknown[0]} never occurs in the notifications selected by '{on}'",
            f"Use one or more of {', '.join(known)}",
        )
    for option, headers in _SUBJECTS.items():
        if reader.is_set(option) and headers.isdisjoint(hook.on):
            reader.add_error(
                option,
                f"this filter does not apply to the notifications selected by '{on}'",
                "Remove the filter, or change the option 'on'",
            )
