"""The table of `[supvisors]` options, and the parsers for their values."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from typing import Any, Final

from supvisors.config.addresslist import AddressEntry, parse_address_list
from supvisors.config.cluster import CLUSTER_NAME, MESH, read_cluster, read_cluster_name
from supvisors.domain.rules import (
    LABEL_LENGTH_MAX,
    LABEL_PREFIX,
    LABELS_MAX,
    ConciliationStrategy,
    StartingStrategy,
)
from supvisors.supervision.state_dir import NONE

PORT_MAX: Final = 65535
#: Prefix of the HTTP server's options (`http.py`). An error in them never stops the agent.
HTTP_PREFIX: Final = "http_"
#: The address on which events are always published, unencrypted. Any other address requires keys.
EVENT_HOST: Final = "127.0.0.1"
#: Offset from `internal_port` of the port on which supervisord responds to liveness probes.
PROBE_PORT_OFFSET: Final = 4
#: Offsets from `internal_port` of all ports that peers use. Offset 1 is skipped, because that is
#: usually `event_port`.
BUS_PORT_OFFSETS: Final = (0, 2, 3, PROBE_PORT_OFFSET)


@dataclass(frozen=True, slots=True)
class OptionKind:
    """The type of the value of an option, or of an element in the rules.

    Attributes:
        read: parses a text. For any invalid text it raises `ValueError` with the reason.
        allowed: describes the valid values. Hints show it after the word "Use".
        example: a text that is valid after expansion.
    """

    read: Callable[[str], Any]
    allowed: str
    example: str


@dataclass(frozen=True, slots=True)
class Option:
    """The definition of one option.

    Attributes:
        default: the value if the option is not set. It is None if there is no default, or if the
            default depends on other options or on the host.
        help: a one-line description.
        field: the attribute of `Settings`, if its name differs from the option's.
        default_text: the default as docs/options.md shows it, if `default` is not self-explanatory.
        details: Markdown that follows `help` in docs/options.md. Links are relative to docs/.
    """

    name: str
    kind: OptionKind
    default: Any
    help: str
    field: str = ""
    _: KW_ONLY
    default_text: str = ""
    details: str = ""

    @property
    def hint(self) -> str:
        """The hint that is shown for an invalid value."""
        return f"Use {self.kind.allowed}, for example: {self.name} = {self.kind.example}"


# --- Kinds of values -----------------------------------------------------------------------

_TRUE: Final = ("yes", "true", "on", "1")
_FALSE: Final = ("no", "false", "off", "0")
_BYTES_PER_UNIT: Final = {"": 1, "kb": 1024, "mb": 1024**2, "gb": 1024**3}
#: Maps Supervisor's log levels to those of the agent, whose most detailed level is debug.
_LOG_LEVELS: Final = {
    **{level: level for level in ("critical", "error", "warn", "info", "debug")},
    "trace": "debug",
    "blather": "debug",
}


def integer_kind(low: int, high: int, example: int, what: str = "a whole number") -> OptionKind:
    """Return the value type for integers from `low` to `high`, inclusive."""

    def read(text: str) -> int:
        if not re.fullmatch(r"[+-]?[0-9]{1,18}", text):
            raise ValueError("not a whole number")
        if not low <= int(text) <= high:
            raise ValueError(f"not in the range from {low} to {high}")
        return int(text)

    return OptionKind(read, f"{what} from {low} to {high}", str(example))


def port_kind(example: int, high: int = PORT_MAX) -> OptionKind:
    """Return the value type for TCP ports."""
    return integer_kind(1, high, example, "a port")


def _read_tick_period(text: str) -> float:
    """Return a whole number as an `int`, so that `1` and `1.0` have the same digest."""
    if not re.fullmatch(r"[+-]?[0-9]{0,18}\.?[0-9]{1,3}", text):
        raise ValueError("not a number with at most three decimal places")
    seconds = float(text)
    if not 0.2 <= seconds <= 60:  # TCP needs 0.2 s to retransmit a lost heartbeat
        raise ValueError("not in the range from 0.2 to 60")
    return int(seconds) if seconds.is_integer() else seconds


def _read_labels(text: str) -> tuple[str, ...]:
    entries = filter(None, (entry.strip() for entry in text.split(",")))
    labels = tuple(dict.fromkeys(entry.removeprefix(LABEL_PREFIX) for entry in entries))
    if len(labels) > LABELS_MAX:
        raise ValueError("there are too many labels")
    if any(len(label) > LABEL_LENGTH_MAX for label in labels):
        raise ValueError("a label is too long")
    if not labels or not all(
        each.isprintable() and re.fullmatch("[^ *#]+", each) for each in labels
    ):
        raise ValueError("a label is empty, or contains white space, * or #")
    return labels


def _read_boolean(text: str) -> bool:
    if text.lower() not in _TRUE + _FALSE:
        raise ValueError("not a boolean value")
    return text.lower() in _TRUE


def _read_byte_size(text: str) -> int:
    match = re.fullmatch(r"([0-9]{1,15})(|kb|mb|gb)", text.lower())
    if match is None:
        raise ValueError("not a valid size")
    return int(match[1]) * _BYTES_PER_UNIT[match[2]]


def one_of(words: dict[str, Any], example: str) -> OptionKind:
    """Return a value type that maps the keys of `words`, ignoring case, to their values."""
    by_word = {word.lower(): value for word, value in words.items()}

    def read(text: str) -> Any:
        if text.lower() not in by_word:
            raise ValueError("not one of the allowed values")
        return by_word[text.lower()]

    return OptionKind(read, f"one of {', '.join(words)}", example)


def _read_path(text: str) -> str:
    if not text.isprintable():
        raise ValueError("the path contains a line break or another control character")
    if not text.startswith("/"):
        raise ValueError("not an absolute path")
    return text


def path_kind(example: str) -> OptionKind:
    """Return the value type for absolute paths."""
    return OptionKind(
        _read_path,
        "an absolute path (%(here)s is the directory of the configuration file)",
        f"%(here)s/{example}",
    )


def _read_globs(text: str) -> tuple[str, ...]:
    return tuple(map(_read_path, text.split() or [text]))


_GLOBS: Final = OptionKind(
    _read_globs,
    "absolute paths that may contain wildcards, separated by white space",
    "%(here)s/rules/*.xml",
)


def _read_word(text: str) -> str:
    if not re.fullmatch(r"[^\s:]+", text):
        raise ValueError("the value contains a space or a colon")
    return text


def read_names(text: str) -> tuple[str, ...]:
    """Split a comma-separated list and drop duplicates. An empty item raises `ValueError`."""
    names = tuple(name.strip() for name in text.split(","))
    if "" in names:
        raise ValueError("the list has an empty item")
    return tuple(dict.fromkeys(names))


def _read_event_host(text: str) -> str:
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        raise ValueError("not an IP address") from None
    if address.is_unspecified:
        raise ValueError(
            "a wildcard address is not allowed, because it includes 127.0.0.1, where events are "
            "always published"
        )
    if address == ipaddress.ip_address(EVENT_HOST):
        raise ValueError(
            "events are always published on this address, unencrypted; this option adds a second "
            "address"
        )
    return str(address)


def _read_address_list(text: str) -> tuple[AddressEntry, ...]:
    entries, problems = parse_address_list(text, _INTERNAL_PORT.read)
    if problems:
        raise ValueError("; ".join(problems))
    return entries


_ADDRESS_LIST = OptionKind(
    _read_address_list,
    "entries of the form name, name:port, <name>host:port or [IPv6]:port, separated by commas",
    "<alpha>localhost:65001",
)
_INTERNAL_PORT = port_kind(65001, PORT_MAX - BUS_PORT_OFFSETS[-1])
_NAMES = OptionKind(read_names, "host names from address_list, separated by commas", "alpha, beta")
_LABELS = OptionKind(
    _read_labels,
    f"up to {LABELS_MAX} names of at most {LABEL_LENGTH_MAX} characters, separated by commas",
    "console, gpu",
)
BOOLEAN = OptionKind(_read_boolean, "true or false", "true")
_BYTE_SIZE = OptionKind(_read_byte_size, "a number of bytes, which may end in KB, MB or GB", "50MB")
_USER = OptionKind(_read_word, "the name or UID of a user on this host", "nobody")
_EVENT_HOST = OptionKind(_read_event_host, "one IP address of this host", "192.0.2.1")
_STATE_DIR = OptionKind(
    lambda text: None if text.lower() == NONE else _read_path(text),
    f"{NONE}, or {path_kind('').allowed}",
    "%(here)s/state",
)
_CLUSTER = OptionKind(
    read_cluster,
    "mesh, star, or NATS server URLs (nats://host:port or tls://host:port) separated by commas",
    "nats://n1:4222,nats://n2:4222,nats://n3:4222",
)
_CLUSTER_NAME = OptionKind(read_cluster_name, "1 to 32 characters from a-z, 0-9, _ and -", "plant7")
_STARTING = one_of(dict(StartingStrategy.__members__), "LESS_LOADED")
_CONCILIATION = one_of(dict(ConciliationStrategy.__members__), "SENICIDE")
_LOG_LEVEL = one_of(_LOG_LEVELS, "debug")

# --- The table -----------------------------------------------------------------------------

OPTIONS: Final = (
    Option(
        "address_list",
        _ADDRESS_LIST,
        None,
        "The hosts of the cluster.",
        "addresses",
        default_text="this host alone",
        details=(
            "Use the same list on every host. Each agent [finds its own "
            "entry](configuration.md#list-the-hosts) in the list."
        ),
    ),
    Option(
        "internal_port",
        _INTERNAL_PORT,
        65001,
        "First TCP port for traffic between hosts.",
        details=(
            "Each host also uses this port plus 2, plus 3 and plus 4, so [open all "
            "four](configuration.md#open-the-firewall). The option applies to the entries of "
            "`address_list` that have no port of their own."
        ),
    ),
    Option(
        "event_port",
        port_kind(65002),
        65002,
        "TCP port on which events are published.",
        details=(
            "The [event port](event-interface.md) listens on 127.0.0.1, and also on `event_host` "
            "if that is set."
        ),
    ),
    Option(
        "event_host",
        _EVENT_HOST,
        None,
        "IP address for event clients on other hosts.",
        details=(
            "Clients that [connect to this address](event-interface.md#clients-on-other-hosts) "
            "must authenticate with a key. 127.0.0.1 and wildcard addresses are not allowed."
        ),
    ),
    Option(
        "rules_file",
        path_kind("rules.xml"),
        None,
        "XML file with the rules for applications.",
        details=(
            "The [rules](classic-supvisors.md#xml-rules) define which applications Supvisors "
            "manages, where they run and what happens when they fail. Use the same file on every "
            "host, or install the rules with `supvisors rules apply`, which overrides this file."
        ),
    ),
    Option(
        "rules_files",
        _GLOBS,
        (),
        "Globs for several XML files that form one set of rules.",
        default_text="none",
        details=(
            "Use it instead of `rules_file` to [split the "
            "rules](classic-supvisors.md#using-several-files). Each glob must match at least "
            "one file."
        ),
    ),
    Option(
        "auto_fence",
        BOOLEAN,
        False,
        "Exclude a lost host until an operator readmits it.",
        details=(
            "A lost host then becomes ISOLATED instead of SILENT, and cannot rejoin until you run "
            "`supvisors unfence`. A host does not count as lost if only its agent is down and its "
            "supervisord still responds."
        ),
    ),
    Option(
        "synchro_timeout",
        integer_kind(1, 3600, 15),
        15,
        "Seconds to wait for the other hosts to connect at startup.",
        "synchro_timeout_s",
    ),
    Option(
        "tick_period",
        OptionKind(_read_tick_period, "a number from 0.2 to 60", "0.25"),
        1,
        "Seconds between two heartbeats.",
        "tick_period_s",
        details="Before you change it, read [Fail over faster](configuration.md#fail-over-faster).",
    ),
    Option(
        "inactivity_ticks",
        integer_kind(2, 720, 5),
        5,
        "Missed heartbeats after which a host times out.",
        details="With the defaults, the failure of a host is detected after 5 seconds.",
    ),
    Option(
        "quorum",
        integer_kind(1, 1000, 1),
        None,
        "Number of directors needed for a master and its decisions.",
        default_text="a majority of the directors, which is both of two; 1 in NATS mode",
        details=(
            "After a [network partition](behaviour.md#when-the-network-fails), a side with "
            "fewer directors than this number has no master. If `directors` is not set, every host "
            "is a director. The default does not count hosts that were shut down on purpose, as "
            "long as three voters remain. One of [two hosts](behaviour.md#two-hosts) also "
            "continues alone after the other has shut down."
        ),
    ),
    Option(
        "starting_strategy",
        _STARTING,
        StartingStrategy.CONFIG,
        "How to choose the host on which a process starts.",
        details=(
            "Among the hosts that can run the process, CONFIG chooses the first in the list, "
            "LESS_LOADED the one with the lowest [loading](glossary.md), and MOST_LOADED the one "
            "with the highest. LOCAL chooses the host on which the command was given. "
            "LESS_LOADED_NODE and MOST_LOADED_NODE first compare machines, which can have several "
            "hosts."
        ),
    ),
    Option(
        "conciliation_strategy",
        _CONCILIATION,
        None,
        "Action taken if a process runs on too many hosts.",
        default_text="not set",
        details=(
            "If it is not set, a copy that a failover has replaced is stopped when its host "
            "returns, and other duplicates wait for an operator. USER leaves every "
            "[conflict](behaviour.md#conflicts) to an operator. SENICIDE keeps "
            "the newest copy and INFANTICIDE keeps the oldest. STOP stops all copies. RESTART "
            "stops all copies and starts one. RUNNING_FAILURE stops all copies and applies the "
            "process's `running_failure_strategy`."
        ),
    ),
    Option(
        "state_dir",
        _STATE_DIR,
        None,
        "Directory for keys and persistent state.",
        default_text="[next to the configuration file](configuration.md#the-default-of-state_dir)",
        details=(
            "The directory holds the authentication keys, the [event "
            "journal](event-interface.md#the-journal) and the cluster's list of hosts, and records "
            "which hosts are fenced or absent and which programs an operator has stopped. With "
            "`none` there is no journal, and these records are lost when all agents restart."
        ),
    ),
    Option(
        "journal_max_mb",
        integer_kind(0, 100_000, 100),
        100,
        "Maximum size of the event journal, in MB.",
        details="0 disables the journal.",
    ),
    Option("journal_max_days", integer_kind(1, 3650, 7), 7, "Days to keep events in the journal."),
    Option(
        "logfile",
        path_kind("supvisors.log"),
        None,
        "Log file of the agent.",
        details=(
            "Without this option, the agent logs only to its standard output, which `supervisorctl "
            "tail supvisors` shows. A new file gets mode 0640. The file and the directories above "
            "it must not be owned by another user or be writable by all users."
        ),
    ),
    Option(
        "logfile_maxbytes",
        _BYTE_SIZE,
        50 * 1024**2,
        "Size at which the log file is rotated.",
        default_text="50MB",
        details="0 disables rotation.",
    ),
    Option(
        "logfile_backups", integer_kind(0, 1000, 10), 10, "Number of rotated log files to keep."
    ),
    Option(
        "loglevel",
        _LOG_LEVEL,
        "info",
        "Lowest level of the messages to log.",
        details="`trace` and `blather` mean the same as `debug`.",
    ),
    Option(
        "user",
        _USER,
        None,
        "User that runs the agent and the HTTP server.",
        default_text="supervisord's user",
        details="supervisord must run as root to start them as another user.",
    ),
    Option(
        "directors",
        _NAMES,
        (),
        "Hosts that can become master and control other hosts.",
        default_text="all hosts",
        details=(
            "See [Restrict control to some "
            "hosts](hosts-and-keys.md#restrict-control-to-some-hosts). If `cluster` is `star` or "
            "lists NATS servers, this option is required and must list 1, 3, 5 or 7 hosts."
        ),
    ),
    Option(
        "statistics",
        BOOLEAN,
        True,
        "Report CPU, memory, disk and network usage on request.",
        details="`supvisors stats` and the web UI show these figures.",
    ),
    Option(
        "cluster",
        _CLUSTER,
        MESH,
        "How agents connect: mesh, star or NATS servers.",
        default_text="mesh",
        details=(
            "In a mesh, every host connects to every other. The star topology and NATS mode are "
            "for [large clusters](large-clusters.md), and require `directors`."
        ),
    ),
    Option("cluster_name", _CLUSTER_NAME, CLUSTER_NAME, "Name of the cluster on the NATS servers."),
    Option(
        "cluster_credentials",
        path_kind("nats.nk"),
        None,
        "File with this host's NATS credential.",
        details=(
            "The file is an nkey seed (a NATS secret key) or a `.creds` file. Only the agent's "
            "user may have access to it."
        ),
    ),
    Option(
        "cluster_cert",
        path_kind("host.pem"),
        None,
        "This host's TLS certificate for the NATS servers.",
        details="Requires `cluster_key`.",
    ),
    Option("cluster_key", path_kind("host.key"), None, "Private key for cluster_cert."),
    Option(
        "cluster_ca",
        path_kind("ca.pem"),
        None,
        "CA certificate for verifying the NATS servers.",
        default_text="the system's CA certificates",
    ),
    Option(
        "consoles",
        _NAMES,
        (),
        "Hosts that may send commands but not become master.",
        details=(
            "This option applies when `cluster` is `star` or lists NATS servers. Set it on the "
            "[hosts that can become master (directors)](large-clusters.md#directors-and-members)."
        ),
    ),
    Option(
        "core",
        _NAMES,
        (),
        "Hosts that form the quorum and can become master.",
        default_text="all directors",
        details=(
            "Startup waits only for these hosts, so [the others can be switched "
            "off](configuration.md#let-workstations-be-switched-off). Each must be a director."
        ),
    ),
    Option(
        "labels",
        _LABELS,
        (),
        "Tags of this host, which rules refer to as @NAME.",
        details="See [Host lists](program-options.md#lists-of-hosts). A leading `@` is dropped.",
    ),
    Option(
        "require_keys",
        BOOLEAN,
        False,
        "Do not start the agent if this host's key is missing.",
        details="`init` and `join` set it, so that a host that loses `state_dir` cannot run alone.",
    ),
)
