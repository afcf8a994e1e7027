"""Builds the Debian package in dist/: `make deb`. Run it with Debian's Python; it needs no root.

The package contains a virtual environment in /usr/lib/supvisors, with the libraries from
requirements.lock. Symbolic links connect it to the system's Python in both directions: supervisord
sees only the package `supvisors`, and the environment sees only Debian's Supervisor. Unlike a
`.pth` file, a link also takes effect in a supervisord that is already running.

An optional argument names the wheel to install instead of the checkout. The package is reproducible
if SOURCE_DATE_EPOCH is set.
"""

from __future__ import annotations

import email.utils
import gzip
import hashlib
import importlib.metadata
import os
import platform
import re
import shutil
import string
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[1]
SOURCES = ROOT / "packaging" / "debian"
NEEDRESTART_CONF = "etc/needrestart/conf.d/supvisors.conf"
UNIT_DROP_IN = "usr/lib/systemd/system/supervisor.service.d/supvisors.conf"
BUILD = ROOT / "build" / "deb"
#: The files of the package. The paths below are relative to it.
TREE = BUILD / "tree"

PYTHON = f"{sys.version_info.major}.{sys.version_info.minor}"
PREFIX = Path("usr/lib/supvisors")
LIBRARIES = PREFIX / f"lib/python{PYTHON}/site-packages"
SYSTEM_LIBRARIES = Path("usr/lib/python3/dist-packages")
DOCUMENTS = Path("usr/share/doc/supvisors-ng")
COMMANDS = ("supvisors", "supvisors-ip", "supvisorsctl")
COMPLETIONS = {
    "bash": "usr/share/bash-completion/completions/supvisors",
    "zsh": "usr/share/zsh/vendor-completions/_supvisors",
    "fish": "usr/share/fish/vendor_completions.d/supvisors.fish",
}
MAINTAINER = "{} <{}>".format(
    os.environ.get("DEBFULLNAME", "Supvisors maintainers"),
    os.environ.get("DEBEMAIL", "supvisors-ng@example.org"),
)
BUILD_TIME_S = int(os.environ.get("SOURCE_DATE_EPOCH", time.time()))

_LICENCE_FILE = re.compile(r"(^|/)(licen[cs]e|copying|notice)[^/]*(/|$)", re.I)


def _run(*command: str | Path, **variables: str) -> str:
    environment = {**os.environ, "PYTHONDONTWRITEBYTECODE": "1", **variables}
    return subprocess.check_output(command, cwd=ROOT, env=environment, text=True)


def _show_step(text: str) -> None:
    print(f"make deb: {text}", flush=True)


def _write(path: str | Path, content: str | bytes) -> None:
    data = content.encode() if isinstance(content, str) else content
    file = TREE / path
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(gzip.compress(data, mtime=0) if file.suffix == ".gz" else data)


def _link(path: Path, target: Path) -> None:
    (TREE / path).parent.mkdir(parents=True, exist_ok=True)
    (TREE / path).symlink_to(os.path.relpath(target, path.parent))


def debian_version(version: str) -> str:
    """Convert a Python version, such as `3.0.0rc1`, so that dpkg sorts it as pip does.

    A tilde sorts before everything else, even before the end of the version.
    """
    return re.sub(r"(a|b|rc)(?=\d)", r"~\1", version).replace(".dev", "~~dev")


def _pip_install(pip: Path, *arguments: str) -> None:
    """Install packages in the private environment, and show the name of each download."""
    options = ("--disable-pip-version-check", "--no-deps", "--no-compile")
    command = (str(pip), "install", *options, "--target", str(TREE / LIBRARIES), *arguments)
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
        for line in process.stdout or ():
            if line.startswith("Collecting "):
                print(f"  {line.split()[1]}", flush=True)
    if process.returncode:
        sys.exit("make deb: pip failed; see its error above. The build needs access to PyPI.")
    shutil.rmtree(TREE / LIBRARIES / "bin")


