"""`supvisors rules apply` installs one version of the rules on all hosts, in every topology."""

from __future__ import annotations

import base64
import json
import os
import signal
from pathlib import Path
from typing import Any, Final
from xmlrpc.client import Fault

import pytest

from tests.support.live.cluster import QUICK, LiveCluster, cluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import pid_of, programs, wait_copies
from tests.support.live.nats_setup import nats_options, servers
from tests.support.live.topologies import DIRECTORS, in_topology, run, wait_digest, warnings

pytestmark = pytest.mark.slow

RADIO: Final = "station:radio"
RULES: Final = """<root>
  <application name="station">
    <start_sequence>1</start_sequence>
    <program name="radio">
      <addresses>{host}</addresses>
      <start_sequence>1</start_sequence>
      <expected_loading>{loading}</expected_loading>
    </program>
  </application>
  <!-- {comment} -->
</root>
"""


def rules(loading: object, host: str = "beta", comment: str = "") -> str:
    return RULES.format(loading=loading, host=host, comment=comment)


def loading(hosts: LiveCluster, name: str) -> int | None:
    """Return the radio's loading in the rules of a host; a member would ask a director."""
    try:
        return int(
            hosts.by_name[name].rpc().supvisors.get_process_rules(RADIO)[0]["expected_loading"]
        )
    except Fault:
        return None


def apply_large_file(hosts: LiveCluster, caller: str) -> Any:
    """Preview and apply the first rules with the command line, and return the result."""
    file = hosts.directory / "new.xml"
    # Random text does not compress, so these rules exceed every limit on a single message.
    file.write_text(rules(1, caller, base64.b64encode(os.urandom(750_000)).decode()))
    preview = run(hosts, caller, "rules", "apply", file, "--dry-run")
    assert f"+ program {RADIO}: " in preview.stdout, preview.stderr
    assert f"start automatically: {RADIO}" in preview.stdout
    assert run(hosts, caller, "rules", "apply", file).returncode == 2  # no terminal to confirm
    assert set(hosts.status(caller)["rules"].values()) == {""}
    done = run(hosts, caller, "rules", "apply", file, "--yes", "--json")
    assert done.returncode == 0, done.stderr
    first = json.loads(done.stdout)["result"]
    assert first["hosts"] == dict.fromkeys(hosts.names, "applied")
    return first


@pytest.mark.long("live-long")
@pytest.mark.saturates
@pytest.mark.parametrize("topology", ["mesh", "star", "nats"])
def test_applied_rules_reach_every_host_and_survive_failures(tmp_path: Path, topology: str) -> None:
    with in_topology(tmp_path, topology, programs({"station": ("radio",)})) as hosts:
        hosts.start()
        master = hosts.status("alpha")["master"]
        caller, other = (name for name in DIRECTORS if name != master)

        first = apply_large_file(hosts, caller)
        wait_copies(hosts, RADIO, [caller])
        pid = pid_of(hosts, RADIO, caller)

        api = hosts.by_name[caller].rpc().supvisors
        with pytest.raises(Fault, match="bta is not a host"):
            api.apply_rules(rules(2, "bta"))
        if "far" in hosts.names:
            with pytest.raises(Fault, match="far is not allowed"):
                hosts.by_name["far"].rpc().supvisors.apply_rules(rules(2))
        wait_digest(hosts, first["digest"])

        # One host misses a change. It returns after the master has failed.
        away = "far" if "far" in hosts.names else other
        hosts.kill_host(away)
        hosts.wait_address(away, "SILENT", caller)
        second = api.apply_rules(rules(2, caller))
        assert second["hosts"][away] == "away"
        assert second["changes"] == [f"~ program {RADIO}: expected_loading 1 -> 2"]
        hosts.kill_host(master)
        hosts.start(away)
        wait_digest(hosts, second["digest"], *hosts.others(master))
        hosts.start(master)

        for name in hosts.names:
            hosts.signal_agent(name, signal.SIGKILL)
        wait_for(lambda: all(loading(hosts, name) == 2 for name in hosts.names), hosts.logs)
        wait_digest(hosts, second["digest"])
        wait_copies(hosts, RADIO, [caller])
        assert pid_of(hosts, RADIO, caller) == pid


