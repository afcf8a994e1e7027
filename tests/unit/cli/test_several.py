"""Commands that accept several names run once per name and report each result."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.cli.application import app
from supvisors.cli.remote.several import for_each
from supvisors.client.errors import CommandError
from tests.support.cli.stub import Stub, refused, running_on_beta, serving


def call(*words: str) -> object:
    """Run a command line in this process."""
    return app(list(words), prog_name="supvisors", standalone_mode=False)


def test_each_distinct_name_is_processed_and_reported(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    stub = Stub()
    with serving(stub, tmp_path) as conf:
        assert call("stop", "web", "shop:db", "web", "-c", conf) == 0
    assert stub.requests == [("stop_programs", name, "", True) for name in ("web", "shop:db")]
    assert capsys.readouterr().out == "web is stopped\nshop:db is stopped\n"


def test_a_failure_for_one_name_does_not_stop_the_others(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    def disable(name: str) -> bool:
        if name == "x:x":
            raise refused("BAD_NAME", "no process")
        return True

    stub = Stub(disable=disable)
    with serving(stub, tmp_path) as conf:
        assert call("disable", "x:x", "web:db", "-c", conf) == 1
    output = capsys.readouterr()
    assert output.out.startswith("web:db is disabled")
    assert output.err == "supvisors: no process\n"


def test_tail_labels_the_output_when_there_are_several_names(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    stub = Stub(tail_process=lambda name, *_: f"I am {name}", get_process_facts=running_on_beta)
    with serving(stub, tmp_path) as conf:
        assert call("tail", "web:a", "web:b", "--stdout", "-c", conf) == 0
        assert capsys.readouterr().out == "web:a@beta | I am web:a\nweb:b@beta | I am web:b\n"
        assert call("tail", "web:a", "--stdout", "-c", conf) == 0
        assert capsys.readouterr().out == "I am web:a\n"
        call("tail", "web:a", "web:b", "--json", "-c", conf)
    assert len(capsys.readouterr().out.splitlines()) == 2


def test_a_failure_for_a_single_name_raises_the_error(tmp_path: Path) -> None:
    stub = Stub(drain=refused("FAILED", "no master"))
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError, match="no master"):
        call("drain", "beta", "-c", conf)


def test_ctrl_c_skips_the_remaining_names() -> None:
    def interrupted(name: str) -> None:
        done.append(name)
        try:
            raise KeyboardInterrupt
        except KeyboardInterrupt:
            raise CommandError("stopped waiting") from None

    done: list[str] = []
    with pytest.raises(CommandError):
        for_each(["a", "b"], interrupted)
    assert done == ["a"]


COMMAND_NAMES = "start stop restart why tail enable disable drain undrain fence unfence absent"


@pytest.mark.parametrize("command_name", COMMAND_NAMES.split())
def test_usage_shows_that_the_command_accepts_several_names(
    command_name: str, capsys: pytest.CaptureFixture[str]
) -> None:
    call(command_name, "--help")
    usage = capsys.readouterr().out.partition("\n\n")[0]
    assert "..." in usage, usage
