"""Divides the tests into the main suite (`make test`) and the extra suite (`make test-extra`)."""

from __future__ import annotations

from collections.abc import Collection

SUITES = ("main", "extra")

#: The slow tests of the main suite, as prefixes of test IDs. `make test` should take about eight
#: minutes on two cores. build/test-logs/*/durations.txt shows the time of each file and test.
END_TO_END = {
    "plugin": ("tests/live/test_plugin_actions.py", "tests/live/test_runs.py"),
    "agent": ("tests/live/test_events.py", "tests/live/test_rpc.py"),
    "failover": (
        "tests/live/test_control_arguments.py",
        "tests/live/test_control_master_change.py",
    ),
    "NATS mode": ("tests/live/test_nats.py",),
    "command line": ("tests/live/test_status.py", "tests/live/test_interfaces_methods.py"),
    "top": ("tests/cli/top/test_cluster.py",),
    "supervisorctl": ("tests/live/test_supervisorctl.py",),
    "REST": ("tests/web/test_rest.py",),
    "web UI": ("tests/ui/test_overview.py",),
    "hooks": ("tests/web/test_hooks.py",),
    "Python client": ("tests/live/test_clients.py", "tests/web/test_python_client.py"),
    "Java client": (
        "tests/clients/test_java_live.py",
        "tests/clients/test_java.py::test_junit_tests_pass",
    ),
    "C++ client": ("tests/clients/test_cpp_live.py",),
}
PREFIXES = tuple(prefix for prefixes in END_TO_END.values() for prefix in prefixes)

#: The tools that `make test` installs, and the requirements that need no installation.
MAIN_REQUIREMENTS = frozenset(
    {"java", "cpp", "chromium", "npm", "tmux"}
    | {"root", "mount", "open-files", "unlimited-file-size", "ipv6", "time-slices"}
)


def suite_of(test: str, needs: Collection[str], *, is_slow: bool) -> str:
    """Return the suite of the test with this ID and these requirements."""
    if is_slow and not test.startswith(PREFIXES):
        return "extra"
    return "main" if MAIN_REQUIREMENTS.issuperset(needs) else "extra"
