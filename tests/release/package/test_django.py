"""The guide "Release a Django site with Ansible" works as written on the README's cluster."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from tests.support.debian.debian_root import RELEASE, debian_root
from tests.support.debian.hosts import MARKS, Host, built_package, debian_hosts
from tests.support.debian.pages import copy_checkout, run_page, sections, steps
from tests.support.tree import ROOT

pytestmark = MARKS

PAGE = (ROOT / "examples/django/README.md").read_text()
GUIDE = sections(PAGE)
QUICK_START = sections((ROOT / "README.md").read_text())["Form a cluster"]
#: The hosts cannot download packages, so their root already has those that the guide installs.
PACKAGES = sorted(" ".join(re.findall(r"apt install -y ([\w -]+)", PAGE)).split())
CHECKOUT = "~admin/checkout"
CONF = "/etc/supervisor/conf.d/notes.conf"
LOGS = "/var/log/supervisor"


class Reader:
    """Runs the guide's commands on alpha, and keeps them together with their output."""

    def __init__(self, hosts: Mapping[str, Host]) -> None:
        self.hosts = hosts
        self.alpha = hosts["alpha"]
        self.scripts: set[str] = set()
        self.printed = ""

    def run(self, script: str, directory: str = "~/notes") -> str:
        output = self.alpha.run(f"cd {directory}\n{script}")
        self.scripts.add(script)
        self.printed += f"{output}\n"
        return output

    def on_all_hosts(self, script: str) -> list[str]:
        return [host.run(script) for host in self.hosts.values()]

    def starts(self) -> list[str]:
        """Return the starts of the site's programs on all hosts, and the migration's exits."""
        log = "\n".join(self.on_all_hosts(f"cat {LOGS}/supervisord.log"))
        return re.findall(r"spawned: 'notes_\w+'|exited: notes_migrate \(exit status \d+", log)


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    """A reader who has finished the quick start, and has prepared the hosts and the database."""
    root = debian_root(f"django-{RELEASE}", PACKAGES)
    with debian_hosts(tmp_path, ("alpha", "beta", "gamma"), root=root) as hosts:
        reader = Reader(hosts)
        for name in "alpha", "beta":
            hosts[name].run("systemctl disable --now postgresql")

        package = built_package()
        copy_checkout(reader.alpha)
        reader.alpha.write(f"checkout/dist/{package.name}", package.read_bytes(), user="admin")
        run_page(reader.alpha, QUICK_START, directory=CHECKOUT)

        (prepare,) = steps(GUIDE["Prepare the hosts"])
        reader.run(prepare.script, CHECKOUT)
        (create,) = steps(GUIDE["Create the database and the secrets"])
        reader.run(create.script)
        yield reader


def test_site_is_released_migrated_and_reverted_without_showing_a_secret(reader: Reader) -> None:
    fail_first_release(reader)
    deploy_first_release(reader)
    deploy_migration(reader)
    deploy_broken_release(reader)
    deploy_invalid_file(reader)
    deploy_with_unreachable_host(reader)
    assert [step for step in steps(PAGE) if step.script not in reader.scripts] == []

    repeat_interrupted_release(reader)
    deploy_while_stopped(reader)
    restart_site(reader)
    serve_from_another_host(reader)
    assert_secrets_are_hidden(reader)
    purge_configuration(reader)


def fail_first_release(reader: Reader) -> None:
    """Without a previous file to restore, the playbook removes the new one.

    This run copies the secrets, so it prints as much as possible.
    """
    reader.run("cp -r releases/1 releases/0; echo 'import missing_module' >> releases/0/manage.py")
    output = reader.run("! ansible-playbook release.yml -e release=0 --diff -vvv")

    assert "No module named 'missing_module'" in output
    reader.on_all_hosts(f"test ! -e {CONF}")
    assert "spawned: 'notes_web'" not in reader.starts()


def deploy_first_release(reader: Reader) -> None:
    deploy, request = steps(GUIDE["Deploy the first release"])
    reader.run(deploy.script)
    assert reader.run(request.script) == request.shown_output.strip()


