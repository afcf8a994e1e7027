"""The operator's configuration file, and the edits that lead from one version to the next.

Every program has the variable VERSION, so that its process shows which definition it came from.
New names contain the number of their release, and so are never used twice.
"""

from __future__ import annotations

import configparser
import copy
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, NamedTuple

from tests.support.live.netns import NETWORK
from tests.support.tree import ROOT

ADDRESSES: Final = (f"{NETWORK}.50", f"{NETWORK}.51")
POOL_SIZE: Final = 3
UNMANAGED: Final = "logger:logger"
EVERY_MINUTE: Final = "* * * * *"
_IDLE: Final = "sleep infinity"
_LOG_RUN: Final = "echo $SUPERVISOR_GROUP_NAME:$SUPERVISOR_PROCESS_NAME $(date +%%s.%%N)"
_LOG_REQUESTS: Final = "--access-logfile /srv/shared/requests"
_WEB_URL: Final = "http://127.0.0.1:8000"


class Quality(StrEnum):
    GOOD = "good"
    BROKEN = "broken"  # the file is valid, but the web server does not work
    MISTYPED = "mistyped"


class Program(NamedTuple):
    """One process that a release defines. For a floating address, `version` is the address."""

    namespec: str
    version: str
    schedule: str = ""


@dataclass(eq=False)
class Release:
    """One version of the file, with the options of each section."""

    number: int
    sections: dict[str, dict[str, str]]
    quality: Quality = Quality.GOOD

    def __str__(self) -> str:
        lines = []
        for title, options in self.sections.items():
            lines += [f"[{title}]", *(f"{key} = {value}" for key, value in options.items()), ""]
        return "\n".join(lines)

    def name_like(self, prefix: str) -> str:
        """Return the name of the section whose title begins with a prefix, or ''."""
        titles = (title for title in self.sections if title.startswith(prefix))
        return next(titles, "").partition(":")[2]

    @property
    def shop(self) -> str:
        return self.name_like("group:shop")

    @property
    def pool(self) -> str:
        return self.name_like("program:pool")

    @property
    def group(self) -> dict[str, str]:
        """The options of the shop's group."""
        return self.sections[f"group:{self.shop}"]

    @property
    def members(self) -> list[str]:
        return self.group["programs"].split(", ")

    @property
    def liveness_path(self) -> str:
        """The path that the liveness check requests from the web server, or '' if there is none."""
        check = self.sections["program:web"].get("liveness", "").partition(" ")[0]
        return check.partition(_WEB_URL)[2]

    def programs(self) -> Iterator[Program]:
        if address := self.group.get("floating_address"):
            yield Program(f"{self.shop}:floating_address", address)

        for title, options in self.sections.items():
            kind, _, name = title.partition(":")
            if kind != "program":
                continue

            group = self.shop if name in self.members else name
            version = options["environment"].removeprefix("VERSION=")
            schedule = options.get("schedule") or options.get("shedule", "")
            names = [f"{name}_{n}" for n in range(POOL_SIZE)] if name == self.pool else [name]
            for each in names:
                yield Program(f"{group}:{each}", version, schedule)

    def define(self, name: str, **options: str) -> None:
        """Add or change a program, and give it the version of this release."""
        section = self.sections.setdefault(f"program:{name}", {})
        section.update(options, environment=f"VERSION={self.number}")

    def add_to_shop(self, name: str, **options: str) -> None:
        self.define(name, **options)
        self.group["programs"] += f", {name}"

    def remove(self, name: str) -> dict[str, str]:
        """Remove a program, and return its options."""
        self.group["programs"] = ", ".join(each for each in self.members if each != name)
        return self.sections.pop(f"program:{name}")


def first_release() -> Release:
    """Return the README's example, together with a `spread` pool and an unmanaged program."""
    parser = configparser.RawConfigParser()
    parser.read(ROOT / "examples/shop.conf")
    release = Release(0, {title: dict(parser[title]) for title in parser.sections()})
    release.group["floating_address"] = ADDRESSES[0]

    # Redis would overwrite its environment with its title.
    release.define("redis", command=f"{parser['program:redis']['command']} --set-proc-title no")
    release.define("web", command=f"{parser['program:web']['command']} {_LOG_REQUESTS}")
    release.define("worker")
    release.define("report", command=_logged(parser["program:report"]["command"]))
    release.define(
        "pool",
        command=_IDLE,
        numprocs=str(POOL_SIZE),
        process_name="%(program_name)s_%(process_num)d",
        failover="spread",
    )
    release.define("logger", command=_IDLE)
    return release


def edited(base: Release, number: int, rng: random.Random) -> Release:
    """Return a copy of a good release with one random edit."""
    (quality,) = rng.choices(list(Quality), weights=(6, 2, 2))
    release = Release(number, copy.deepcopy(base.sections), quality)
    rng.choice(_EDITS[quality])(release, rng)
    return release


