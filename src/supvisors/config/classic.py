"""Translates the options of classic Supvisors (0.1 to 0.19) into those of `[supvisors]`.

Every classic option is translated, listed as ignored, or rejected with a fix. See
docs/classic-supvisors.md.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from supvisors.config.addresslist import UNNAMED, AddressEntry, HostFacts, parse_address_list
from supvisors.config.locate import CLASSIC_NAMES, Where
from supvisors.config.problem import PLUGIN_SECTION, SECTION, ConfigProblem
from supvisors.config.table import BOOLEAN, BUS_PORT_OFFSETS, OPTIONS, port_kind

#: The unit of `inactivity_ticks` in `[rpcinterface:supvisors]`.
CLASSIC_TICK_S: Final = 5
#: The distance between the default bus ports of entries on the same machine.
PORT_STEP: Final = 10
_DISABILITIES_BYTES_MAX: Final = 2**20
_IGNORED: Final = (
    "software_name",
    "software_icon",
    "css_files",
    "tail_limit",
    "tailf_limit",
    "supvisors_failure_strategy",
)
_TRANSLATED: Final = (
    *(name for names in CLASSIC_NAMES.values() for name in names),
    "event_link",
    "synchro_options",
    "disabilities_file",
)
_TABLE: Final = {option.name: option for option in OPTIONS}
_ENTRY: Final = re.compile(
    r"(?:<(?P<name>[^<>]*)>)?(?P<host>[^:<>\[\]]+)(?::(?P<http>[^:]*)(?::(?P<bus>[^:]*))?)?"
)
_LIST_HINT: Final = (
    "Use entries of the form <name>host:http_port:internal_port, separated by commas, in which "
    "only host is required, for example: supvisors_list = <alpha>192.0.2.1:9001"
)


@dataclass(frozen=True, slots=True)
class ClassicContext:
    """The facts outside `[supvisors]` on which the meaning of classic options depends.

    Attributes:
        plugin_file: the file in which `[rpcinterface:supvisors]` begins.
        plugin_options: the options that are set only in that section.
        repeated: the options that are set in both sections.
        http_host, http_port: the address of supervisord's `[inet_http_server]`, if it has one.
        directory: where supervisord was started. The plugin has already made paths absolute.
    """

    plugin_file: str = ""
    plugin_options: tuple[str, ...] = ()
    repeated: tuple[str, ...] = ()
    http_host: str = ""
    http_port: int | None = None
    directory: str = ""


NO_CONTEXT: Final = ClassicContext()


@dataclass(frozen=True, slots=True)
class _Instance:
    """One entry of `supvisors_list`.

    Attributes:
        http_port: the port of its supervisord; None if neither the entry nor this host has one.
        has_http_port: the entry states that port.
    """

    entry: AddressEntry
    http_port: int | None
    has_http_port: bool


def as_written(
    problem: ConfigProblem, options: Mapping[str, str], context: ClassicContext
) -> ConfigProblem:
    """Return a problem with the section, name and value under which the user has set the option."""
    if problem.section != SECTION:
        return problem
    if problem.option not in options:
        for name in CLASSIC_NAMES.get(problem.option, ()):
            if name in options:
                problem = replace(problem, option=name, value=options[name])
                break
    if problem.option in context.plugin_options:
        return replace(problem, section=PLUGIN_SECTION)
    return problem


class Translation:
    """The options of a configuration in their current spelling. Current options stay as they are.

    Args:
        options, expansion_errors, where: see `SectionReader`.
        identifier: supervisord's `identifier`.

    Attributes:
        options: the translated options, without those that are ignored or could not be translated.
        identifier: the name of this host's entry if `supvisors_list` has one, otherwise unchanged.
        aliases: the names of the entries that `host` and `host:port` refer to.
        problems: the errors. Those about a renamed option use its current name; see `as_written`.
        warnings: the warnings, and the note that lists the ignored options.
    """

    def __init__(
        self,
        options: Mapping[str, str],
        expansion_errors: Mapping[str, str],
        *,
        where: Where,
        identifier: str,
        host: HostFacts,
        context: ClassicContext,
    ) -> None:
        self._written = options
        self._where = where
        self._host = host
        self._context = context
        self._ignored: list[str] = []
        self.identifier = identifier
        self.aliases: dict[str, tuple[str, ...]] = {}
        self.problems: list[ConfigProblem] = []
        self.warnings: list[ConfigProblem] = []
        self.options = {name: text for name, text in options.items() if not _is_classic(name)}
        self._classic = {name: text for name, text in options.items() if _is_classic(name)}
        self._reject_unusable(expansion_errors)
        self._translate_list()
        self._translate_renamed()
        if "inactivity_ticks" in context.plugin_options:
            self._translate_ticks()
        if self.options.get("logfile", "").strip().upper() in ("AUTO", "NONE", "OFF"):
            del self.options["logfile"]
        for name in self._classic:
            self._review(name)

    def finish(self, *, is_outside_core: bool) -> list[ConfigProblem]:
        """Note what is ignored, and return the errors that depend on this host's role."""
        problems = []
        if "synchro_options" in self._classic:
            if is_outside_core or "TIMEOUT" in _items(self._classic["synchro_options"].upper()):
                self._ignored.append("synchro_options")
            else:
                problem = (
                    "without TIMEOUT, startup would wait for hosts without a time limit, but it "
                    "waits for missing hosts only until synchro_timeout"
                )
                hint = (
                    "Add TIMEOUT, and set quorum to the number of hosts that must be present. If "
                    "there is a core, count only its hosts"
                )
                problems.append(self._problem("synchro_options", problem, hint))
        if self._ignored:
            file, line = self._where(self._ignored[0])
            text = f"these classic options are ignored: {', '.join(self._ignored)}"
            hint = "You can remove them"
            self.warnings.append(ConfigProblem(file, line, "", "", text, hint, "", is_note=True))
        return problems

    def _reject_unusable(self, expansion_errors: Mapping[str, str]) -> None:
        """Reject options that are set twice, and classic options that could not be expanded."""
        for name in self._context.repeated:
            problem = f"this option is set in both [{SECTION}] and [{PLUGIN_SECTION}]"
            if name in self._written:
                self._error(name, problem, "Remove one of the two lines")
        for name in [name for name in self._classic if name in expansion_errors]:
            self._error(name, expansion_errors[name], "Correct the value")
            del self._classic[name]
        for current, classic in CLASSIC_NAMES.items():
            names = [name for name in (current, *classic) if name in self._written]
            for name in names[1:]:
                problem = f"{self._section_of(names[0])} also sets {names[0]}, which means the same"
                self._error(name, problem, f"Remove one of the two from {self._section_of(name)}")
                self._classic.pop(name, None)

    def _section_of(self, name: str) -> str:
        return f"[{PLUGIN_SECTION if name in self._context.plugin_options else SECTION}]"

    # --- supvisors_list --------------------------------------------------------------------

    def _translate_list(self) -> None:
        items = _items(self._classic.get("supvisors_list", ""))
        if not items:
            return
        instances, problems = _parse_instances(
            items, self._context.http_port, int(self._number("internal_port"))
        )
        if problems:
            self._error("address_list", "; ".join(problems), _LIST_HINT)
            return
        self.options["address_list"] = ", ".join(each.entry.as_option for each in instances)
        self.aliases = _aliases(instances)
        local = self._find_local(instances)
        if local is None:
            return
        self.identifier = local.entry.name
        http_port = self._context.http_port or local.http_port
        if "event_port" not in self.options and http_port is not None:
            bus_port = local.entry.port or 0
            # Classic Supvisors also took the port after internal_port if that followed http_port.
            is_taken = http_port + 1 - bus_port in BUS_PORT_OFFSETS or any(
                each.http_port == http_port + 1
                and (each.entry.host == local.entry.host or self._host.has(each.entry.host))
                for each in instances
            )
            self.options["event_port"] = str(bus_port + 1 if is_taken else http_port + 1)

    def _find_local(self, instances: Sequence[_Instance]) -> _Instance | None:
        port = self._context.http_port
        same_port = [each for each in instances if each.http_port == port]
        found = (
            [each for each in instances if each.entry.name == self.identifier]
            # Several supervisords on one machine can share a port if each has its own IP address.
            or [each for each in same_port if each.entry.host == self._context.http_host]
            or [each for each in same_port if self._host.has(each.entry.host)]
        )
        if len(found) == 1:
            return found[0]
        if found:
            names = ", ".join(each.entry.name for each in found)
            problem = f"several entries match this host: {names}"
        else:
            problem = (
                f"no entry matches this host: none is named {self.identifier!r} (supervisord's "
                f"identifier), and none combines the port of [inet_http_server] ({port or 'none'}) "
                f"with one of this host's names and addresses ({self._host})"
            )
        hint = (
            "Set identifier in [supervisord] to the name of this host's entry, for example: "
            f"identifier = {(found or instances)[0].entry.name}"
        )
        # DHCP or a VPN can still give this host the IP address or the name of an entry.
        is_temporary = bool(same_port) and not found
        self.problems.append(
            replace(self._problem("address_list", problem, hint), is_temporary=is_temporary)
        )
        return None

    # --- other options ---------------------------------------------------------------------

    def _translate_renamed(self) -> None:
        if labels := _items(self._classic.get("stereotypes", "")):
            self.options["labels"] = ", ".join(labels)
        for name in CLASSIC_NAMES["core"]:
            if items := _items(self._classic.get(name, "")):
                names = (each for item in items for each in self._names_of(item))
                self.options["core"] = ", ".join(dict.fromkeys(names))
        if "stats_enabled" in self._classic:
            try:
                kinds = _items(self._classic["stats_enabled"].upper()) or [""]
                enabled = [
                    kind in ("ALL", "HOST", "PROCESS") or BOOLEAN.read(kind) for kind in kinds
                ]
                self.options["statistics"] = str(any(enabled)).lower()
            except ValueError:
                hint = "Use true, false, ALL, HOST, PROCESS or OFF"
                self._error("stats_enabled", "not one of the allowed values", hint)

    def _names_of(self, identifier: str) -> tuple[str, ...]:
        """Return the names of the entries that a name, a `host` or a `host:port` refers to."""
        is_name = any(identifier in names for names in self.aliases.values())
        return (identifier,) if is_name else self.aliases.get(identifier.lower(), (identifier,))

    def _translate_ticks(self) -> None:
        text = self.options.get("inactivity_ticks", "").strip()
        if not re.fullmatch(r"[0-9]{1,9}", text):
            return  # reported like any invalid value
        seconds = int(text) * CLASSIC_TICK_S
        ticks = str(math.ceil(seconds / self._number("tick_period")))
        try:
            _TABLE["inactivity_ticks"].kind.read(ticks)
            self.options["inactivity_ticks"] = ticks
        except ValueError as error:
            del self.options["inactivity_ticks"]
            self._error(
                "inactivity_ticks",
                f"in this section the option counts ticks of {CLASSIC_TICK_S} s, which gives "
                f"{seconds} s or {ticks} heartbeats, and that is {error}",
                f"Use a number from 2 to 720, and add tick_period = {CLASSIC_TICK_S}",
            )

    def _review(self, name: str) -> None:
        """Ignore, warn about or reject a classic option that has no current equivalent."""
        if name == "event_link":
            self._review_event_link()
        elif name == "disabilities_file":
            self._review_disabilities()
        elif name.startswith("multicast_"):
            self._review_multicast(name)
        elif name not in _TRANSLATED:
            self._ignored.append(name)

    def _review_event_link(self) -> None:
        link = self._classic["event_link"].strip().upper()
        if link == "NONE":
            self._ignored.append("event_link")
        elif link in ("ZMQ", "WS"):
            problem = (
                "the event port listens on 127.0.0.1 and uses the payloads of classic Supvisors "
                "0.1, and WebSocket is served at http_port"
            )
            hint = (
                "Adapt your event clients as docs/classic-supvisors.md describes, "
                "and remove this option"
            )
            self.warnings.append(self._problem("event_link", problem, hint))
        else:
            self._error("event_link", "not one of NONE, ZMQ and WS", "Remove this option")

    def _review_multicast(self, name: str) -> None:
        hosts = self._written.get("supvisors_list") or self._written.get("address_list", "")
        if _items(hosts):
            problem = "hosts are not discovered by multicast, so only the listed hosts are used"
            hint = "Check that the list has every host, and remove this option"
            self.warnings.append(self._problem(name, problem, hint))
        else:
            self._error(
                name,
                "hosts are not discovered by multicast, and there is no list of hosts",
                "List the hosts in address_list, or add them with 'supvisors cluster invite', and "
                "remove this option",
            )

    def _review_disabilities(self) -> None:
        name = "disabilities_file"
        try:
            programs = _disabled_programs(self._classic[name].strip())
        except OSError as error:
            problem = f"the file cannot be read ({error.strerror}), so no program is disabled"
            hint = "Use 'supvisors disable' for the programs that it lists, and remove this option"
            self.warnings.append(self._problem(name, problem, hint))
            return
        if not programs:
            self._ignored.append(name)
            return
        self._error(
            name,
            f"the file disables {', '.join(programs)}, but it is no longer used, so these programs "
            "would start",
            "Remove their start_sequence from the rules, remove this option, and then run "
            "'supvisors disable' for each program",
        )

    def _number(self, name: str) -> float:
        """Return the value of a current option, or its default if it is not set or invalid."""
        option = _TABLE[name]
        try:
            return float(option.kind.read(self.options.get(name, "").strip()))
        except ValueError:
            return float(option.default)

    def _error(self, name: str, problem: str, hint: str) -> None:
        self.problems.append(self._problem(name, problem, hint))

    def _problem(self, name: str, problem: str, hint: str) -> ConfigProblem:
        return ConfigProblem(*self._where(name), name, self._written.get(name, ""), problem, hint)


