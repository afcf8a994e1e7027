"""The package is installed, upgraded and removed beside a running Debian supervisord.

A test that changes its host gets a new one. The others share one.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from supvisors.cli.command_table import COMMANDS
from tests.support.debian.hosts import (
    MARKS,
    NEXT_VERSION,
    Host,
    built_package,
    debian_hosts,
    next_package,
)
from tests.support.lock_file import entries

pytestmark = MARKS

MAIN = "/etc/supervisor/supervisord.conf"
GENERATED = "/etc/supervisor/conf.d/supvisors.conf"
PRIVATE_PYTHON = "/usr/lib/supvisors/bin/python"
CTL_PLUGIN = """
[ctlplugin:supvisors]
supervisor.ctl_factory = supvisors.supervisorctl:make_supvisors_controller_plugin
"""
RPC_INTERFACE = """
[rpcinterface:supvisors]
supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface
"""
IMPORT_ALL = """
import importlib, pathlib, supvisors
top = pathlib.Path(supvisors.__file__).parent
for file in top.rglob("[!_]*.py"):
    importlib.import_module(".".join(file.relative_to(top.parent).with_suffix("").parts))
"""
#: Prints the object that Supervisor finds for each name in argv, or the type of the error.
RESOLVE = """
import sys, supervisor.options
for name in sys.argv[1:]:
    try:
        print(supervisor.options.Options().import_spec(name))
    except Exception as error:
        print(type(error))
"""
#: Prints the file of each module in argv that the interpreter can find.
LOCATE = """
import importlib.util, json, os, sys
specs = {name: importlib.util.find_spec(name) for name in sys.argv[1:]}
print(json.dumps({name: os.path.realpath(spec.origin) for name, spec in specs.items() if spec}))
"""


@contextmanager
def host_with_supervisor(directory: Path) -> Iterator[Host]:
    """Yield a host whose supervisord runs one program, and has not seen Supvisors."""
    with debian_hosts(directory, ["alpha"]) as hosts:
        host = hosts["alpha"]
        host.write("current.deb", built_package().read_bytes())
        host.write("/etc/supervisor/conf.d/worker.conf", "[program:worker]\ncommand = sleep 9999\n")
        host.run("apt install -y --no-install-recommends supervisor python3-psutil")
        wait_for_worker(host)
        yield host


def add_supvisors(host: Host) -> None:
    """Install the package, and load its plugins into the running supervisord."""
    host.run("apt install -y ./current.deb")
    host.run("supvisors init --reload --yes")
    host.run(f"cat >> {MAIN}", stdin=CTL_PLUGIN.encode())
    host.run("supvisors check; supervisorctl update")
    host.wait_for("supvisors status --check && curl --silent --fail http://127.0.0.1:65080/")
    wait_for_worker(host)


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    with host_with_supervisor(tmp_path) as host:
        yield host


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    """A host on which Supvisors runs."""
    with host_with_supervisor(tmp_path_factory.mktemp("installed")) as host:
        host.run("apt install -y --no-install-recommends zsh fish")
        host.run("touch /usr/lib/python3/dist-packages/debconf.py")
        add_supvisors(host)
        yield host


def wait_for_worker(host: Host, other_than: str = "none") -> None:
    host.wait_for(f"supervisorctl status worker | grep RUNNING | grep -v 'pid {other_than},'")


def pids(host: Host, *programs: str) -> list[str]:
    """Return the pids of supervisord, the worker and these programs."""
    found = [host.run(f"supervisorctl pid {name}") for name in ("", "worker", *programs)]
    assert all(int(pid) for pid in found)
    return found


def reload(host: Host) -> None:
    supervisord, worker = pids(host)
    host.run("supervisorctl reload")
    wait_for_worker(host, other_than=worker)
    assert pids(host)[0] == supervisord


def configuration(host: Host) -> str:
    """Return the path, mode, owner and content of each of Supervisor's configuration files."""
    # Replacing a file can change its position in the directory, and so in the output of `find`.
    paths = " ".join(sorted(host.run("find /etc/supervisor -type f").split()))
    return host.run(f"find {paths} -printf '%p %m %u\n' -exec cat {{}} ';'")


def oom_policy(host: Host) -> str:
    return host.run("systemctl show supervisor --property OOMPolicy --value")


def locate(host: Host, python: str, *modules: str) -> dict[str, str]:
    return dict(json.loads(host.run(f"{python} - {' '.join(modules)}", stdin=LOCATE.encode())))


def test_installing_restarts_nothing_and_changes_no_configuration(host: Host) -> None:
    before = pids(host), configuration(host)
    host.run("apt install -y ./current.deb")
    assert (pids(host), configuration(host)) == before
    assert host.run("dpkg --verify supervisor | grep -v /usr/share/ || true") == ""


def test_the_running_supervisord_is_not_stopped_for_a_program_that_is_out_of_memory(
    host: Host,
) -> None:
    host.run("apt install -y ./current.deb")
    # The test hosts may lack the memory controller, without which systemd notices no such kill.
    assert oom_policy(host) == "continue"


