"""Find a supervisord.conf, and read no more of it than the way to its supervisord takes."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any

import typer
from supervisor.options import Options, ServerOptions

from supvisors.cli.errors import CommandError

#: The option that every command about one supervisord takes.
ConfOption = Annotated[
    str | None,
    typer.Option("-c", "--conf", metavar="CONF", help="Path of supervisord.conf."),
]


def search_paths() -> list[str]:
    """Return where supervisorctl looks for a supervisord.conf, in its order."""
    paths: list[str] = Options(require_configfile=False).searchpaths
    return paths


def find_default() -> str | None:
    """Return the first file where supervisorctl looks, None when there is none."""
    return _first(search_paths())


def find(conf: str | None, places: Sequence[str] | None = None) -> str:
    """Return the configuration file that the user means.

    Args:
        conf: the file that the operator named, if any.
        places: where to look otherwise; those of supervisorctl by default.

    Raises:
        CommandError: there is no such file.
    """
    if conf is not None and not Path(conf).is_file():
        raise CommandError(
            f"{conf} is not a file",
            "select a supervisord.conf with -c CONF",
        )
    places = search_paths() if places is None else places
    found = conf or _first(places)
    if found is None:
        problem = f"no supervisord.conf was found; searched {', '.join(places)}"
        raise CommandError(problem, "give its path with -c CONF")
    return found


def _first(places: Sequence[str]) -> str | None:
    return next((place for place in places if Path(place).is_file()), None)


def parse(file: str) -> Any:
    """Return Supervisor's parser of a configuration and its includes; None if it has a fault."""
    try:
        reader = _SectionReader()
        reader.configfile = file
        reader.process_config_file(False)
    except _StopParsingError as parsed:
        return parsed.args[0]
    except Exception:  # noqa: BLE001 - `supervisor_conf.read` meets it again, and has words for it
        return None
    raise AssertionError("Supervisor read a configuration without calling get_plugins()")


class _StopParsingError(Exception):
    """The files are read; the argument is the parser."""


class _SectionReader(ServerOptions):  # type: ignore[misc]
    """Supervisor's own reader, which ends before plugins and programs."""

    def get_plugins(self, parser: Any, _factory_key: str, _section_prefix: str) -> Any:
        raise _StopParsingError(parser)