def unapplied(hosts: LiveCluster, name: str) -> str:
    """Return the warnings on a host about rules files that differ from the active rules."""
    return "\n".join(hosts.warnings_with(name, "rules_file_not_applied"))


def test_a_local_rules_file_is_never_ignored_silently(tmp_path: Path) -> None:
    options = f"{QUICK}\nrules_file = %(here)s/rules.xml\nstate_dir = %(here)s/state"
    written = programs({"station": ("radio",)})
    with cluster(tmp_path, names=("alpha", "beta"), options=options, programs=written) as hosts:
        files = {name: tmp_path / name / "rules.xml" for name in hosts.names}
        for file in files.values():
            file.write_text(rules(1))
        hosts.start()
        beta = hosts.by_name["beta"].rpc().supvisors

        # The old files are outdated on purpose, and must not come back by default.
        beta.apply_rules(rules(2))
        assert not unapplied(hosts, "beta")
        with pytest.raises(Fault, match="older than the active rules"):
            beta.apply_rules()

        # An invalid edit changes nothing, and does not keep the agent from starting.
        files["beta"].write_text(rules("three"))
        with pytest.raises(Fault, match="three"):
            beta.apply_rules()
        hosts.by_name["beta"].ctl("restart", "supvisors")
        hosts.wait_operation()
        assert loading(hosts, "beta") == 2
        wait_for(lambda: str(files["beta"]) in unapplied(hosts, "alpha"), hosts.logs)

        # The untouched file of the other host causes no warning, and cannot undo the change.
        files["beta"].write_text(rules(3).replace("</root>", '<application name="new"/></root>'))
        assert "applied on alpha, beta" in run(hosts, "beta", "rules", "apply", "--yes").stdout
        assert "- application new" in run(hosts, "alpha", "rules", "apply", "--yes").stderr
        wait_for(lambda: not unapplied(hosts, "alpha"), hosts.logs)

        # The preview of an edited file shows what it would remove.
        files["alpha"].write_text("<root/>")
        preview = run(hosts, "alpha", "rules", "apply").stdout
        assert f"{files['alpha']} on alpha" in preview
        assert "including failover: station" in preview
        wait_for(lambda: str(files["alpha"]) in unapplied(hosts, "alpha"), hosts.logs)
        assert [loading(hosts, name) for name in hosts.names] == [3, 3]
        files["alpha"].unlink()
        wait_for(lambda: not unapplied(hosts, "alpha"), hosts.logs)


@pytest.mark.long("live-long")
def test_warns_in_nats_mode_if_the_rules_file_names_an_unknown_host(tmp_path: Path) -> None:
    (tmp_path / "rules.xml").write_text(rules(1, "bta"))
    with servers(tmp_path, 1) as nats_servers:
        options = f"{nats_options(nats_servers, 'alpha')}\nrules_file = {tmp_path}/rules.xml"
        with cluster(tmp_path, names=("alpha",), options=options) as hosts:
            hosts.start()
            (warning,) = hosts.warnings_with("alpha", "rules_host_unknown")
            assert "bta" in warning
            hosts.by_name["alpha"].rpc().supvisors.apply_rules(rules(1, "alpha"))
            assert not hosts.warnings_with("alpha", "rules_host_unknown")


CLASSIC_RULES: Final = """<root><application name="station"><start_sequence>1</start_sequence>
<operational_status>'radio' and any('lamp.*')</operational_status><programs>
<program name="radio"><reference>m</reference><identifiers>gpu, beta</identifiers></program>
<program pattern="lamp"><start_sequence>1</start_sequence></program>
</programs></application></root>"""
MODEL: Final = """<root><model name="m"><start_sequence>1</start_sequence>
<expected_loading>{}</expected_loading></model></root>"""