def install_environment(source: str) -> None:
    """Create the private environment, for now with the Supervisor from requirements.lock.

    Args:
        source: the path of the Supvisors wheel, or of the directory to build it from.
    """
    _show_step("preparing pip")
    pip = BUILD / "pip" / "bin" / "pip"
    if subprocess.call([sys.executable, "-m", "venv", pip.parents[1]], stdout=subprocess.DEVNULL):
        sys.exit("make deb: Python's venv module is missing. Run 'apt install python3-venv'.")
    _show_step("downloading and installing the libraries")
    _pip_install(pip, "--require-hashes", "--requirement", "requirements.lock")
    _show_step("installing Supvisors")
    _pip_install(pip, source)
    # The scripts in bin/ and direct_url.json contain the build path, and RECORD has their hashes.
    for record in (TREE / LIBRARIES).glob("*.dist-info/RECORD"):
        record.with_name("direct_url.json").unlink(missing_ok=True)
        rows = record.read_text().splitlines(keepends=True)
        kept = (row for row in rows if (TREE / LIBRARIES / row.partition(",")[0]).exists())
        record.write_text("".join(kept))
    _write(PREFIX / "pyvenv.cfg", "home = /usr/bin\ninclude-system-site-packages = false\n")
    _link(PREFIX / "bin/python", Path(f"usr/bin/python{PYTHON}"))


def add_help() -> None:
    """Generate the manual page and the shell completions from the installed command line."""
    python = (sys.executable, "-S")
    path = str(TREE / LIBRARIES)
    date = time.strftime("%Y-%m-%d", time.gmtime(BUILD_TIME_S))
    page = _run(*python, "-m", "tools.man_page", date, PYTHONPATH=path)
    _write("usr/share/man/man1/supvisors.1.gz", page)
    for shell, file in COMPLETIONS.items():
        script = _run(
            *python, "-m", "supvisors.cli", PYTHONPATH=path, _SUPVISORS_COMPLETE=f"{shell}_source"
        )
        _write(file, script)


def connect_to_system() -> None:
    """Replace the bundled Supervisor with Debian's, and let supervisord import the plugin."""
    for folder in (TREE / LIBRARIES).glob("supervisor*"):
        shutil.rmtree(folder)
    # `supvisors check` must use supervisord's own parser, because 4.3 accepts more than 4.2.
    _link(LIBRARIES / "supervisor", SYSTEM_LIBRARIES / "supervisor")
    _write(LIBRARIES / "pkg_resources.py", (SOURCES / "pkg_resources.py").read_bytes())
    _link(SYSTEM_LIBRARIES / "supvisors", LIBRARIES / "supvisors")
    for name in COMMANDS:
        _write(f"usr/bin/{name}", (SOURCES / name).read_bytes())
    _write(PREFIX / "plugin_sections.py", (SOURCES / "plugin_sections.py").read_bytes())
    _write(NEEDRESTART_CONF, (SOURCES / "needrestart.conf").read_bytes())
    _write(UNIT_DROP_IN, (SOURCES / "supervisor-unit.conf").read_bytes())


def _licences() -> Iterator[str]:
    """Yield the name, version and licence texts of each bundled library."""
    found = importlib.metadata.distributions(path=[str(TREE / LIBRARIES)])
    for library in sorted(found, key=lambda each: each.name.lower()):
        if library.name == "supvisors-ng":
            continue
        fields = library.metadata.json
        name = fields.get("license_expression") or fields.get("license")
        files = [
            file
            for file in library.files or ()
            if file.parts[0].endswith(".dist-info") and _LICENCE_FILE.search(str(file))
        ]
        if not name and not files:
            sys.exit(f"make deb: {library.name} declares no licence, so it cannot be bundled.")
        yield f"{'=' * 79}\n{library.name} {library.version}\n{'=' * 79}"
        if name:
            yield f"License: {name}"
        yield from (f"--- {file.name}\n\n{file.read_text().strip()}" for file in files)
    yield f"{'=' * 79}\nThe libraries of the web UI\n{'=' * 79}"
    yield (TREE / LIBRARIES / "supvisors/web/static/licenses.txt").read_text().strip()


