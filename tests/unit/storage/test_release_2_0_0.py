"""An upgraded cluster continues with the state files and backups that release 2.0.0 wrote.

The agents of that release wrote the files in `release_2_0_0/`. Never edit or regenerate them. An
operator had applied `rules.xml`, and had moved the application from alpha to beta.
"""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.support.live.managed import managed, pid_of, programs, wait_copies
from tests.unit.storage.test_release_1_0_0 import run_supvisors

FILES = Path(__file__).with_name("release_2_0_0")
NAMES = ("alpha", "beta")


@pytest.mark.slow
def test_application_keeps_its_host_and_its_rules_count_as_applied(tmp_path: Path) -> None:
    rules = (FILES / "rules.xml").read_text()
    written = programs({"shop": ("web", "worker")})
    with managed(tmp_path, rules, written=written, names=NAMES) as hosts:
        for name in NAMES:
            state_dir = shutil.copytree(FILES / name, tmp_path / name / "state")
            for path in state_dir, *state_dir.iterdir():
                path.chmod(0o700 if path.is_dir() else 0o600)
        hosts.start()
        for namespec in ("shop:web", "shop:worker"):
            wait_copies(hosts, namespec, ["beta"])
        pid = pid_of(hosts, "shop:web", "beta")
        assert not list(tmp_path.rglob("*damaged*"))

        alpha = hosts.by_name["alpha"]
        assert "rules.xml" not in str(hosts.status("alpha")["warnings"])
        run_supvisors(alpha, "cluster", "restore", FILES / "backup.json", "--yes", "--force")
        applied = alpha.rpc().supvisors.apply_rules(rules, "rules.xml", False)
        assert (applied["changes"], applied["hosts"]) == ([], dict.fromkeys(NAMES, "applied"))
        assert pid_of(hosts, "shop:web", "beta") == pid
