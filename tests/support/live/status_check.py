"""Runs `supvisors status --check` on a real host."""

from __future__ import annotations

from tests.support.cli.harness import run
from tests.support.live.harness import LiveHost, wait_for


def status_check(host: LiveHost) -> tuple[int, str]:
    done = run("status", "--check", "-c", host.conf)
    return done.returncode, done.stdout + done.stderr


def wait_check_fails(host: LiveHost, *fragments: str) -> str:
    """Wait until `status --check` fails with all these texts in one line; return its output."""

    def output() -> str:
        code, text = status_check(host)
        is_found = any(
            all(fragment in line for fragment in fragments) for line in text.splitlines()
        )
        return text if code == 1 and is_found else ""

    return wait_for(output, lambda: f"{fragments}: {status_check(host)}", every_s=0.2)
