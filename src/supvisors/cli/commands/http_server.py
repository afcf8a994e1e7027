"""`supvisors ui` and `hooks`, the commands that use this host's HTTP server.

The secret in a sign-in link is never passed on a command line, where other users could read it.
"""

from __future__ import annotations

import html
import os
import webbrowser
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import click

from supvisors.api.roles import Role
from supvisors.cli.command_group import command_group
from supvisors.cli.command_table import top_level
from supvisors.cli.errors import print_error, suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.remote.caller import user_name
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import json_option
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.tables import open_console, print_table
from supvisors.config.addresslist import is_loopback
from supvisors.daemon.private_files import make_directory
from supvisors.files.writing import write_file
from supvisors.text.plain_text import json_text


@top_level("Integrate with other tools", 10)
@command_group
def hooks() -> None:
    """List or test the notification hooks of this host."""


@top_level("Monitor", 30)
@click.option(
    "--role",
    type=click.Choice(Role, case_sensitive=False),
    help="What the browser session may do: watch shows states, view also shows logs, "
    "operate also starts and stops programs, and admin allows everything.",
)
@click.option("--no-browser", is_flag=True, help="Print the link without opening a browser.")
@json_option
@conf_option
def ui(
    role: Role = Role.OPERATE,
    no_browser: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Open the web UI in a browser and sign in.

    The sign-in link can be used once and expires after a minute. No password is needed, because a
    user who can open supervisord's unix socket can already run every command.
    """
    link = server.connect(conf).open_session(role=role.value, user=user_name())
    print_result("open_session", link, link, as_json)
    has_screen = any(os.environ.get(name) for name in ("DISPLAY", "WAYLAND_DISPLAY", "BROWSER"))
    if as_json or (has_screen and not no_browser and open_link(link)):
        return
    url = urlsplit(link)
    if is_loopback(url.hostname or ""):
        print_error(
            "the link is valid for a minute. To open it on another machine, first run there: "
            f"ssh -L {url.port}:{url.netloc} {user_name()}@{os.uname().nodename}"
        )


def open_link(link: str) -> bool:
    """Open a secret link through a private redirect file; return whether a browser started."""
    cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    file = Path(cache, "supvisors", "page.html").absolute()
    redirect = f'<meta http-equiv="refresh" content="0;url={html.escape(link)}">\n'
    try:
        make_directory(str(file.parent))
        write_file(str(file), redirect.encode())
    except OSError as error:
        print_error(
            f"cannot write {file} ({error.strerror}). Hint: open the link in a browser yourself"
        )
        return False
    if not (is_open := webbrowser.open(file.as_uri())):
        print_error("no browser was found. Hint: open the link yourself")
    return is_open


@hooks.subcommand("list")
@json_option
@conf_option
def list_hooks(as_json: bool = False, conf: str | None = None) -> None:
    """List the hooks with their delivery counts and their last error."""
    found = server.connect(conf).get_hooks()
    keys: Final = ("target", "waiting", "sent", "failed", "dropped", "problem")
    rows = ((h["name"], ", ".join(h["on"]), *(str(h[key]) for key in keys)) for h in found)
    with suppress_broken_pipe():
        if as_json:
            print(json_text(found, indent=2))
        elif found:
            print_table(open_console(), ("HOOK", "ON", *map(str.upper, keys)), rows, is_first=True)
        else:
            print(
                "no hooks. Hint: add a [supvisors_hook:NAME] section, then run 'supervisorctl "
                "update'"
            )


@hooks.subcommand("test")
@click.argument("name", metavar="NAME", help="The name of the notification hook.")
@json_option
@conf_option
def try_hook(name: str, as_json: bool = False, conf: str | None = None) -> None:
    """Send a test message through a hook, and report whether it was delivered."""
    server.connect(conf).test_hook(name)
    print_result("test_hook", True, f"the hook {name} delivered a test message", as_json)
