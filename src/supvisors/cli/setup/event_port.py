"""Options and helpers for connecting to the ZeroMQ port on which an agent publishes events."""

from __future__ import annotations

# Only a configuration of classic Supvisors needs it, and it imports the core.
__lazy_modules__ = ["supvisors.cli.setup.section"]

import click

from supvisors.cli.errors import print_notice
from supvisors.cli.parsing import PATH
from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.section import configured_settings
from supvisors.cli.setup.supervisor_errors import as_problems
from supvisors.client import Curve, conf_file
from supvisors.client.errors import CommandError
from supvisors.config import OPTIONS, ConfigError, Option

host_option = click.option(
    "--connect", "--host", "host", metavar="MACHINE", help="The machine whose event port is read."
)
port_option = click.option(
    "--port",
    type=click.IntRange(min=1, max=65535),
    metavar="P",
    help="Event port. Defaults to event_port in CONF.",
)
server_key_option = click.option(
    "--server-key",
    metavar="K",
    help="Public key of the publishing host, as printed by 'supvisors keys show' on that host. "
    "Requires --key.",
)
key_option = click.option(
    "--key",
    type=PATH,
    metavar="FILE",
    help="File with this client's secret key, for connecting to the event_host of another "
    "host. Create it with 'supvisors keys client make'.",
)
seconds_option = click.option(
    "--seconds", type=click.FloatRange(min=0), metavar="S", help="Exit after S seconds."
)


def configured_event_port(conf: str | None) -> int:
    """Return the `event_port` of a configuration, or the default port if it is not set.

    Args:
        conf: the value of `-c`, or None to search where supervisorctl searches. In that case, a
            missing or unparsable file also gives the default port.

    Raises:
        CommandError: `conf` is missing or unparsable, or `event_port` is invalid.
    """
    option = _event_port_option()
    default = default_port()
    file = conf_file.find(conf) if conf is not None else conf_file.find_default()
    if file is None:
        return default
    reading = supervisor_conf.read(file)
    if reading.parser is None:
        problem = as_problems(reading.errors[0], reading)[0]
        if conf is not None:
            raise CommandError(str(problem))
        print_notice(f"{problem} Listening on the default port, {default}.")
        return default
    options = reading.collected.options
    if "supvisors_list" in options and option.name not in options:  # which has another default
        try:
            return configured_settings(reading)[0].event_port
        except ConfigError as error:
            raise CommandError(str(error)) from error
    text = options.get(option.name, str(default))
    try:
        port: int = option.kind.read(text.strip())
    except ValueError as error:
        raise CommandError(f"{file}: {option.name} = {text!r}: {error}", option.hint) from error
    return port


def curve_keys_of(server_key: str | None, file: str | None) -> Curve | None:
    """Return the CURVE keys given by `--server-key` and `--key`, or None if neither is given.

    Raises:
        CommandError: only one of the options is given, or a key cannot be used.
    """
    if server_key is None and file is None:
        return None
    if server_key is None or file is None:
        given, missing = (
            ("--key", "--server-key") if file is not None else ("--server-key", "--key")
        )
        raise CommandError(
            f"{given} needs {missing}",
            "give both options to connect to another host, or neither to connect locally",
        )
    try:
        return Curve.load(server_key, file)
    except PermissionError as error:
        hint = (
            f"the key file must be accessible only to you: run 'chmod 600 {file}', and create a "
            "new key if other users could read this one"
        )
        raise CommandError(f"{file}: {error.strerror}", hint) from error
    except OSError as error:
        problem = f"{file}: {error.strerror}"
        raise CommandError(
            problem, "create a key file with 'supvisors keys client make FILE'"
        ) from error
    except ValueError as error:
        hint = "use the key that 'supvisors keys show' prints on that host as --server-key"
        raise CommandError(
            f"cannot use the key file {file} with the server key {server_key!r}: {error}", hint
        ) from error


def default_port() -> int:
    """Return the default value of `event_port`."""
    port: int = _event_port_option().default
    return port


def _event_port_option() -> Option:
    return next(option for option in OPTIONS if option.name == "event_port")