def test_needrestart_only_lists_a_supervisord_with_an_outdated_library(host: Host) -> None:
    host.run("apt install -y --no-install-recommends ./current.deb needrestart")
    before = pids(host)
    host.run("cd /usr/lib/*-linux-gnu && f=$(realpath libz.so.1) && cp $f $f.new && mv $f.new $f")
    assert "supervisor.service" in host.run("needrestart -l -r a 2>&1")
    assert pids(host) == before


def test_a_reload_loads_the_plugin_into_the_supervisord_that_was_running(host: Host) -> None:
    supervisord, _ = pids(host)
    add_supvisors(host)
    host.run("test -s /var/log/supervisor/supvisors.log")
    assert pids(host)[0] == supervisord
    assert "alpha" in host.run("supervisorctl smaster")
    assert "RUNNING" in host.run("supvisorsctl sstatus worker")
    assert "ADDRESS" in host.run("supvisors-ip --help")


def test_system_python_and_bundled_python_do_not_see_each_others_libraries(installed: Host) -> None:
    modules = ("supervisor", "psutil", "zmq", "click", "lxml", "textual", "nats", "debconf")
    system = locate(installed, "/usr/bin/python3", *modules)
    private = locate(installed, PRIVATE_PYTHON, *modules)
    assert system.keys() == {"supervisor", "psutil", "debconf"}
    assert all(file.startswith("/usr/lib/python3/dist-packages/") for file in system.values())
    assert private.pop("supervisor") == system["supervisor"]
    assert private.keys() == set(modules) - {"supervisor", "debconf"}
    assert all(file.startswith("/usr/lib/supvisors/") for file in private.values())

    supervisord, _, agent, server = pids(installed, "supvisors", "supvisors_http")
    assert "/usr/lib/supvisors" not in installed.run(f"cat /proc/{supervisord}/maps")
    for pid in agent, server:
        assert installed.run(f"ps -ww -o args= {pid}").startswith(f"{PRIVATE_PYTHON} ")
        assert "dist-packages" not in installed.run(f"cat /proc/{pid}/maps")


def test_every_module_and_native_library_finds_its_dependencies(installed: Host) -> None:
    assert installed.run(f"{PRIVATE_PYTHON} -I -", stdin=IMPORT_ALL.encode(), user="admin") == ""
    libraries = installed.run("find /usr/lib/supvisors -name '*.so' -exec ldd {} +")
    assert "libzmq" in libraries
    assert "not found" not in libraries


def test_both_pythons_resolve_the_name_of_a_plugin_alike(installed: Host) -> None:
    names = "os:getcwd 'os : path.sep' sys os.getcwd os:missing missing:name os:a:b ''"
    system, private = (
        installed.run(f"{python} - {names}", stdin=RESOLVE.encode())
        for python in ("/usr/bin/python3", PRIVATE_PYTHON)
    )
    assert private == system


def test_the_package_requires_the_python_that_it_was_built_for(installed: Host) -> None:
    minor = int(installed.run("python3 -c 'import sys; print(sys.version_info.minor)'"))
    assert installed.run("ls /usr/lib/supvisors/lib") == f"python3.{minor}"
    depends = installed.run("dpkg-deb --field current.deb Depends").split(", ")
    assert {f"python3 (>= 3.{minor})", f"python3 (<< 3.{minor + 1})"} <= set(depends)


def test_the_bytecode_in_the_package_is_used(installed: Host) -> None:
    log = installed.run(f"{PRIVATE_PYTHON} -v /usr/bin/supvisors --help", user="admin")
    assert "supvisors/cli/__pycache__/__init__" in log
    assert "bytecode is stale" not in log
    assert installed.run("dpkg --verify supvisors-ng") == ""


def test_the_manual_page_describes_every_command(installed: Host) -> None:
    page = installed.run("MANWIDTH=200 man --warnings supvisors", user="admin")
    assert page.startswith("SUPVISORS(1)")
    assert "warning: " not in installed.run("MANWIDTH=200 man --warnings supvisors > /dev/null")
    assert [name for name in COMMANDS if f"\n   supvisors {name} " not in page] == []
    assert "--dry-run" in page


def test_bash_zsh_and_fish_complete_commands(installed: Host) -> None:
    bash = """
        source /usr/share/bash-completion/bash_completion; __load_completion supvisors
        COMP_WORDS=(supvisors undr); COMP_CWORD=1
        $(complete -p supvisors | grep -o '_supvisors[a-z_]*') supvisors; echo $COMPREPLY
    """
    zsh = """
        autoload compinit; compinit -D; _describe() { print -r -- ${(P)3} }
        words=(supvisors undr); CURRENT=2; $_comps[supvisors]
    """
    assert installed.run("bash", stdin=bash.encode()) == "undrain"
    assert "undrain" in installed.run("zsh", stdin=zsh.encode())
    assert "undrain" in installed.run("fish -c 'complete --do-complete \"supvisors undr\"'")