def add_documents(version: str) -> None:
    """Add the documentation, the examples and the licences."""
    heading = (SOURCES / "copyright").read_text().strip()
    _write(DOCUMENTS / "copyright", "\n\n".join([heading, *_licences()]) + "\n")
    changes = (
        f"supvisors-ng ({version}) unstable; urgency=medium\n\n  * See CHANGELOG.md.\n\n"
        f" -- {MAINTAINER}  {email.utils.formatdate(BUILD_TIME_S).replace('-0000', '+0000')}\n"
    )
    _write(DOCUMENTS / "changelog.gz", changes)
    for page in (ROOT / "README.md", ROOT / "CHANGELOG.md", *ROOT.glob("docs/*.md")):
        _write(DOCUMENTS / page.relative_to(ROOT), page.read_bytes())
    for unit in ROOT.glob("packaging/systemd/*.service"):
        _write(DOCUMENTS / "examples" / unit.name, unit.read_bytes())
    _write("usr/share/lintian/overrides/supvisors-ng", (SOURCES / "lintian-overrides").read_bytes())


def compile_bytecode() -> None:
    """Include bytecode, which users other than root could not write at run time."""
    # Bytecode records the time of its source file. Checking a hash instead would slow each import.
    for source in (TREE / LIBRARIES).rglob("*.py"):
        os.utime(source, (BUILD_TIME_S, BUILD_TIME_S))
    # Use one process, because the bytes depend on the files that a process has compiled before.
    options = ("-q", "--invalidation-mode=timestamp", "-s", TREE, "-p", "/")
    _run(sys.executable, "-m", "compileall", *options, TREE / LIBRARIES, PYTHONHASHSEED="0")


def add_control_files(version: str, architecture: str) -> None:
    """Describe the package to dpkg, and give all files their final modes."""
    files = sorted(path for path in TREE.rglob("*") if path.is_file() and not path.is_symlink())
    sums = (
        f"{hashlib.md5(file.read_bytes()).hexdigest()}  {file.relative_to(TREE)}\n"
        for file in files
    )
    _write("DEBIAN/md5sums", "".join(sums))
    control = string.Template((SOURCES / "control").read_text()).substitute(
        version=version,
        architecture=architecture,
        maintainer=MAINTAINER,
        size_kib=sum(file.stat().st_size // 1024 + 1 for file in files),
        python=PYTHON,
        next_python=f"{sys.version_info.major}.{sys.version_info.minor + 1}",
        libc=platform.libc_ver()[1],
    )
    _write("DEBIAN/control", control)
    _write("DEBIAN/conffiles", f"/{NEEDRESTART_CONF}\n")
    programs = {TREE / "usr/bin" / name for name in COMMANDS}
    for name in "preinst", "postinst", "prerm", "postrm":
        _write(f"DEBIAN/{name}", (SOURCES / name).read_bytes())
        programs.add(TREE / "DEBIAN" / name)
    for path in (TREE, *TREE.rglob("*")):
        if not path.is_symlink():
            path.chmod(0o755 if path.is_dir() or path in programs else 0o644)


def main() -> None:
    """Build the package and print its path."""
    shutil.rmtree(TREE, ignore_errors=True)
    install_environment(sys.argv[1] if sys.argv[1:] else ".")
    (ours,) = importlib.metadata.distributions(name="supvisors-ng", path=[str(TREE / LIBRARIES)])
    version = debian_version(ours.version)
    architecture = _run("dpkg", "--print-architecture").strip()
    _show_step("writing the manual page and the shell completions")
    add_help()
    connect_to_system()
    add_documents(version)
    _show_step("compiling the bytecode")
    compile_bytecode()
    _show_step("compressing the package")
    add_control_files(version, architecture)
    dist = ROOT / "dist"
    dist.mkdir(exist_ok=True)
    for older in dist.glob("supvisors-ng_*.deb"):  # the documentation installs supvisors-ng_*.deb
        older.unlink()
    # The name has no tilde, because GitHub would rename the download and break SHA256SUMS.
    package = dist / f"supvisors-ng_{ours.version}_{architecture}.deb"
    _run("dpkg-deb", "--root-owner-group", "-Zxz", "-z2", "--build", TREE, package)
    print(package.relative_to(ROOT))


if __name__ == "__main__":
    main()
