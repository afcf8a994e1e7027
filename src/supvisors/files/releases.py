"""Finds the spelling of a path that stays the same when a new release is deployed.

Deployment tools unpack each release into a new directory and then move a symbolic link, usually
named `current`. A file in a release can be named through that link or by its real path, which is
also what a relative path turns into. Both must give the same result.
"""

from __future__ import annotations

import functools
import os
import stat
from pathlib import Path
from typing import Final, NamedTuple

CURRENT: Final = "current"
#: In a directory of this name, releases are recognised whatever the name of the link is.
RELEASES: Final = "releases"


class StablePath(NamedTuple):
    """A path that stays the same when a deployment moves a link such as `current` to a new release.

    Attributes:
        path: leads through `link` if there is one; otherwise its directory contains no links.
        link: the link that selects the release, or '' if the path is not inside a release.
    """

    path: str
    link: str


@functools.cache
def stable_path(path: str) -> StablePath:
    """Rewrite an absolute path to use a deployment's `current` link instead of a release directory.

    The path need not exist.

    The result is cached, so that it does not change when the link moves under a running process.
    """
    given = Path(path)
    real = Path(os.path.realpath(given.parent), given.name)
    for release in real.parents:
        if (link := _link_to(release, given)) is not None:
            return StablePath(str(link / real.relative_to(release)), str(link))
    return StablePath(str(real), "")


def _link_to(release: Path, given: Path) -> Path | None:
    """Return the link, such as `current`, that points to this release or a sibling, or None."""
    releases = release.parent
    top = release.parent.parent
    if _target(releases / CURRENT) == release:
        return releases / CURRENT
    names = [CURRENT]
    if releases.name == RELEASES:
        used = [p.name for p in given.parents if os.path.realpath(p.parent) == str(top)]
        others = sorted(_names_in(top), key=lambda name: (_target(top / name) != release, name))
        names = [*used, CURRENT, *others]
    links = (top / name for name in names)
    return next((link for link in links if (to := _target(link)) and to.parent == releases), None)


def _target(link: Path) -> Path | None:
    """Return where a link leads, or None if it is no link or any user could have created it."""
    try:
        if link.is_symlink() and not link.parent.stat().st_mode & stat.S_IWOTH:
            return Path(os.path.realpath(link))
    except OSError:
        pass
    return None


def _names_in(directory: Path) -> list[str]:
    try:
        return os.listdir(directory)
    except OSError:
        return []
