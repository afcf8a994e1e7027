"""Root works on the keys of the agent's user with that user's rights: whatever he puts in the place
of his files, between any two calls, he gets no file of root."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from supvisors.cli.conf.key_target import KeyTarget, key_target_of
from supvisors.cli.conf.owner import Owner, acting_as, make_for
from supvisors.cli.errors import CommandError
from tests.cli.harness import BASE, write
from tests.intruder import NOBODY, between_calls, common_directory, run_as_nobody

pytestmark = pytest.mark.needs("root")

OWNER = Owner(NOBODY.pw_uid, NOBODY.pw_gid, (NOBODY.pw_gid,))
#: So many calls that name a file are made at the most: he acts from each of them on.
CALLS = 20


@pytest.fixture
def common() -> Iterator[Path]:
    with common_directory() as directory:
        yield directory


@pytest.fixture
def site(common: Path) -> KeyTarget:
    section = "[supvisors]\nstate_dir = %(here)s/state\nuser = nobody\n"
    return key_target_of(str(write(common, f"{BASE}{section}")))


@pytest.fixture
def vault(common: Path) -> Path:
    """A directory of root that all may look into."""
    (common / "vault").mkdir(0o755)
    (common / "vault" / "self").write_text("root's")
    return common / "vault"


def content(vault: Path) -> dict[str, tuple[int, str]]:
    found = {path.name: (path.stat().st_uid, path.read_text()) for path in vault.iterdir()}
    return {"": (vault.stat().st_uid, ""), **found}


@pytest.mark.parametrize(
    "attack",
    [
        "rm -rf {state}; ln -s {vault} {state}",
        "mkdir -m 755 {state}; rm -rf {state}/keys; ln -s {vault} {state}/keys",
        "mkdir -p {state}/keys; rm -rf {state}/keys/peers; ln -s {vault} {state}/keys/peers",
        "mkdir -p {state}/keys; ln -sf {vault}/self {state}/keys/self",
        "mkdir -p {state}/keys; ln -sf {vault}/self {state}/keys/.self.new",
    ],
)
def test_keys_of_another_user_cost_no_file_of_root(
    site: KeyTarget, vault: Path, attack: str
) -> None:
    state = site.settings.state_dir
    before = content(vault)
    for passed in range(CALLS):
        acting = between_calls(attack.format(state=state, vault=vault), passed)
        with suppress(CommandError), acting, site.open(makes=True) as store:
            store.init()
        assert content(vault) == before
        assert os.geteuid() == 0
        run_as_nobody(f"rm -rf {state}")


def test_we_are_ourselves_again_after_an_error() -> None:
    before = os.getgroups()
    with acting_as(OWNER):
        assert Owner(os.geteuid(), os.getegid(), tuple(os.getgroups())) == OWNER
    with pytest.raises(PermissionError), acting_as(OWNER):
        os.listdir("/proc/1/fd")
    assert (os.geteuid(), os.getegid(), os.getgroups()) == (0, 0, before)


def test_a_directory_is_made_for_him_where_only_root_may(common: Path) -> None:
    common.chmod(0o755)
    make_for(OWNER, str(common / "a" / "state"))
    assert (common / "a").stat().st_uid == 0
    assert (common / "a" / "state").stat().st_uid == NOBODY.pw_uid
    make_for(OWNER, str(common / "a" / "state"))


def test_where_he_may_write_he_makes_it_himself(common: Path) -> None:
    run_as_nobody(f"mkdir {common}/his")
    make_for(OWNER, str(common / "his" / "state"))
    assert os.listdir(common / "his") == []
