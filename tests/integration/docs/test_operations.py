"""The commands in the operating guides exist, their procedures work, and all states are listed."""

from __future__ import annotations

import re
import shutil
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from supervisor.supervisorctl import DefaultControllerPlugin

from supvisors.bus import codec
from supvisors.cli.application import app
from supvisors.cli.command_table import load_command
from supvisors.cli.setup.web_setup import DEFAULT_PORT
from supvisors.domain.model import AddressState, SupvisorsState
from tests.support.cli.harness import run_in_new_interpreter
from tests.support.docs.pages import chapter
from tests.support.docs.shell import run
from tests.support.live.cluster import QUICK, LiveCluster
from tests.support.live.harness import LiveHost, serving, wait_for
from tests.support.live.managed import copies, managed, pid_of, programs, wait_copies
from tests.support.live.nats_setup import nats_options, servers
from tests.support.live.netkeys import make_keys
from tests.support.tree import ROOT

PROCEDURES = (
    ("operations.md", "Changing programs and options"),
    ("operations.md", "Backups"),
    ("operations.md", "When most hosts are down"),
    ("monitoring.md", "Monitor with a command"),
    ("install.md", "Upgrade"),
    ("configuration.md", "Apply a change"),
    ("deploy.md", "Ansible and other tools"),
    ("hosts-and-keys.md", "Set up a cluster with Ansible"),
)
TEXT = "".join(chapter(page, title) for page, title in PROCEDURES)
RULES = """<root><application name="shop"><start_sequence>1</start_sequence>
  <program pattern="_"><addresses>alpha</addresses><start_sequence>1</start_sequence></program>
</application></root>"""


def commands(program: str) -> list[list[str]]:
    """Return the arguments of each call of a program that the page shows."""
    found = re.findall(
        rf"(?:^|`|command: ){program} ([^`\n]+)", TEXT.replace("{{ etc }}", ""), re.M
    )
    return [line.split() for line in sorted(set(found))]


@pytest.mark.parametrize("words", commands("supvisors"), ids=" ".join)
def test_documented_supvisors_command_is_valid(words: list[str]) -> None:
    name, *rest = words
    command: Any = load_command(name)
    while rest and rest[0] in getattr(command, "commands", ()):
        command = command.commands[rest.pop(0)]
    assert not hasattr(command, "commands"), f"there is no {rest}"
    command.make_context(name, rest, **app.context_settings)


def test_documented_supervisorctl_commands_exist() -> None:
    for word, *_ in commands("supervisorctl"):
        assert hasattr(DefaultControllerPlugin, f"do_{word}")


def test_reference_has_a_row_for_every_state() -> None:
    rows = re.findall(r"^\| ([A-Z_]+) \|", chapter("monitoring.md", "States"), re.M)
    assert rows == [state.name for state in (*SupvisorsState, *AddressState)]


@pytest.mark.slow
@pytest.mark.long("live-long")
def test_playbook_deploys_one_copy_of_the_example(tmp_path: Path) -> None:
    (book,) = re.findall(r"^```yaml\n(.*?)^```$", TEXT, re.M | re.S)
    (tmp_path / "cluster.yml").write_text(book)
    # The tutorial's test runs the real programs, which need hosts of their own.
    shop = (ROOT / "examples/shop.conf").read_text()
    shop = re.sub(r"(?m)^(floating_address|user|stdout_logfile|readiness|liveness) .*", "", shop)
    (tmp_path / "shop.conf").write_text(re.sub("command = .*", "command = sleep 1000", shop))
    local = f"ansible_connection=local ansible_python_interpreter={sys.executable}"
    with managed(tmp_path, "<root/>", QUICK, "[include]\nfiles = conf.d/*.conf\n") as hosts:
        lines = [f"{name} {local}" for name in hosts.by_name]
        (tmp_path / "hosts").write_text("\n".join(["[supvisors]", *lines]))
        hosts.start()
        hosts.wait_operation()
        etc = f"etc={tmp_path}/{{{{inventory_hostname}}}}"
        words = ("-i", "hosts", "cluster.yml", "--tags", "programs", "-e", etc)
        status, output = run(tmp_path, "ansible-playbook", *words)
        assert status == 0, output
        assert "changed=2" in output
        (home,) = copies(hosts, "shop:redis")
        assert copies(hosts, "shop:web") == copies(hosts, "shop:worker") == [home]
        assert not copies(hosts, "shop:report")


