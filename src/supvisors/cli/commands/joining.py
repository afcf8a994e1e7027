"""What `supvisors cluster join` and `site leave` do on this host.

Must not touch: supervisord, which the operator starts; the own key, once it is there.
Invariants: what can be refused here is refused before the site is asked. The configuration is
written last, so a command that was interrupted can be run again.
Tests: tests/live/test_site_roster.py, tests/agent/test_admission.py.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress
from dataclasses import replace
from typing import Final

from supvisors.bus.invitation import (
    Invitation,
    JoinRequest,
    Welcome,
    decode_welcome,
    encode_join,
    read_invitation,
)
from supvisors.bus.zmq.reception import DirectorUnreachableError, find_way, knock
from supvisors.cli.conf import conf_file, joined_block, supervisor_conf
from supvisors.cli.conf.key_target import KeyTarget, site_of, tell
from supvisors.cli.conf.places import value_of
from supvisors.cli.conf.supervisor_conf import ConfReading
from supvisors.cli.errors import CommandError
from supvisors.cli.remote import server
from supvisors.config import AddressEntry
from supvisors.config.addresslist import is_name
from supvisors.config.settings import UNNAMED
from supvisors.config.table import BUS_PORT_OFFSETS
from supvisors.plugin.config_hook import FACTORY, SECTION
from supvisors.state.register_file import ABSENCES, FENCES, ROSTER, StateError, StateFile
from supvisors.system.atomic_file import make_directory, write_file
from supvisors.system.host_facts import host_facts

#: In `state_dir`: the rules that came with the welcome.
RULES_NAME: Final = "site-rules.xml"
#: How long `leave` waits until the agent has kept its removal.
KEPT_TIMEOUT_S: Final = 10.0
#: The site decides on these, and a section cannot take an option back.
_OF_THE_SITE: Final = ("quorum", "directors", "cluster")
_FACTORY_OPTION: Final = "supervisor.rpcinterface_factory"
_ANEW: Final = "'supervisorctl reread', then 'supervisorctl restart supvisors'"
_KEPT: Final = "the roster and the keys"


def join_site(line: str, name: str, host: str, port: int, conf: str | None) -> None:
    """Join by an invitation; `name`, `host` and `port` are empty for their defaults.

    Raises:
        CommandError: this host has not joined.
    """
    invitation = _invitation(line)
    reading, site = supervisor_conf.read(conf_file.find(conf)), site_of(conf, _KEPT)
    file = reading.collected.file
    _check_free(reading, site)
    joined_block.check_writable(file)
    try:
        ip, own_ip = find_way(invitation)
        own = _own_entry(reading, site, AddressEntry(name, host, port), own_ip)
        key = _own_key(site, invitation)
        asked = JoinRequest(
            invitation.secret, own.name, own.host, own.port or 0, key, reading.identifier
        )
        welcome = decode_welcome(knock(invitation, ip, encode_join(asked)))
    except DirectorUnreachableError as error:
        raise CommandError(str(error)) from error
    if welcome.refusal:
        raise CommandError(welcome.refusal)
    rules_file = _store(site, welcome)
    joined_block.add_block(file, _lines(reading, site, asked, welcome, rules_file))
    print(f"{own.name} belongs to the site of {invitation.director}; {file} has the lines for it")
    if rules_file is not None:
        tell(f"the rules of the site are in {rules_file}; keep them alike on all hosts")
    if _has_plugin(reading):
        tell(f"next: start supervisord; if it runs, {_ANEW}")
    else:
        tell("next: start supervisord; if it runs, restart it, so that it loads the plugin")


def _invitation(line: str) -> Invitation:
    try:
        invitation = read_invitation(line)
    except ValueError as error:
        raise CommandError(str(error), "copy all that 'supvisors cluster invite' prints") from None
    if time.time() >= invitation.expires_s:
        cure = f"run 'supvisors cluster invite' at {invitation.director} again, or set this clock"
        raise CommandError("the invitation is too old", cure)
    return invitation


def _check_free(reading: ConfReading, site: KeyTarget) -> None:
    """Refuse a host that belongs to a site."""
    others = [name for name in site.names if name != site.settings.local.name]
    if others or any(map(joined_block.has_block, reading.files)):
        problem = f"this host belongs to a site already, with {', '.join(others[:5]) or 'nobody'}"
        raise CommandError(problem, "run 'supvisors cluster leave' first")
    for option in _OF_THE_SITE:
        if option in reading.collected.options:
            problem = f"{reading.collected.file} sets {option}, on which the site decides"
            raise CommandError(problem, "remove that line")


def _own_entry(reading: ConfReading, site: KeyTarget, asked: AddressEntry, ip: str) -> AddressEntry:
    """Return the entry of this host: what the operator has left out is filled in."""
    local, identifier = site.settings.local, reading.identifier
    if "address_list" not in reading.collected.options:
        is_named = identifier != UNNAMED and is_name(identifier)
        local = replace(local, name=identifier if is_named else local.name, host=ip)
    own = AddressEntry(asked.name or local.name, asked.host or local.host, asked.port or local.port)
    if own.name != identifier and not host_facts().has(own.host.lower()):
        cure = f"write identifier = {own.name} in [supervisord]"
        raise CommandError(f"this host would not know itself as {own.host}", cure)
    if site.settings.event_port - (own.port or 0) in BUS_PORT_OFFSETS:
        problem = f"agents use event_port {site.settings.event_port} when they begin at {own.port}"
        raise CommandError(problem, "choose another port")
    return own


def _own_key(site: KeyTarget, invitation: Invitation) -> str:
    with site.open(makes=True) as store:
        if invitation.has_keys:
            return store.public() if store.has_own() else store.init()
        if store.has_own():
            cure = f"give them keys, or remove {store.own_path}"
            raise CommandError("this host has a key, and the agents of the site have none", cure)
    return ""


def _store(site: KeyTarget, welcome: Welcome) -> str | None:
    """Keep what the site has told; return the file of its rules, if they are taken."""
    directory = site.settings.state_dir
    assert directory is not None, "a target has one"
    rules = welcome.rules if site.settings.rules_file is None else None
    path = os.path.join(directory, RULES_NAME)
    _forget(site)
    with site.open(makes=True) as store:
        for name, (key, *coming) in welcome.keys.items():
            store.add(name, key)
            if coming:
                store.expect(name, coming[0])
        try:
            make_directory(directory)
            if rules is not None:
                write_file(path, rules)
            if "cluster" not in welcome.options:  # a member keeps no roster
                StateFile(directory, ROSTER).save(welcome.roster)
        except (OSError, StateError) as error:
            raise CommandError(str(error), "mend that, and run this command again") from error
    return path if rules is not None else None


def _lines(
    reading: ConfReading, site: KeyTarget, own: JoinRequest, welcome: Welcome, rules: str | None
) -> list[str]:
    """Return the lines of the configuration. They name all hosts: the roster may get lost."""
    listed = [AddressEntry(e.name, e.host, e.port) for e in welcome.roster if not e.removed]
    options = {
        "address_list": ", ".join(map(str, listed)),
        "internal_port": str(own.port),
        **welcome.options,
        **({"rules_file": rules} if rules is not None else {}),
    }
    if not reading.parser.has_option(SECTION, "state_dir"):  # its default depends on the user
        options["state_dir"] = site.settings.state_dir or ""
    lines = [f"[{SECTION}]", *(f"{o} = {v.replace('%', '%%')}" for o, v in options.items())]
    if not all(line.isprintable() for line in lines):
        raise CommandError("the answer has control characters", "compare the versions")
    if _has_plugin(reading):
        return lines
    return [f"[rpcinterface:{SECTION}]", f"{_FACTORY_OPTION} = {FACTORY}", "", *lines]


def _has_plugin(reading: ConfReading) -> bool:
    sections = (name for name in reading.parser.sections() if name.startswith("rpcinterface:"))
    return any(value_of(reading, name, _FACTORY_OPTION) == FACTORY for name in sections)


# --- leaving -------------------------------------------------------------------------------


def leave_site(conf: str | None, *, force: bool) -> None:
    """Have this host removed, restore its configuration, and forget the others.

    Raises:
        CommandError: it has not left.
    """
    reading, site = supervisor_conf.read(conf_file.find(conf)), site_of(conf, _KEPT)
    name = site.settings.local.name
    files = list(filter(joined_block.has_block, reading.files))
    if not files and site.names == [name] and not site.settings.removed:
        raise CommandError(f"{name} belongs to no site", "there is nothing to leave")
    for file in files:
        joined_block.check_writable(file)
        joined_block.without_block(file)
    if name not in site.settings.removed and not _is_removed(reading, conf, name, force=force):
        tell(f"the site was not told: run 'supvisors cluster remove {name}' at a director")
    written = reading.collected.options
    if not files and ("," in written.get("address_list", "") or site.settings.servers):
        print(f"{name} keeps {_KEPT}, since {reading.collected.file} names the site")
        tell(
            "next: take the other hosts out of [supvisors], and run 'supvisors cluster leave' again"
        )
        return
    _forget(site)
    for file in files:
        joined_block.remove_block(file)
    print(f"{name} has left the site" + "".join(f"; {file} is as it was before" for file in files))
    is_kept = _has_plugin(supervisor_conf.read(reading.file))
    tell(f"next, if supervisord runs: {_ANEW if is_kept else 'restart it'}")


def _is_removed(reading: ConfReading, conf: str | None, name: str, *, force: bool) -> bool:
    """Ask for the removal of this host; return False where no agent of the site runs here."""
    try:
        where = server.server_of(reading.file, reading.parser)
        if len(server.ask(where, "get_all_addresses_info")) < 2:
            return False
    except CommandError:
        return False
    try:
        server.ask(where, "remove_address", name)
    except CommandError as error:
        if force:
            return False
        raise CommandError(f"{error}; once a director has removed {name}, say --force") from error
    # the agent would else write the roster after it was removed here
    end_s = time.monotonic() + KEPT_TIMEOUT_S
    while time.monotonic() < end_s:
        settings = site_of(conf, _KEPT).settings
        if settings.is_member or name in settings.removed:
            break
        time.sleep(0.1)
    return True


def _forget(site: KeyTarget) -> None:
    """Remove all that `state_dir` has of other hosts."""
    with site.open() as store:
        for name in store.peers():
            store.remove(name)
        for file in (ROSTER.file_name, ABSENCES.file_name, FENCES.file_name, RULES_NAME):
            path = os.path.join(site.settings.state_dir or "", file)
            try:
                with suppress(FileNotFoundError):
                    os.unlink(path)
            except OSError as error:
                cure = "run this as the agent's user, or as root"
                raise CommandError(f"{path} cannot be removed ({error.strerror})", cure) from error
