"""The application that `supvisors init --example` installs: a web server and its database.

Run it as `python example_app.py database` or `python example_app.py web`. The database keeps a
visit counter in memory, and the web server shows it. Both listen only on loopback, serve no files,
need only the standard library, and give up root privileges before they open a port.
"""

from __future__ import annotations

import itertools
import os
import pwd
import socket
import sys
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Final

WEB_ADDRESS: Final = ("127.0.0.1", 8470)
DATABASE_ADDRESS: Final = ("127.0.0.1", 8471)
TIMEOUT_S: Final = 5
_HEALTH: Final = "http://{}:{}/health".format(*WEB_ADDRESS)
RULE_OPTIONS: Final = {
    "database": ("readiness = log=listens",),
    "web": ("requires = :example_db", f"readiness = {_HEALTH}", f"liveness = {_HEALTH}"),
}


class _Server(ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True


class _Page(BaseHTTPRequestHandler):
    timeout = TIMEOUT_S

    def do_GET(self) -> None:
        if self.path == "/health":  # not logged, and not counted as a visit
            self.send_response_only(HTTPStatus.OK)
            self.end_headers()
            return
        try:
            with socket.socket() as database:
                database.settimeout(TIMEOUT_S)
                database.connect(DATABASE_ADDRESS)
                visit = database.recv(100).decode()
        except OSError:
            self.send_error(HTTPStatus.SERVICE_UNAVAILABLE, "The database is not running here")
            return
        self.send_response(HTTPStatus.OK)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.end_headers()
        self.wfile.write(f"Hello from {socket.gethostname()}. This is visit {visit}.\n".encode())


def _serve_database() -> None:
    with socket.create_server(DATABASE_ADDRESS) as listener:
        print("The database listens on {}:{}".format(*DATABASE_ADDRESS), flush=True)
        for visit in itertools.count(1):
            connection, _ = listener.accept()
            with connection, suppress(OSError):
                connection.sendall(str(visit).encode())


def _serve_web() -> None:
    with _Server(WEB_ADDRESS, _Page) as server:
        print("The web server listens on http://{}:{}/".format(*WEB_ADDRESS), flush=True)
        server.serve_forever()


def main() -> None:
    """Run the program that the first argument names."""
    if os.geteuid() == 0:
        nobody = pwd.getpwnam("nobody")
        os.setgroups([])
        os.setgid(nobody.pw_gid)
        os.setuid(nobody.pw_uid)
    {"database": _serve_database, "web": _serve_web}[sys.argv[1]]()


if __name__ == "__main__":
    main()
