"""Commands that complete or repair the Python environment in which this process runs.

No command names our own distribution, because it is not published on PyPI. The name `supvisors`
there belongs to classic Supvisors, a separate project that uses the same import name. This module
must import no other module of Supvisors: it also runs after classic Supvisors has overwritten some.
"""

from __future__ import annotations

import importlib.util
import json
import os
import re
import shlex
import shutil
import sys
import sysconfig
from pathlib import Path
from typing import TYPE_CHECKING, Final
from urllib.parse import unquote

if TYPE_CHECKING:
    from importlib.metadata import Distribution

DISTRIBUTION: Final = "supvisors-ng"
_EXTRA_MARKER: Final = re.compile(r"""extra == ['"]([\w-]+)['"]""")


def extra_hint(extra: str) -> str:
    """Return how to install an extra for this interpreter, as a phrase in lower case."""
    requirements = _requirements_of(extra)
    if not requirements:
        return f'run "{pip_command("install", f".[{extra}]")}" in the Supvisors source directory'
    hint = f'run "{pip_command("install", *requirements)}"'
    if _is_externally_managed():
        return f"install the Debian package of Supvisors, which includes all extras, or {hint}"
    return hint


def classic_conflict() -> tuple[str, str] | None:
    """Return the problem and its fix if classic Supvisors is installed in this environment."""
    from importlib.metadata import distributions  # slow to import, and rarely needed

    for classic in distributions(name="supvisors"):
        # Development versions of this project had that name too, and only they have this script.
        if "supvisors" not in classic.entry_points.names:
            return (
                f"classic Supvisors {classic.version} is installed in {classic.locate_file('')}. "
                "It is a separate project with the same import name, and the two overwrite each "
                "other's files",
                "Uninstall classic Supvisors and reinstall this one: run "
                f'"{pip_command("uninstall", "supvisors")} && {reinstall_command()}"',
            )
    return None


def explain_overwritten_files() -> str:
    """Return the error message for an installation whose `supvisors/__init__.py` is not ours."""
    problem, fix = classic_conflict() or (
        (
            "the installation is incomplete. This happens when classic Supvisors (the original "
            "project) is uninstalled from the same Python environment: both projects use the same "
            "file names, so files of this one are removed too"
        ),
        f'Reinstall Supvisors: run "{reinstall_command()}"',
    )
    return f"{problem}. {fix}."


def reinstall_command() -> str:
    """Return a shell command that restores our files, and leaves the dependencies as they are."""
    return pip_command("install", "--force-reinstall", "--no-deps", *source_arguments())


def source_arguments() -> list[str]:
    """Return pip's arguments for the checkout or wheel that we were installed from (PEP 610).

    If that is unknown or no longer exists, the result is a placeholder for the user to replace.
    """
    distribution = _own_distribution()
    origin = json.loads((distribution and distribution.read_text("direct_url.json")) or "{}")
    path = unquote(origin.get("url", "").removeprefix("file://"))
    if not os.path.exists(path):
        return ["/PATH/TO/SUPVISORS-CHECKOUT-OR-WHEEL"]
    return ["--editable", path] if origin.get("dir_info", {}).get("editable") else [path]


def pip_command(action: str, *arguments: str) -> str:
    """Return a shell command that runs a pip action, such as `install`, for this interpreter."""
    python = shlex.quote(sys.executable)
    options = ["--break-system-packages"] if _is_externally_managed() else []
    words = shlex.join([*options, *arguments])
    if importlib.util.find_spec("pip"):
        return f"{python} -m pip {action} {words}"
    if uv := shutil.which("uv"):
        return f"{shlex.quote(uv)} pip {action} --python {python} {words}"
    if importlib.util.find_spec("ensurepip") and sys.prefix != sys.base_prefix:
        return f"{python} -m ensurepip && {python} -m pip {action} {words}"
    return f"pip --python {python} {action} {words}"


def _is_externally_managed() -> bool:
    """Return whether the system's package manager owns this environment (PEP 668)."""
    marker = os.path.join(sysconfig.get_path("stdlib"), "EXTERNALLY-MANAGED")
    return sys.prefix == sys.base_prefix and os.path.exists(marker)


def _own_distribution() -> Distribution | None:
    from importlib.metadata import distributions  # slow to import, and rarely needed

    # The package may be a symbolic link into a directory that is not on `sys.path`.
    path = [str(Path(__file__).resolve().parents[2]), *sys.path]
    return next(iter(distributions(name=DISTRIBUTION, path=path)), None)


def _requirements_of(extra: str) -> list[str]:
    """Return the requirements of an extra, or none if our metadata is not installed."""
    distribution = _own_distribution()
    lines = (distribution.requires or []) if distribution else []
    return [
        line.partition(";")[0].strip() for line in lines if extra in _EXTRA_MARKER.findall(line)
    ]
