"""The verbs of the command line: what each is called, and where it lives.

Must not touch: what a command does.
Invariants: a command's file is imported only when it is run, so that `--help` and completion are
quick.
Tests: tests/cli/test_main.py.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

import typer

#: Name of each command and its line in the help, in the order of the help.
COMMANDS: Final = {
    "demo": "Show Supvisors at work, on hosts of its own.",
    "check": "Find what is wrong with a supervisord.conf.",
    "events": "Show events as they are published.",
    "status": "Show what all hosts and their programs do, and what is wrong.",
    "top": "Watch and control the whole site on one screen.",
    "start": "Start an application or processes.",
    "stop": "Stop an application or processes.",
    "restart": "Stop an application or processes, then start them again.",
    "why": "Show why a program is as it is.",
    "facts": "Show exit code, signal, run time and restarts of a program.",
    "tail": "Show the end of what a program wrote.",
    "stats": "Show CPU, memory, disks and network of hosts and programs.",
    "history": "Show what happened to the system, and why.",
    "plans": "Show what is being started and stopped, and how far it is.",
    "what-if": "Show what an order or the loss of a host would do.",
    "enable": "Let a program be started again.",
    "disable": "Let nobody start a program until it is enabled.",
    "conflicts": "Show the programs that run more often than their rules want.",
    "conciliate": "Resolve all conflicts.",
    "rules": "Show, check or reload the rules of applications.",
    "drain": "Move the programs of a host elsewhere, and start none there.",
    "undrain": "Let programs be started on a host again that was drained.",
    "fence": "Shut an address out of the system.",
    "unfence": "Let an address that was fenced come back.",
    "absent": "Say that a host is switched off, so that nobody waits for it.",
    "site": "Restart or shut down the supervisord of every host.",
    "keys": "Say by their keys who may join the system.",
    "page": "Open the HTTP door in a browser, signed in.",
    "tokens": "Say by tokens who may call the HTTP door.",
    "hooks": "List or test the hooks of this host.",
    "record": "Record what clients are told.",
    "replay": "Publish a recording, to test a client with.",
}

#: A function returns its exit status, None for success; a `Typer` holds commands of its own.
Command = Callable[..., int | None] | typer.Typer


def command_of(name: str) -> Command:
    """Import a command."""
    return _FILES[name]()[name]


def _several(**commands: Callable[..., None]) -> Mapping[str, Command]:
    """Let commands take several names."""
    from supvisors.cli.remote.several import several

    return {name: several(command) for name, command in commands.items()}


def _demo() -> Mapping[str, Command]:
    from supvisors.cli.demo.demo import demo

    return {"demo": demo}


def _check() -> Mapping[str, Command]:
    from supvisors.cli.commands.check import check

    return {"check": check}


def _events() -> Mapping[str, Command]:
    from supvisors.cli.commands.events import events

    return {"events": events}


def _status() -> Mapping[str, Command]:
    from supvisors.cli.commands.status import status

    return {"status": status}


def _top() -> Mapping[str, Command]:
    from supvisors.cli.commands.top import top

    return {"top": top}


def _control() -> Mapping[str, Command]:
    from supvisors.cli.commands.control import restart, start, stop

    return _several(start=start, stop=stop, restart=restart)


def _why() -> Mapping[str, Command]:
    from supvisors.cli.commands.why import facts, why

    return _several(why=why, facts=facts)


def _programs() -> Mapping[str, Command]:
    from supvisors.cli.commands.programs import disable, enable

    return _several(enable=enable, disable=disable)


def _tail() -> Mapping[str, Command]:
    from supvisors.cli.commands.tail import tail

    return {"tail": tail}


def _stats() -> Mapping[str, Command]:
    from supvisors.cli.commands.stats import stats

    return {"stats": stats}


def _what_if() -> Mapping[str, Command]:
    from supvisors.cli.commands.what_if import what_if

    return {"what-if": what_if}


def _door() -> Mapping[str, Command]:
    from supvisors.cli.commands.door import hooks, page

    return {"page": page, "hooks": hooks}


def _tokens() -> Mapping[str, Command]:
    from supvisors.cli.commands.tokens import tokens

    return {"tokens": tokens}


def _history() -> Mapping[str, Command]:
    from supvisors.cli.commands.history import history

    return {"history": history}


def _plans() -> Mapping[str, Command]:
    from supvisors.cli.commands.plans import plans

    return {"plans": plans}


def _conflicts() -> Mapping[str, Command]:
    from supvisors.cli.commands.conflicts import conciliate, conflicts

    return {"conflicts": conflicts, "conciliate": conciliate}


def _rules() -> Mapping[str, Command]:
    from supvisors.cli.commands.rules import rules

    return {"rules": rules}


def _hosts() -> Mapping[str, Command]:
    from supvisors.cli.commands.hosts import drain, site, undrain

    return {"site": site, **_several(drain=drain, undrain=undrain)}


def _fence() -> Mapping[str, Command]:
    from supvisors.cli.commands.fence import absent, fence, unfence

    return _several(fence=fence, unfence=unfence, absent=absent)


def _keys() -> Mapping[str, Command]:
    from supvisors.cli.commands.keys import keys

    return {"keys": keys}


def _record() -> Mapping[str, Command]:
    from supvisors.cli.commands.record import record

    return {"record": record}


def _replay() -> Mapping[str, Command]:
    from supvisors.cli.commands.replay import replay

    return {"replay": replay}


_FILES: Final[Mapping[str, Callable[[], Mapping[str, Command]]]] = {
    "demo": _demo,
    "check": _check,
    "events": _events,
    "status": _status,
    "top": _top,
    **dict.fromkeys(("start", "stop", "restart"), _control),
    **dict.fromkeys(("why", "facts"), _why),
    **dict.fromkeys(("enable", "disable"), _programs),
    "tail": _tail,
    "stats": _stats,
    "what-if": _what_if,
    **dict.fromkeys(("page", "hooks"), _door),
    "tokens": _tokens,
    "history": _history,
    "plans": _plans,
    **dict.fromkeys(("conflicts", "conciliate"), _conflicts),
    "rules": _rules,
    **dict.fromkeys(("drain", "undrain", "site"), _hosts),
    **dict.fromkeys(("fence", "unfence", "absent"), _fence),
    "keys": _keys,
    "record": _record,
    "replay": _replay,
}