def deploy_migration(reader: Reader) -> None:
    deploy, send, request, repeat = steps(GUIDE["Deploy a release with a migration"])
    earlier = len(reader.starts())
    reader.run(deploy.script)

    starts = reader.starts()
    first, second, *services = starts[earlier:]
    assert (first, second) == ("spawned: 'notes_migrate'", "exited: notes_migrate (exit status 0")
    assert sorted(services) == ["spawned: 'notes_web'", "spawned: 'notes_worker'"]
    assert reader.run(f"grep -c 'Applying notes.0002' {LOGS}/notes-migrate.log") == "1"

    reader.run(send.script)
    reader.alpha.wait_for(f"{request.script.strip()} | grep hello")
    assert reader.run(request.script) == request.shown_output.strip()

    assert re.findall(r"changed=(\d+)", reader.run(repeat.script)) == ["0", "0", "0"]
    assert reader.starts() == starts


def deploy_broken_release(reader: Reader) -> None:
    deploy, request, go_back = steps(GUIDE["Deploy a broken release"])
    files = reader.on_all_hosts(f"sha256sum {CONF}")
    output = reader.run(deploy.script)

    assert output.endswith("the release has failed")
    assert "No module named 'missing_module'" in output
    assert reader.on_all_hosts(f"sha256sum {CONF}") == files
    assert reader.run(request.script) == request.shown_output.strip()
    assert "[X] 0003_note_topic" in reader.run("python3 -B releases/3/manage.py showmigrations")
    reader.alpha.wait_for("supvisors status --check")

    reader.run(go_back.script)
    assert json.loads(reader.run(request.script))["release"] == "1"


def deploy_invalid_file(reader: Reader) -> None:
    """The playbook also restores the file if the update does not begin."""
    files = reader.on_all_hosts(f"sha256sum {CONF}")
    starts = reader.starts()
    reader.run("sed -i /wait_exit/s/true/perhaps/ notes.conf.j2")

    assert "perhaps" in reader.run("! ansible-playbook release.yml -e release=2")
    assert reader.on_all_hosts(f"sha256sum {CONF}") == files
    assert reader.starts() == starts
    reader.run("sed -i /wait_exit/s/perhaps/true/ notes.conf.j2")


def deploy_with_unreachable_host(reader: Reader) -> None:
    files = reader.on_all_hosts(f"sha256sum {CONF}")
    output = reader.run("! ansible-playbook release.yml -e release=2 -i hosts -i delta,")

    assert "unreachable=1" in output
    assert reader.on_all_hosts(f"sha256sum {CONF}") == files


def repeat_interrupted_release(reader: Reader) -> None:
    """The files already have the broken release, so there is nothing to restore and to retry."""
    reader.on_all_hosts(f"sed -i s,releases/1,releases/3, {CONF}")
    output = reader.run("! ansible-playbook release.yml -e release=3")

    assert "No module named 'missing_module'" in output
    assert "and was reverted" in output

    # The Ansible of Debian 13 prints each error twice.
    assert len(set(re.findall(r"update (\d+) of notes failed", output))) == 1
    reader.run("ansible-playbook release.yml -e release=1")


def deploy_while_stopped(reader: Reader) -> None:
    reader.run("supvisors stop notes")
    output = reader.run("ansible-playbook release.yml -e release=2")

    assert re.search("not tested: .*notes:notes_web", output)
    reader.run("supvisors start notes")


def restart_site(reader: Reader) -> None:
    """The guide recommends this command after a change of the secrets."""
    reader.run("supvisors restart notes")
    assert "hello" in reader.run("curl -sS http://alpha:8080/")


def serve_from_another_host(reader: Reader) -> None:
    reader.run("systemctl kill --signal=KILL supervisor")
    reader.alpha.wait_for("curl -sS http://beta:8080/ | grep hello")


def assert_secrets_are_hidden(reader: Reader) -> None:
    secrets = json.loads(reader.alpha.run("cat notes/secrets.json"))
    reader.run("ssh beta supvisors history")
    stored = reader.on_all_hosts(f"ps -eww -o args; journalctl; cat {LOGS}/* {CONF}")

    for name in "database_password", "secret_key":
        assert secrets[name] not in "".join([reader.printed, *stored])
    modes = reader.on_all_hosts("stat -c '%U:%G %a' /etc/notes-secrets.json")
    assert modes == ["root:www-data 640"] * 3


def purge_configuration(reader: Reader) -> None:
    """As the guide warns, a host without `supvisors.conf` runs a second copy."""
    reader.run("ssh gamma 'rm /etc/supervisor/conf.d/supvisors.conf; systemctl restart supervisor'")
    for name in "gamma", "beta":
        reader.alpha.wait_for(f"curl -sS http://{name}:8080/ | grep hello")
