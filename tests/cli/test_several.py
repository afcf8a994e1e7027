"""Several names: each is done, and each is told of."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.cli.application import app
from supvisors.cli.command_table import command_of
from supvisors.cli.errors import CommandError
from tests.cli.stub import Stub, refused, serving


def call(*words: str) -> object:
    """Run a command as the command line does, in this very process."""
    return app(list(words), prog_name="supvisors", standalone_mode=False)


def test_each_is_done_and_told_of(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    stub = Stub()
    with serving(stub, tmp_path) as conf:
        assert call("stop", "web", "shop:db", "web", "-c", conf) == 0
    assert stub.requests == [("stop_application", "web", True), ("stop_process", "shop:db", True)]
    assert capsys.readouterr().out == "web is stopped\nshop:db is stopped\n"


def test_one_that_fails_keeps_no_other_from_it(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    def disable(name: str) -> bool:
        if name == "x:x":
            raise refused("BAD_NAME", "no process")
        return True

    stub = Stub(disable=disable)
    with serving(stub, tmp_path) as conf:
        assert call("disable", "x:x", "web:db", "-c", conf) == 1
    said = capsys.readouterr()
    assert said.out.startswith("web:db is disabled")
    assert (
        said.err
        == "supvisors: no program or application is named 'x:x'; known: web:db, web:front\n"
    )


def test_whose_output_it_is(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with serving(Stub(tail_process=lambda name, *_: f"I am {name}"), tmp_path) as conf:
        assert call("tail", "web:a", "web:b", "-c", conf) == 0
        assert capsys.readouterr().out == "==> web:a <==\nI am web:a\n==> web:b <==\nI am web:b\n"
        assert call("tail", "web:a", "-c", conf) == 0
        assert capsys.readouterr().out == "I am web:a\n"
        call("tail", "web:a", "web:b", "--json", "-c", conf)
    assert len(capsys.readouterr().out.splitlines()) == 2


def test_one_alone_fails_as_ever(tmp_path: Path) -> None:
    stub = Stub(drain=refused("FAILED", "no master"))
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError, match="no master"):
        call("drain", "beta", "-c", conf)


def test_who_waits_no_longer_wants_no_others() -> None:
    def interrupted(name: str) -> None:
        done.append(name)
        try:
            raise KeyboardInterrupt
        except KeyboardInterrupt:
            raise CommandError("stopped waiting") from None

    from supvisors.cli.remote.names import NameArgument
    from supvisors.cli.remote.several import several

    interrupted.__annotations__["name"] = NameArgument
    done: list[str] = []
    with pytest.raises(CommandError):
        several(interrupted)(name=["a", "b"])
    assert done == ["a"]


VERBS = "start stop restart why facts tail enable disable drain undrain fence unfence absent"


@pytest.mark.parametrize("verb", VERBS.split())
def test_who_takes_several(verb: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert command_of(verb).__name__ == verb  # type: ignore[union-attr]
    call(verb, "--help")
    usage = capsys.readouterr().out.partition("\n\n")[0]
    assert "..." in usage, usage