def test_playbook_enables_the_web_ui_with_sign_in() -> None:
    assert f"http_port = {DEFAULT_PORT}\n" in TEXT


@pytest.mark.slow
@pytest.mark.parametrize("engine", ["mesh", "nats"])
@pytest.mark.long("live-long")
def test_program_moves_during_a_host_by_host_upgrade(tmp_path: Path, engine: str) -> None:
    with ExitStack() as stack:
        options = QUICK
        if engine == "nats":
            options = nats_options(stack.enter_context(servers(tmp_path)), "alpha, beta, gamma")
        rules = RULES.replace("alpha", "*")
        written = programs({"shop": ("a_web",)})
        hosts = stack.enter_context(managed(tmp_path, rules, options, written))
        for host in hosts.by_name.values():
            host.install("98.0")
        hosts.start()
        master = hosts.wait_consistent()["master"]
        wait_for(lambda: copies(hosts, "shop:a_web"), hosts.logs)

        for name in [*hosts.others(master), master]:
            assert hosts.status(name)["master"] == master
            upgrade(hosts, name)
            assert has_version_warning(hosts, name) == (name != master)


@pytest.mark.slow
@pytest.mark.parametrize("engine", ["mesh", "star", "nats"])
@pytest.mark.long("live-long")
def test_programs_keep_running_while_the_bus_version_changes(tmp_path: Path, engine: str) -> None:
    old = codec.VERSION
    new = codec.VERSION + 1
    with ExitStack() as stack:
        options = topology_options(engine, tmp_path, stack)
        rules = RULES.replace("alpha", "*")
        written = programs({"shop": ("a_web",)})
        hosts = stack.enter_context(managed(tmp_path, rules, options, written))
        for host in hosts.by_name.values():
            host.install("98.0")
        hosts.start()
        hosts.wait_consistent()
        (home,) = wait_for(lambda: copies(hosts, "shop:a_web"), hosts.logs)
        pid = pid_of(hosts, "shop:a_web", home)
        forgotten = hosts.others("alpha", home)[-1]

        def wait_rejected(at: str, peer: str, theirs: int, ours: int) -> None:
            error = (
                f"messages from {peer} are rejected because it uses bus version {theirs} "
                f"and {at} uses bus version {ours}. Hint: "
            )
            command = ("supvisors", "status", "--check", "-c", str(hosts.by_name[at].conf))
            wait_for(lambda: error in hosts.by_name[at].agent_log(), hosts.logs)
            wait_for(lambda: error in run(tmp_path, *command)[1], hosts.logs)

        for host in hosts.by_name.values():
            host.ctl("stop", "supvisors")
        for name in hosts.others(forgotten):
            install_bus_version(hosts.by_name[name], new)
        for host in hosts.by_name.values():
            host.ctl("start", "supvisors")
        wait_rejected("alpha", forgotten, old, new)
        wait_rejected(forgotten, "alpha", new, old)

        mismatch = "bus version"
        assert mismatch in str(hosts.status("alpha")["warnings"])
        install_bus_version(hosts.by_name[forgotten], new)
        hosts.by_name[forgotten].ctl("restart", "supvisors")
        hosts.wait_operation()
        wait_for(lambda: mismatch not in str(hosts.status("alpha")["warnings"]), hosts.logs)
        assert (copies(hosts, "shop:a_web"), pid_of(hosts, "shop:a_web", home)) == ([home], pid)


def topology_options(engine: str, directory: Path, stack: ExitStack) -> str:
    """Return the options of a topology. If it needs NATS servers, start them on `stack`."""
    if engine == "star":
        return f"{QUICK}\ncluster = star\ndirectors = alpha"
    if engine == "nats":
        return nats_options(stack.enter_context(servers(directory)), "alpha, beta, gamma")
    return QUICK


def install_bus_version(host: LiveHost, version: int) -> None:
    """Change the bus version in the package that `LiveHost.install` has given to a host."""
    bus = host.module_path("supvisors") / "bus"
    source = Path(codec.__file__)
    bus.unlink()
    shutil.copytree(source.parent, bus, ignore=shutil.ignore_patterns("codec.*"))
    (bus / source.name).write_text(
        source.read_text().replace(
            f"VERSION: Final = {codec.VERSION}\n", f"VERSION: Final = {version}\n"
        )
    )


