"""Hosts rotate their keys while their agents run, and no host is lost."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.cli.commands.key_files import export, import_keys
from supvisors.cli.commands.rotate import rotate
from supvisors.keys import KeyStore
from tests.support.live.cluster import QUICK, LiveCluster, cluster, now
from tests.support.live.harness import wait_for

pytestmark = pytest.mark.slow


def store(hosts: LiveCluster, name: str) -> KeyStore:
    return KeyStore(str(hosts.directory / name / "state"))


class Operator:
    """Calls the commands here, as starting each as a program would take most of the time."""

    def __init__(self, hosts: LiveCluster, capsys: pytest.CaptureFixture[str]) -> None:
        self._hosts = hosts
        self._capsys = capsys

    def hand_on(self, *names: str) -> None:
        """Import the exported keys of all hosts on these hosts."""
        self._capsys.readouterr()
        for name in self._hosts.names:
            export(self._conf(name))
        file = self._hosts.directory / "site.keys"
        lines = zip(self._hosts.names, self._capsys.readouterr().out.splitlines(), strict=True)
        file.write_text("".join(f"from={name} {line}\n" for name, line in lines))
        for name in names:
            import_keys(str(file), self._conf(name), replace=True)

    def rotate(self, name: str, *, make: bool = False) -> tuple[int, str]:
        """Run `keys rotate`, and return its exit status and output."""
        self._capsys.readouterr()
        return rotate(make, (), self._conf(name)), self._capsys.readouterr().out

    def _conf(self, name: str) -> str:
        return str(self._hosts.by_name[name].conf)


@pytest.mark.parametrize(
    "auto_fence", [pytest.param("false", marks=pytest.mark.long("live-long")), "true"]
)
def test_key_rotation_loses_no_host(
    tmp_path: Path, auto_fence: str, capsys: pytest.CaptureFixture[str]
) -> None:
    options = f"{QUICK}\nauto_fence = {auto_fence}\nstate_dir = %(here)s/state"
    with cluster(tmp_path, options=options) as hosts:
        operator = Operator(hosts, capsys)
        for name in hosts.names:
            store(hosts, name).init()
        operator.hand_on(*hosts.names)
        hosts.start()
        began = now()
        old = {name: store(hosts, name).public() for name in hosts.names}

        # one host, of which another does not know yet
        assert operator.rotate("alpha") == (1, "")
        operator.hand_on("beta")
        output = "beta   accepts the new key\ngamma  does not accept the new key yet\n"
        assert operator.rotate("alpha") == (1, output)
        assert store(hosts, "alpha").public() == old["alpha"]
        operator.hand_on("gamma")
        assert operator.rotate("alpha") == (
            0,
            output.replace("does not accept the new key yet", "accepts the new key"),
        )

        # then all at once
        for name in hosts.names:
            assert operator.rotate(name, make=True) == (0, "")
        operator.hand_on(*hosts.names)
        for name in hosts.names:
            status, output = operator.rotate(name)
            assert status == 0, output

        new = {name: store(hosts, name).public() for name in hosts.names}
        assert not set(old.values()) & set(new.values())
        # the old keys are forgotten as soon as they are not needed
        known = {name: {other: new[other] for other in hosts.others(name)} for name in hosts.names}
        wait_for(lambda: {n: store(hosts, n).peers() for n in hosts.names} == known, hosts.logs)
        wait_for(
            lambda: not any(store(hosts, name).pending_keys() for name in hosts.names), hosts.logs
        )
        for name in hosts.names:
            hosts.cause_events(name)
        assert hosts.lost_since(began) == [], hosts.logs()
        hosts.wait_consistent()
