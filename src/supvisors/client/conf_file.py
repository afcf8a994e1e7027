"""Finds a supervisord.conf, and parses enough of it to connect to its supervisord."""

from __future__ import annotations

import configparser
import glob
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from supervisor.options import Options, ServerOptions, UnhosedConfigParser, expand

from supvisors.client.errors import CommandError
from supvisors.client.server_url import is_url


def search_paths() -> list[str]:
    """Return the paths where supervisorctl looks for a supervisord.conf, in order."""
    paths: list[str] = Options(require_configfile=False).searchpaths
    return paths


def find_default() -> str | None:
    """Return the file that supervisorctl would use by default, or None if there is none."""
    return _first(search_paths())


def find(conf: str | None, places: Sequence[str] | None = None, *, option: str = "-c CONF") -> str:
    """Return the path of the configuration file to use.

    Args:
        conf: the path that the user gave, if any.
        places: the paths to search otherwise. The default is those of supervisorctl.
        option: how the user gives `conf`, for the hint of an error.

    Raises:
        CommandError: the file does not exist.
    """
    reject_url(conf)
    if conf is not None and not Path(conf).is_file():
        raise CommandError(f"{conf} is not a file", f"select a supervisord.conf with {option}")
    places = search_paths() if places is None else places
    found = conf or _first(places)
    if found is None:
        problem = f"no supervisord.conf was found; searched {', '.join(places)}"
        raise CommandError(problem, f"give its path with {option}")
    return found


def reject_url(conf: str | None) -> None:
    """Raise `CommandError` if the URL of a supervisord was given where its file is needed."""
    if conf is not None and is_url(conf):
        raise CommandError(
            "this command needs the file supervisord.conf, and cannot use a URL",
            "run it on that host, with -c CONF instead of -s URL",
        )


def _first(places: Sequence[str]) -> str | None:
    return next((place for place in places if Path(place).is_file()), None)


def parse(file: str) -> Any:
    """Return Supervisor's parser for a file and its includes, or None if Supervisor rejects it."""
    try:
        reader = _SectionReader()
        reader.configfile = file
        reader.process_config_file(False)
    except _StopParsingError as parsed:
        return parsed.args[0]
    except Exception:  # noqa: BLE001 - the caller falls back to a more tolerant parser
        return None
    raise AssertionError("Supervisor read a configuration without calling get_plugins()")


def parse_without_validation(file: str, environment: Mapping[str, str] | None = None) -> Any:
    """Return a parser for a file and its includes, or None if their syntax is invalid.

    Unlike `parse`, this ignores the options in `[supervisord]`. They can be valid for supervisord
    but not for a client, which may have another user and other environment variables.
    The variables in `environment` override those of this process.
    """
    here = os.path.dirname(os.path.abspath(file))
    parser = UnhosedConfigParser()
    parser.expansions = {f"ENV_{k}": v for k, v in {**os.environ, **(environment or {})}.items()}
    names = {**parser.expansions, "here": here, "host_node_name": os.uname().nodename}
    try:
        if not parser.read(file):
            return None
        parser.expand_here(here)
        for pattern in expand(parser.get("include", "files", fallback=""), names, "files").split():
            for included in sorted(glob.glob(os.path.join(here, pattern))):
                parser.read(included)
                parser.expand_here(os.path.dirname(os.path.abspath(included)))
    except (configparser.Error, ValueError):
        return None
    return parser


class _StopParsingError(Exception):
    """Stops Supervisor's reader once the files are read. The argument is the parser."""


class _SectionReader(ServerOptions):
    """Supervisor's configuration reader, stopped before it loads plugins and programs."""

    def get_plugins(self, parser: Any, _factory_key: str, _section_prefix: str) -> Any:
        raise _StopParsingError(parser)