def test_classic_files_form_one_set_of_rules_that_can_be_stored(tmp_path: Path) -> None:
    options = f"{QUICK}\nrules_files = %(here)s/rules_*.xml\nstate_dir = %(here)s/state"
    written = programs({"station": ("radio", "lamp1", "lamp2")})
    with cluster(tmp_path, names=("alpha", "beta"), options=options, programs=written) as hosts:
        for name in hosts.names:
            (tmp_path / name / "rules_a.xml").write_text(CLASSIC_RULES)
            (tmp_path / name / "rules_b.xml").write_text(MODEL.format(1))
        hosts.start()
        wait_copies(hosts, RADIO, ["beta"])
        api = hosts.by_name["alpha"].rpc().supvisors

        def flags() -> tuple[bool, bool]:
            status = api.get_application_info("station")
            return status["major_failure"], status["minor_failure"]

        wait_for(lambda: api.get_application_info("station")["statename"] == "RUNNING", hosts.logs)
        assert flags() == (False, False)
        api.stop_process("station:lamp1")
        wait_for(lambda: flags() == (False, True), hosts.logs)
        api.stop_process("station:lamp2")
        wait_for(lambda: flags() == (True, False), hosts.logs)

        (tmp_path / "alpha" / "rules_b.xml").write_text(MODEL.format(2))
        assert api.apply_rules()["hosts"] == dict.fromkeys(hosts.names, "applied")
        assert str(tmp_path / "beta" / "rules_") not in warnings(hosts, "beta")
        assert str(tmp_path / "alpha" / "rules_b.xml") not in unapplied(hosts, "alpha")

        # The stored rules do not depend on the files.
        for file in (tmp_path / "beta").glob("rules_*.xml"):
            file.unlink()
        hosts.by_name["beta"].ctl("restart", "supvisors")
        hosts.wait_operation()
        (rule,) = hosts.by_name["beta"].rpc().supvisors.get_process_rules(RADIO)
        assert (rule["expected_loading"], rule["addresses"]) == (2, ["@gpu", "beta"])

        (tmp_path / "alpha" / "rules_b.xml").write_text(MODEL.format(3))
        files = (tmp_path / "alpha").glob("rules_*.xml")
        done = run(hosts, "beta", "rules", "apply", "--yes", *files)
        assert f"~ program {RADIO}: expected_loading 2 -> 3" in done.stdout, done.stderr
        assert loading(hosts, "alpha") == 3


def test_a_pair_keeps_its_latest_changes_if_the_outdated_host_boots_first(tmp_path: Path) -> None:
    options = f"{QUICK}\nstate_dir = %(here)s/state\nquorum = 1"
    written = programs({"station": ("radio", "mast")})
    with cluster(tmp_path, names=("alpha", "beta"), options=options, programs=written) as hosts:
        alpha, beta = hosts.by_name.values()
        hosts.start()
        alpha.rpc().supvisors.apply_rules(rules(1, "*"))
        beta.stop()
        latest = alpha.rpc().supvisors.apply_rules(rules(2, "*"))
        alpha.rpc().supvisors.stop_process(RADIO)
        alpha.rpc().supvisors.disable("station:mast")
        alpha.rpc().supvisors.drain("alpha")
        intents = hosts.status("alpha")["intents"]
        assert len(intents) == 3
        alpha.stop()

        hosts.start("beta")
        assert loading(hosts, "beta") == 1
        hosts.start("alpha")
        wait_digest(hosts, latest["digest"])
        wait_copies(hosts, RADIO, [])
        wait_for(lambda: hosts.status("beta")["intents"] == intents, hosts.logs)

        # Older rules can still be applied on purpose.
        beta.rpc().supvisors.apply_rules(rules(1, "*"))
        assert [loading(hosts, name) for name in hosts.names] == [1, 1]
