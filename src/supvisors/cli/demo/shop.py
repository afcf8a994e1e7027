"""The sample applications of the demo, with their rules and access tokens.

Every program is configured on every host, and the rules decide where it runs.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import Final

from supvisors.api.roles import Role
from supvisors.cli.demo.hosts import SupervisordHost
from supvisors.storage.tokens import TokenStore, new_token


def _log_loop(line: str) -> str:
    """Return a shell loop that prints `line` every second, with `$n` as a counter."""
    return f'n=0; while :; do n=$((n + 1)); echo "$(date +%T) {line}"; sleep 1; done'


#: The shell script of each program, by application.
SCRIPTS: Final = {
    "shop": {
        "loader": "echo loading the price list; sleep 1; echo 1204 prices loaded",
        "database": (
            "echo replaying the journal; sleep 3; echo ready for connections; "
            + _log_loop("checkpoint $n written")
        ),
        "web_1": _log_loop("GET /basket/$n 200"),
        "web_2": _log_loop("GET /article/$n 200"),
    },
    "office": {
        "reports": _log_loop("report $n is ready"),
        "printer": "echo opening tray 1; echo 'tray 1: out of paper' >&2; exit 3",
    },
    "station": {"camera": _log_loop("frame $n")},
}

RULES: Final = """\
<root>
  <model name="web">
    <start_sequence>1</start_sequence>
    <requires>:database</requires>
    <expected_loading>15</expected_loading>
  </model>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <program name="loader">
      <start_sequence>1</start_sequence>
      <required>true</required>
      <wait_exit>true</wait_exit>
    </program>
    <program name="database">
      <start_sequence>1</start_sequence>
      <requires>:loader</requires>
      <addresses>{database}</addresses>
      <expected_loading>40</expected_loading>
      <readiness log="ready for connections"/>
    </program>
    <program name="web_1"><reference>web</reference></program>
    <program name="web_2">
      <reference>web</reference>
      <addresses>{database}</addresses>
    </program>
  </application>
  <application name="office">
    <start_sequence>1</start_sequence>
    <!-- No failover: running_failure_strategy is CONTINUE by default. -->
    <program name="reports"><start_sequence>1</start_sequence></program>
    <!-- No failover: the printer is attached to one host. It fails if the user starts it. -->
    <program name="printer">
      <addresses>{printer}</addresses>
    </program>
  </application>
  <application name="station">
    <start_sequence>1</start_sequence>
    <!-- No failover: every host has its own camera. -->
    <program name="camera">
      <start_sequence>1</start_sequence>
      <instances>each</instances>
      <expected_loading>5</expected_loading>
    </program>
  </application>
</root>
"""

#: The file with the tour's messages, in the directory of the first host.
NARRATION_FILE: Final = "narration.txt"
#: The web UI shows the log of this program as the narration (`ui/src/main.tsx`).
_NARRATOR: Final = f"""
[group:supvisors_demo]
programs = narrator

[program:narrator]
command = tail -n +1 -f %(here)s/{NARRATION_FILE}
startsecs = 0"""


def configure_shop(host: SupervisordHost, names: Sequence[str], *, has_web_ui: bool) -> str:
    """Write the rules file of a host, and return its further options and program sections.

    Args:
        names: the names of all hosts.
        has_web_ui: enable the HTTP server.
    """
    rules = RULES.format(database=", ".join([*names[1:], names[0]]), printer=names[0])
    (host.directory / "rules.xml").write_text(rules)
    lines = [f"http_port = {host.http_port}", "http_anonymous = watch"] if has_web_ui else []
    lines += [
        "rules_file = %(here)s/rules.xml",
        f"state_dir = %(here)s/{host.state_dir.name}",
        "synchro_timeout = 60",
    ]
    for application, scripts in SCRIPTS.items():
        lines += ["", f"[group:{application}]", f"programs = {', '.join(scripts)}"]
        for name, script in scripts.items():
            command = f"sh -c {shlex.quote(script)}".replace("%", "%%")
            lines += ["", f"[program:{name}]", f"command = {command}", "autostart = false"]
            # Supervisor would delete automatic logs when a host returns.
            lines += [f"{each}_logfile = %(here)s/{name}.{each}" for each in ("stdout", "stderr")]
            lines += ["startretries = 0", "stopasgroup = true", "stopwaitsecs = 1"]
            lines += {"loader": ["startsecs = 0"], "printer": ["startsecs = 10"]}.get(name, [])
    if has_web_ui and host.name == names[0]:
        (host.directory / NARRATION_FILE).write_text(
            "Welcome to the demo. In a moment it kills a host, so keep the Overview open.\n"
        )
        lines.append(_NARRATOR)
    return "\n".join([*lines, ""])


def add_token(hosts: Sequence[SupervisordHost], name: str) -> str:
    """Create an administrator token that is valid on all hosts, and return it."""
    token, record = new_token(name, Role.ADMIN, 0)
    for host in hosts:
        TokenStore(str(host.state_dir)).add(record)
    return token
