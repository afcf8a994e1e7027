"""Writes the runtime dependencies of a release as a CycloneDX SBOM in JSON: `sbom.py FILE`.

The output is reproducible: the same lock file gives the same bytes.
"""

from __future__ import annotations

import json
import re
import sys
import tomllib
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote
from xml.etree import ElementTree

ROOT: Final = Path(__file__).parents[1]

_ENTRY: Final = re.compile(r"^([a-z0-9.-]+)==([^\s;]+)( ;.*?)? \\\n((?:    .*\n)+)", re.M)
_HASH: Final = re.compile(r"--hash=sha256:([0-9a-f]{64})")
_NEEDED_BY: Final = re.compile(r"#(?: via)? +([a-z0-9.-]+)(?: \(.*\))?$", re.M)


def sbom(lock: str, version: str) -> dict[str, Any]:
    """Return the SBOM of a release.

    Args:
        lock: text of `requirements.lock`.
        version: of the release.
    """
    refs = {"supvisors-ng": f"pkg:pypi/supvisors-ng@{version}"}
    components = []
    needs = dict[str, list[str]]()
    for name, its, marker, rest in _ENTRY.findall(lock):
        refs[name] = f"pkg:pypi/{name}@{its}"
        component = _component("library", name, its)
        component["scope"] = "optional" if marker else "required"
        component["hashes"] = [{"alg": "SHA-256", "content": h} for h in _HASH.findall(rest)]
        components.append(component)
        for user in _NEEDED_BY.findall(rest):
            needs.setdefault(user, []).append(name)
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": _component("application", "supvisors-ng", version)},
        "components": components,
        "dependencies": [
            {"ref": ref, "dependsOn": [refs[need] for need in needs.get(name, [])]}
            for name, ref in refs.items()
        ],
    }


def page_libraries() -> list[dict[str, Any]]:
    """Return the components that are bundled into the web UI."""
    packages = json.loads((ROOT / "ui" / "package-lock.json").read_text())["packages"]
    return [
        _component("library", path.removeprefix("node_modules/"), package["version"], "npm")
        for path, package in packages.items()
        if path and not package.get("dev")
    ]


def java_libraries() -> list[dict[str, Any]]:
    """Return the Java client's direct runtime dependencies, which its jars bundle."""
    pom = ElementTree.parse(ROOT / "clients" / "java" / "pom.xml")
    properties = {f"${{{each.tag}}}": each.text or "" for each in pom.iterfind("properties/*")}
    return [
        _component(
            "library",
            f"{each.findtext('groupId')}/{each.findtext('artifactId')}",
            properties[each.findtext("version", "")],
            "maven",
        )
        for each in pom.iterfind("dependencies/dependency")
        if each.findtext("scope") != "test"
    ]


def _component(kind: str, name: str, version: str, index: str = "pypi") -> dict[str, Any]:
    purl = f"pkg:{index}/{quote(name)}@{version}"
    return {"type": kind, "bom-ref": purl, "name": name, "version": version, "purl": purl}


def main() -> None:
    """Write the file that the command line names."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["version"]
    source = (ROOT / project["path"]).read_text()
    found = re.search(r'__version__ = "(.*?)"', source)
    assert found is not None, f"{project['path']} has no version"
    written = sbom((ROOT / "requirements.lock").read_text(), found[1])
    for library in [*page_libraries(), *java_libraries()]:
        written["components"].append(library)
        written["dependencies"][0]["dependsOn"].append(library["bom-ref"])
    Path(sys.argv[1]).write_text(f"{json.dumps(written, indent=2)}\n")


if __name__ == "__main__":
    main()