def test_the_package_has_the_licences_and_the_units(installed: Host) -> None:
    text = installed.run("cat /usr/share/doc/supvisors-ng/copyright").lower().replace("_", "-")
    bundled = entries().keys() - {"supervisor"}
    assert [name for name in bundled if f"=\n{name} " not in text] == []
    assert "preact" in text
    units = installed.run("ls /usr/share/doc/supvisors-ng/examples")
    assert units.split() == ["nats-server.service", "supervisord.service"]


def test_an_upgrade_restarts_nothing_and_reports_the_old_plugin(host: Host, tmp_path: Path) -> None:
    add_supvisors(host)
    host.write("next.deb", next_package(tmp_path).read_bytes())

    before = pids(host, "supvisors", "supvisors_http"), configuration(host)
    assert "supvisors cluster versions" in host.run("apt install -y ./next.deb")
    assert (pids(host, "supvisors", "supvisors_http"), configuration(host)) == before
    assert NEXT_VERSION in host.run("supvisors version")
    assert '"restart": "supervisord"' in host.run("supvisors cluster versions --json")

    # A new agent starts beside the old plugin, and a restart brings both up to date.
    host.run("supervisorctl restart supvisors")
    host.wait_for("supvisors status --all | grep OPERATION")
    assert pids(host) == before[0][:2]
    host.run("systemctl restart supervisor")
    host.wait_for("""supvisors cluster versions --json | grep '"restart": ""'""")
    wait_for_worker(host)


def test_removal_is_refused_if_a_file_is_read_only(host: Host) -> None:
    add_supvisors(host)
    before = pids(host, "supvisors"), configuration(host)
    host.run(f"mount --bind -o ro {GENERATED} {GENERATED}")
    status, output = host.attempt("apt remove -y supvisors-ng")
    host.run(f"umount {GENERATED}")
    assert status != 0
    assert GENERATED in output
    assert "read-only" in output
    assert (pids(host, "supvisors"), configuration(host)) == before
    assert host.run("dpkg-query -W -f '${db:Status-Status}' supvisors-ng") == "installed"


def test_removal_keeps_the_programs_and_reinstalling_restores_supvisors(host: Host) -> None:
    add_supvisors(host)
    before = pids(host), configuration(host)
    output = host.run("apt remove -y supvisors-ng")
    assert GENERATED in output
    assert MAIN in output
    assert pids(host) == before[0]
    assert oom_policy(host) == "stop"
    assert "supvisors" not in host.run("ps -eww -o args; supervisorctl status")

    assert GENERATED in host.run("apt install -y ./current.deb")
    assert (pids(host), configuration(host)) == before
    host.run("supervisorctl update")
    host.wait_for("supvisors status --check")
    assert pids(host) == before[0]


def test_apt_purge_keeps_the_keys_and_supervisord_can_still_reload_and_start(host: Host) -> None:
    add_supvisors(host)
    host.run("python3 -O -c 'import supvisors.plugin'")  # writes bytecode that dpkg does not know
    keys = host.run("find /var/lib/supvisors/keys -type f -exec sha256sum {} +")
    before = pids(host)
    assert "secret key" in host.run("apt purge -y supvisors-ng")
    assert pids(host) == before
    assert host.run("find /usr -iname '*supvisors*'") == ""
    assert host.run("find /var/lib/supvisors/keys -type f -exec sha256sum {} +") == keys != ""
    reload(host)
    assert "supvisors" not in host.run("supervisorctl status")
    host.run("systemctl restart supervisor")
    wait_for_worker(host)


def test_removal_finds_hand_written_sections_of_a_stopped_supervisord(host: Host) -> None:
    host.run("apt install -y ./current.deb; systemctl stop supervisor")
    host.run(f"cat >> {MAIN}", stdin=RPC_INTERFACE.encode())
    assert MAIN in host.run("apt remove -y supvisors-ng")
    host.run("systemctl start supervisor")
    wait_for_worker(host)


def test_installing_and_removing_ignore_a_process_that_poses_as_a_supervisord(host: Host) -> None:
    """A waiting `su` belongs to root, but has its caller's command line and environment."""
    home = "/home/admin"
    files = {
        "supervisord.conf": f"[supervisorctl]{RPC_INTERFACE}",
        "sitecustomize.py": "open('/written-by-root', 'w')",
    }
    for name, text in files.items():
        host.run(f"cat > {home}/{name}", stdin=text.encode(), user="admin")
    pose = f"sleep 600 | PYTHONPATH={home} exec -a /usr/bin/python3 su root supervisord"
    host.run(f"cd {home}; setsid --fork bash -c '{pose}' > /dev/null 2>&1", user="admin")
    host.wait_for("pgrep --euid root --full '^/usr/bin/python3 root supervisord'")

    host.run("apt install -y ./current.deb; apt remove -y supvisors-ng")
    host.run("test ! -e /written-by-root")
    assert host.run(f"cat {home}/supervisord.conf") == files["supervisord.conf"].strip()
