"""The options and the certificate with which `init` and `cluster join` enable the web UI."""

from __future__ import annotations

import ipaddress
import os
import socket
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from supvisors.cli.errors import print_notice
from supvisors.cli.setup.conf_option import Web
from supvisors.cli.setup.ports import bind_error
from supvisors.client.errors import CommandError
from supvisors.config import BUS_PORT_OFFSETS, OPTIONS, Settings
from supvisors.daemon.host_facts import own_names
from supvisors.files.installation import extra_hint
from supvisors.web.startup import missing_libraries

DEFAULT_PORT: Final = 65080
_OPENSSL: Final = "openssl req -x509 -nodes -days 3650 -newkey ec -pkeyopt ec_paramgen_curve:P-256"
_OPENSSL_CONF: Final = """\
[req]
prompt = no
distinguished_name = subject
x509_extensions = extensions
[subject]
CN = Supvisors on {host:.50}
[extensions]
basicConstraints = critical, CA:FALSE
extendedKeyUsage = serverAuth
subjectAltName = {names}
"""


def web_or_default(web: Web | None) -> Web:
    """Return the user's choice, or else `LOOPBACK` if the `http` extra is installed."""
    if web is None and missing_libraries():
        print_notice(
            "the web UI stays disabled, because its libraries are not installed. Hint: "
            f"{extra_hint('http')}, then run 'supvisors init --web loopback'"
        )
        return Web.OFF
    return web or Web.LOOPBACK


def web_options(web: Web, written: Mapping[str, str], settings: Settings) -> dict[str, str]:
    """Return the options that `web` requires in addition to the `written` ones."""
    if web is Web.OFF:
        return {}
    options = {}
    if "http_port" not in written:
        options["http_port"] = str(_free_port(settings))
        options["http_user"] = written.get("http_user", "nobody")
    if web is Web.NETWORK and "http_certificate" not in written:
        host = settings.local.host
        names = [*own_names(), socket.getfqdn().lower()]
        names.insert(len(names) if _is_ip_address(host) else 0, host)  # the link has the first
        options |= {
            "http_host": "::" if ":" in host else "0.0.0.0",
            "http_names": written.get("http_names", ", ".join(dict.fromkeys(names))),
            "http_certificate": os.path.join(settings.state_dir or "", "http.crt"),
            "http_key": os.path.join(settings.state_dir or "", "http.key"),
        }
    return options


def certificate_files(options: Mapping[str, str]) -> dict[str, bytes]:
    """Return a self-signed certificate and its key by path, if `web_options` has named them.

    Raises:
        CommandError: the `openssl` command is missing or has failed.
    """
    if "http_key" not in options:
        return {}
    hosts = [*options["http_names"].replace(",", " ").split(), "localhost", "127.0.0.1"]
    names = ", ".join(f"{'IP' if _is_ip_address(host) else 'DNS'}:{host}" for host in hosts)
    command = f"{_OPENSSL} -config conf -keyout http_key -out http_certificate".split()
    try:
        with tempfile.TemporaryDirectory() as top:
            Path(top, "conf").write_text(_OPENSSL_CONF.format(host=hosts[0], names=names))
            subprocess.run(command, cwd=top, check=True, capture_output=True, text=True)
            return {options[o]: Path(top, o).read_bytes() for o in ("http_key", "http_certificate")}
    except (OSError, subprocess.CalledProcessError) as error:
        why = getattr(error, "stderr", error)
        problem = f"cannot create a certificate ({why}), so no file was changed"
        raise CommandError(problem, "install openssl, or leave out --web network") from error


def _free_port(settings: Settings) -> int:
    """Return a free port. It follows a chosen `internal_port`, as hosts can share a machine."""
    default = next(option.default for option in OPTIONS if option.name == "internal_port")
    own = settings.local.port or default
    first = DEFAULT_PORT if own == default else own + max(BUS_PORT_OFFSETS) + 1
    taken = {(each.port or 0) + step for each in settings.addresses for step in BUS_PORT_OFFSETS}
    ports = (port for port in range(first, 2**16) if port not in {*taken, settings.event_port})
    return next((port for port in ports if bind_error("", port) is None), DEFAULT_PORT)


def _is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