def _is_classic(name: str) -> bool:
    return name in _IGNORED or name in _TRANSLATED or name.startswith(("stats_", "multicast_"))


def _items(text: str) -> list[str]:
    """Split a list at commas, and drop empty and repeated items as classic Supvisors does."""
    return list(dict.fromkeys(filter(None, map(str.strip, text.split(",")))))


def _parse_instances(
    items: Sequence[str], own_http_port: int | None, internal_port: int
) -> tuple[list[_Instance], list[str]]:
    """Return the entries of `supvisors_list` with their defaults, or a message for each error."""
    matches = [_ENTRY.fullmatch(item) for item in items]
    hosts = [match["host"].lower() if match else "" for match in matches]
    texts = []
    http_ports = []
    problems = []
    for index, match in enumerate(matches):
        subject = f"entry {index + 1} ({items[index]!r})"
        if match is None:
            problems.append(f"{subject} is not of the form <name>host:http_port:internal_port")
            continue
        try:
            stated = port_kind(9001).read(match["http"]) if match["http"] else None
        except ValueError as error:
            problems.append(f"{subject} has an http_port that is {error}")
            continue
        http_port = stated or own_http_port
        name = match["name"]
        if not name or name == UNNAMED:
            is_shared = hosts.count(hosts[index]) > 1 and http_port is not None
            name = f"{match['host']}-{http_port}" if is_shared else match["host"]
        bus_port = match["bus"] or internal_port + PORT_STEP * hosts[:index].count(hosts[index])
        texts.append(f"<{name}>{match['host']}:{bus_port}")
        http_ports.append((http_port, stated is not None))
    if problems:
        return [], problems
    entries, problems = parse_address_list(",".join(texts), _TABLE["internal_port"].kind.read)
    if problems:
        return [], problems
    return [_Instance(entry, *ports) for entry, ports in zip(entries, http_ports, strict=True)], []


def _aliases(instances: Sequence[_Instance]) -> dict[str, tuple[str, ...]]:
    """Map `host:port` to its entry, and `host` to its entry without a port or else to all of them.

    The name of an entry is never an alias.
    """
    by_host: dict[str, list[_Instance]] = {}
    aliases: dict[str, tuple[str, ...]] = {}
    for each in instances:
        by_host.setdefault(each.entry.host, []).append(each)
        if each.http_port is not None:
            aliases[f"{each.entry.host}:{each.http_port}"] = (each.entry.name,)
    for host, found in by_host.items():
        plain = [each for each in found if not each.has_http_port]
        aliases[host] = tuple(each.entry.name for each in plain or found)
    names = {each.entry.name for each in instances}
    return {alias: entries for alias, entries in aliases.items() if alias not in names}


def _disabled_programs(path: str) -> list[str]:
    """Return the programs that a classic `disabilities_file` disables.

    Raises:
        OSError: the file exists, but cannot be read.
    """
    try:
        with open(path, "rb") as file:
            content = json.loads(file.read(_DISABILITIES_BYTES_MAX))
    except (FileNotFoundError, ValueError, RecursionError):
        return []
    return [name for name in content if content[name]] if isinstance(content, dict) else []