def upgrade(hosts: LiveCluster, name: str) -> None:
    """Perform the five upgrade steps that the page describes."""
    host = hosts.by_name[name]
    (other, _) = hosts.others(name)

    def run_supvisors(at: str, *words: str) -> str:
        status, output = run(
            hosts.directory, "supvisors", *words, "-c", str(hosts.by_name[at].conf)
        )
        assert status == 0, output
        return output

    def restart() -> str:
        *_, wanted, _ = run_supvisors(other, "cluster", "versions", name).split()
        return wanted

    run_supvisors(other, "drain", name)
    (moved,) = copies(hosts, "shop:a_web")
    pid = pid_of(hosts, "shop:a_web", moved)
    assert moved != name
    host.install("99.0")
    # The command must belong to the new version too, as it does on a real host.
    path = host.environment["PYTHONPATH"]
    checked = run_in_new_interpreter("check", "-c", host.conf, PYTHONPATH=path)
    assert checked.returncode == 0, checked.stdout + checked.stderr
    assert restart() == "supervisord"
    host.stop()
    hosts.start(name)
    hosts.wait_consistent()
    assert restart() == "-"
    run_supvisors(other, "undrain", name)
    assert (copies(hosts, "shop:a_web"), pid_of(hosts, "shop:a_web", moved)) == ([moved], pid)


def has_version_warning(hosts: LiveCluster, name: str) -> bool:
    return any("98.0" in each for each in hosts.status(name)["warnings"])


def back_up(root: Path, command: str) -> None:
    """Run `tar`, and repeat it as documented if a file has changed, which gives status 1."""

    def is_complete() -> bool:
        status, output = run(root, "sh", "-c", command)
        assert status in (0, 1), output
        return status == 0

    wait_for(is_complete, "a complete archive")


@pytest.mark.slow
def test_restored_cluster_keeps_its_keys_and_manual_stops(tmp_path: Path) -> None:
    (backup,) = re.findall(r"^\(umask .*\)$", TEXT, re.M)
    names = ("alpha", "beta")
    written = programs({"shop": ("a_db", "a_web")})
    with managed(tmp_path, RULES, "", written, names=names) as hosts:
        make_keys(tmp_path, names)
        for name in names:  # the directory of a host stands for its root
            root = tmp_path / name
            (root / "var" / "lib").mkdir(parents=True)
            (root / "state").rename(root / "var" / "lib" / "supvisors")
            hosts.write(name, names, f"{hosts.options}\nstate_dir = {root}/var/lib/supvisors")
            (root / "etc" / "supervisor").mkdir(parents=True)
            hosts.by_name[name].conf.rename(root / "etc" / "supervisor" / "supervisord.conf")
            hosts.by_name[name].conf.symlink_to("etc/supervisor/supervisord.conf")
        hosts.start()
        wait_copies(hosts, "shop:a_web", ["alpha"])
        hosts.by_name["beta"].rpc().supvisors.stop_process("shop:a_web", True)
        for name in names:
            back_up(tmp_path / name, backup.replace("-C /", "-C ."))
        hosts.kill_host(*names)
        for name in names:
            root = tmp_path / name
            shutil.rmtree(root / "etc")
            shutil.rmtree(root / "var")
            assert (root / "supvisors.tar.gz").stat().st_mode & 0o077 == 0
            assert run(root, "tar", "-xpzf", "supvisors.tar.gz") == (0, "")
        hosts.start()
        wait_copies(hosts, "shop:a_db", ["alpha"])
        assert hosts.by_name["alpha"].info("shop:a_web")["start"] == 0
        assert [each["wanted"] for each in hosts.status("beta")["intents"]].count("stopped") == 1


@pytest.mark.slow
def test_programs_run_after_the_documented_uninstall(tmp_path: Path) -> None:
    with serving(tmp_path, "[program:radio]\ncommand = sleep 1000\n") as host:
        host.stop()
        (tmp_path / "gone").mkdir()
        (tmp_path / "gone" / "supvisors.py").write_text("raise ImportError")
        host.environment["PYTHONPATH"] = str(tmp_path / "gone")
        host.launch()
        assert host.wait_ended() != 0, "the configuration still names the plugin"
        sections = re.split(r"^(?=\[)", host.conf.read_text(), flags=re.M)
        host.conf.write_text("".join(s for s in sections if "supvisors" not in s.partition("]")[0]))
        host.start(ready=False)
        host.wait_state("radio", "RUNNING")
        assert host.states() == {"radio:radio": "RUNNING"}