def _logged(command: str) -> str:
    return f"sh -c '{_LOG_RUN} >> /srv/shared/jobs; exec {command}'"


# --- good edits ----------------------------------------------------------------------------


def _release_code(release: Release, _: random.Random) -> None:
    release.define("web")
    release.define(release.name_like("program:worker"))


def _change_program(release: Release, rng: random.Random) -> None:
    release.define(rng.choice(["redis", "web", "logger", release.pool]))


def _add_or_remove_program(release: Release, _: random.Random) -> None:
    if name := release.name_like("program:mailer"):
        release.remove(name)
    else:
        release.add_to_shop(f"mailer{release.number}", command=_IDLE)


def _rename_program_or_job(release: Release, rng: random.Random) -> None:
    prefix = rng.choice(["worker", "report"])
    options = release.remove(release.name_like(f"program:{prefix}"))
    release.add_to_shop(f"{prefix}{release.number}", **options)


def _add_or_remove_job(release: Release, rng: random.Random) -> None:
    if name := release.name_like("program:cleanup"):
        release.remove(name)
        return

    add = rng.choice([release.add_to_shop, release.define])
    schedule = rng.choice([EVERY_MINUTE, "0 4 * * *"])
    add(f"cleanup{release.number}", command=_logged("sleep 1"), schedule=schedule, startsecs="0")


def _change_job(release: Release, rng: random.Random) -> None:
    """Change only a schedule, mostly to or from one that is due within a session."""
    options = release.sections[f"program:{release.name_like('program:report')}"]
    if options["schedule"] == EVERY_MINUTE or rng.random() < 0.3:
        options["schedule"] = f"30 {rng.randrange(24)} * * *"
    else:
        options["schedule"] = EVERY_MINUTE


def _change_check(release: Release, rng: random.Random) -> None:
    web = release.sections["program:web"]
    if "liveness" in web and rng.random() < 0.3:
        del web["liveness"]
    else:
        web["liveness"] = f"{_WEB_URL}/health?{release.number} period=2"


def _change_address(release: Release, rng: random.Random) -> None:
    old = release.group.pop("floating_address", "")
    if new := rng.choice([each for each in (*ADDRESSES, "") if each != old]):
        release.group["floating_address"] = new


def _add_or_remove_group(release: Release, _: random.Random) -> None:
    if name := release.name_like("program:blog"):
        release.remove(name)
    else:
        release.define(f"blog{release.number}", command=_IDLE, failover="together")


def _rename_group(release: Release, rng: random.Random) -> None:
    if rng.random() < 0.5:
        options = release.sections.pop(f"group:{release.shop}")
        release.sections[f"group:shop{release.number}"] = options
    else:
        release.define(f"pool{release.number}", **release.remove(release.pool))


# --- bad edits -----------------------------------------------------------------------------


def _break_web(release: Release, rng: random.Random) -> None:
    command = release.sections["program:web"]["command"]
    defects = [
        {"command": command.replace(" shop ", " shop:missing ")},
        {"command": f"timeout --signal KILL 2 {command}"},
        {"command": f"/opt/missing/{command}"},
        {"directory": "/srv/missing"},
    ]
    release.define("web", **rng.choice(defects))


def _break_check(release: Release, rng: random.Random) -> None:
    wrong_port = "http=http://127.0.0.1:8001/health"
    defects = [{"readiness": f"{wrong_port} within=8"}, {"liveness": f"{wrong_port} period=2"}]
    release.sections["program:web"].update(rng.choice(defects))


def _mistype_option(release: Release, rng: random.Random) -> None:
    report = release.sections[f"program:{release.name_like('program:report')}"]
    errors = [
        (release.group, "failover", "failver"),
        (release.sections["program:web"], "readiness", "readyness"),
        (report, "schedule", "shedule"),
    ]
    section, correct, wrong = rng.choice(errors)
    section[wrong] = section.pop(correct)


def _mistype_value(release: Release, rng: random.Random) -> None:
    web = release.sections["program:web"]
    errors = [
        (release.group, "failover", "togther"),
        (web, "requires", ":reddis"),
        (web, "liveness", "htp=http://127.0.0.1:8000/health"),
    ]
    section, option, value = rng.choice(errors)
    section[option] = value


_EDITS: Final[dict[Quality, list[Callable[[Release, random.Random], None]]]] = {
    Quality.GOOD: [
        _release_code,
        _change_program,
        _add_or_remove_program,
        _rename_program_or_job,
        _add_or_remove_job,
        _change_job,
        _change_check,
        _change_address,
        _add_or_remove_group,
        _rename_group,
    ],
    Quality.BROKEN: [_break_web, _break_check],
    Quality.MISTYPED: [_mistype_option, _mistype_value],
}
