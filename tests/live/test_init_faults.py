"""`supvisors init` under signals, and with a real supervisord that has no HTTP server yet."""

from __future__ import annotations

import itertools
import os
import signal
import sys
from pathlib import Path

import pytest

from supvisors.cli import main
from supvisors.cli.conf import supervisor_conf
from tests.cli.harness import TIMEOUT_S, write
from tests.cli.test_init import debian_like, init, snapshot
from tests.forked import run_forked
from tests.live.harness import Site, wait_for
from tests.ports import internal_port

LONG = pytest.mark.long("live-long")
#: The audit events of Python that change a file system.
CHANGES = {"os.mkdir", "os.rename", "os.link", "os.chmod", "os.chown"}


def _main_with_signal() -> None:
    """Run the command line, and send it a signal just before one of its changes to the disk."""
    steps = itertools.count()

    def hook(event: str, _arguments: object) -> None:
        if event in CHANGES and next(steps) == int(os.environ["STEP"]):
            signal.raise_signal(int(os.environ["SIGNAL"]))

    signal.signal(signal.SIGINT, signal.default_int_handler)
    sys.dont_write_bytecode = True  # otherwise a late import would count as a step
    sys.addaudithook(hook)
    main()


@pytest.mark.parametrize(
    "number",
    [
        signal.SIGTERM,
        pytest.param(signal.SIGKILL, marks=LONG),
        pytest.param(signal.SIGINT, marks=LONG),
    ],
)
def test_an_interrupted_run_leaves_supervisord_as_it_was(tmp_path: Path, number: int) -> None:
    for step in itertools.count():
        directory = tmp_path / str(step)
        conf = debian_like(directory)
        before = snapshot(directory)
        words = ["supvisors", "init", "--example", "--yes", "-c", str(conf)]
        environment = {**os.environ, "STEP": str(step), "SIGNAL": str(int(number))}
        done = run_forked(_main_with_signal, words, timeout_s=TIMEOUT_S, environment=environment)
        if done.returncode == 0:
            break
        if number != signal.SIGKILL:
            assert "interrupted" in done.stderr
            assert snapshot(directory) == before
            continue
        reading = supervisor_conf.read(str(conf))
        assert reading.complaints == ()
        assert not reading.parser.has_section("rpcinterface:supvisors")
        assert reading.autostarted == (("program:my--app", "my--app"),)
        assert init(conf, "--example").returncode == 0
        assert not list(directory.rglob(".*.conf.new"))
    assert step >= 10


@LONG
@pytest.mark.parametrize("exists", [True, False])
def test_supervisord_runs_a_configuration_that_had_no_server_or_did_not_exist(
    tmp_path: Path, exists: bool
) -> None:
    site = Site(tmp_path)
    site.prefix = () if exists else ("sh", "-c", 'exec "$@" --nodaemon', "sh")
    place = ("--at", f"127.0.0.1:{internal_port()}")
    try:
        if exists:
            write(tmp_path, "[supervisord]\nnodaemon = true\n")
            site.launch()
            wait_for((tmp_path / "supervisord.pid").exists, site.log)
        done = init(site.conf, *place, *["--reload"] * exists)
        assert done.returncode == 0, done.stderr
        if not exists:
            site.start()
        assert site.rpc().supvisors.get_supvisors_state()["statename"] == "OPERATION"
        assert "supvisors" in site.ctl("status")
    finally:
        site.clean()
