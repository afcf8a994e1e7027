"""Root accesses the keys of the agent's user with that user's privileges.

Whatever that user substitutes for the files between two system calls, root's files stay untouched.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from supvisors.cli.setup.key_target import KeyTarget, key_target_of
from supvisors.cli.setup.owner import Owner, acting_as, create_directory_for
from supvisors.client.errors import CommandError
from tests.support.cli.harness import BASE, write
from tests.support.intruder import NOBODY, between_calls, common_directory, run_as_nobody

pytestmark = pytest.mark.needs("root")

OWNER = Owner(NOBODY.pw_uid, NOBODY.pw_gid, (NOBODY.pw_gid,))
#: The maximum number of file system calls. The attack is tried from each of them on.
CALLS = 20


@pytest.fixture
def common() -> Iterator[Path]:
    with common_directory() as directory:
        yield directory


@pytest.fixture
def target(common: Path) -> KeyTarget:
    section = "[supvisors]\nstate_dir = %(here)s/state\nuser = nobody\n"
    return key_target_of(str(write(common, f"{BASE}{section}")))


@pytest.fixture
def vault(common: Path) -> Path:
    """A world-readable directory owned by root."""
    (common / "vault").mkdir(0o755)
    (common / "vault" / "self").write_text("root's")
    return common / "vault"


def content(vault: Path) -> dict[str, tuple[int, str]]:
    found = {path.name: (path.stat().st_uid, path.read_text()) for path in vault.iterdir()}
    return {"": (vault.stat().st_uid, ""), **found}


@pytest.mark.slow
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
def test_a_symlink_race_by_the_agents_user_cannot_change_roots_files(
    target: KeyTarget, vault: Path, attack: str
) -> None:
    state = target.settings.state_dir
    before = content(vault)
    for passed in range(CALLS):
        acting = between_calls(attack.format(state=state, vault=vault), passed)
        with suppress(CommandError), acting, target.open(create=True) as store:
            store.init()
        assert content(vault) == before
        assert os.geteuid() == 0
        run_as_nobody(f"rm -rf {state}")


def test_acting_as_restores_the_identity_after_an_error() -> None:
    before = os.getgroups()
    with acting_as(OWNER):
        assert Owner(os.geteuid(), os.getegid(), tuple(os.getgroups())) == OWNER
    with pytest.raises(PermissionError), acting_as(OWNER):
        os.listdir("/proc/1/fd")
    assert (os.geteuid(), os.getegid(), os.getgroups()) == (0, 0, before)


def test_root_creates_the_state_directory_if_the_agents_user_cannot_create_it(common: Path) -> None:
    common.chmod(0o755)
    create_directory_for(OWNER, str(common / "a" / "state"))
    assert (common / "a").stat().st_uid == 0
    assert (common / "a" / "state").stat().st_uid == NOBODY.pw_uid
    create_directory_for(OWNER, str(common / "a" / "state"))


def test_root_does_not_create_the_state_directory_if_the_agents_user_can_create_it(
    common: Path,
) -> None:
    run_as_nobody(f"mkdir {common}/his")
    create_directory_for(OWNER, str(common / "his" / "state"))
    assert os.listdir(common / "his") == []
