"""Lets the HTTP server import modules after it has given up the rights of root.

pipx and uv install Supvisors, and even Python, below /root. Python and the libraries import many
modules only on first use, and which ones changes from release to release, so no list of them stays
complete. The privileged helper reads these modules instead, and the server executes them.

The server sends only a module's name. The helper executes nothing, and returns only modules of the
Python installation and of the packages that the server has already imported. A file such as an
application's `settings.py` on PYTHONPATH therefore stays private.
"""

from __future__ import annotations

import marshal
import os
import sys
import tempfile
from collections.abc import Sequence
from importlib.machinery import (
    ExtensionFileLoader,
    ModuleSpec,
    PathFinder,
    SourceFileLoader,
    SourcelessFileLoader,
)
from importlib.util import spec_from_file_location
from pathlib import Path
from types import CodeType, ModuleType
from typing import NamedTuple, cast

from supvisors.web.privileges import Privileges


class _Module(NamedTuple):
    """A module that the helper has read.

    Attributes:
        content: its compiled code, or the shared library of an extension module.
    """

    path: str
    content: bytes
    is_extension: bool


class HelperFinder:
    """An entry of `sys.meta_path` that gets modules from the privileged helper."""

    def __init__(self, privileges: Privileges) -> None:
        self._read = privileges.keep(lambda name: _read_module(name.decode()))

    def install(self) -> None:
        """Use the helper for all later imports, except of built-in and frozen modules.

        It is also used for files that the server could read, so that all installations work alike.
        """
        sys.meta_path.insert(sys.meta_path.index(PathFinder), self)

    def find_spec(
        self, name: str, _path: Sequence[str] | None, _target: ModuleType | None = None, /
    ) -> ModuleSpec | None:
        """Return how to load a module, or None to leave it to Python's own search."""
        module = self._read(name.encode())
        if module is None:
            return None

        if not module.is_extension:
            return spec_from_file_location(name, module.path, loader=_CodeLoader(name, module))

        # The dynamic linker needs a path. The original is better if the server can read it, because
        # a library may look for others in its own directory.
        path = module.path
        if not os.access(path, os.R_OK):
            path = _readable_copy(module.content)
        return spec_from_file_location(name, path, loader=ExtensionFileLoader(name, path))


class _CodeLoader(SourceFileLoader):
    """Executes the code that the helper has read, as if it came from the module's file."""

    def __init__(self, name: str, module: _Module) -> None:
        super().__init__(name, module.path)
        self._content = module.content

    def get_code(self, _name: str, /) -> CodeType:
        return cast(CodeType, marshal.loads(self._content))


def _readable_copy(library: bytes) -> str:
    """Return the path of a private copy of a shared library.

    Its descriptor stays open, because the dynamic linker would mistake another library with the
    same path for this one.
    """
    if hasattr(os, "memfd_create"):  # preferred, because /tmp may forbid executable files
        descriptor = os.memfd_create("module")
    else:
        with tempfile.TemporaryFile() as file:
            descriptor = os.dup(file.fileno())

    with open(descriptor, "wb", closefd=False) as copy:
        copy.write(library)
    return f"/proc/self/fd/{descriptor}"


# --- in the helper -------------------------------------------------------------------------


def _read_module(name: str) -> _Module | None:
    spec = _find(name)
    if spec is None or spec.origin is None or not _is_installed(name, spec.origin):
        return None

    if isinstance(spec.loader, ExtensionFileLoader):
        return _Module(spec.origin, Path(spec.origin).read_bytes(), is_extension=True)
    if isinstance(spec.loader, SourceFileLoader | SourcelessFileLoader):
        return _Module(spec.origin, marshal.dumps(spec.loader.get_code(name)), is_extension=False)
    return None


def _find(name: str) -> ModuleSpec | None:
    """Search for a module without importing its packages. Python lists each directory for this."""
    package, _, last = name.rpartition(".")
    if not package:
        return PathFinder.find_spec(name)

    # An imported package knows its directories, even if it was installed as editable.
    directories = None
    if package in sys.modules:
        directories = getattr(sys.modules[package], "__path__", None)
    elif parent := _find(package):
        directories = parent.submodule_search_locations

    if directories is None or not last.isidentifier():
        return None
    return PathFinder.find_spec(name, directories)


def _is_installed(name: str, path: str) -> bool:
    """Return whether a module is part of this Python installation, or of an imported package."""
    if name.partition(".")[0] in sys.modules:
        return True
    prefixes = (sys.prefix, sys.base_prefix, sys.base_exec_prefix)
    return any(Path(path).is_relative_to(prefix) for prefix in prefixes)
