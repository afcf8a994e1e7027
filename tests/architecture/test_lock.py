"""Runtime dependencies have version bounds, and `requirements.lock` pins them with hashes.

The SBOM of a release (`tools/sbom.py`) lists the same versions.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from xml.etree import ElementTree

from packaging.requirements import Requirement

from tests.support.lock_file import entries
from tests.support.tree import ROOT
from tools.sbom import sbom

HINT = "run 'make lock'"


def needed() -> list[Requirement]:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    extras = project["optional-dependencies"]
    texts = project["dependencies"] + extras["http"] + extras["top"] + extras["nats"]
    return [Requirement(text) for text in texts]


def artifacts() -> Iterator[str]:
    """Yield the Maven repository folder of each artifact that `clients/java/pom.xml` requires."""
    pom = (ROOT / "clients" / "java" / "pom.xml").read_text()
    for name, value in re.findall(r"<([\w.]+\.(?:version|oldest))>(.*?)</", pom):
        pom = pom.replace(f"${{{name}}}", value)
    for element in ElementTree.fromstring(pom).iter():
        found = [element.findtext(word) for word in ("groupId", "artifactId", "version")]
        if element.tag != "project" and all(found):
            group, *rest = map(str, found)
            yield "/".join([group.replace(".", "/"), *rest, ""])


def test_dependency_bounds_exclude_the_next_major_release() -> None:
    for requirement in needed():
        assert "<" in {each.operator for each in requirement.specifier}, requirement


def test_every_dependency_is_pinned_within_its_bounds() -> None:
    pinned = entries()
    for requirement in needed():
        version = pinned[requirement.name].partition("==")[2].split()[0]
        assert requirement.specifier.contains(version), f"{requirement}, not {version}: {HINT}"


def test_dependency_bounds_exclude_releases_with_advisories() -> None:
    last_excluded = {"lxml": "6.1.99", "starlette": "1.10.99"}
    bounds = {each.name: each.specifier for each in needed()}
    assert [name for name, old in last_excluded.items() if bounds[name].contains(old)] == []


def test_every_pin_has_a_hash() -> None:
    assert [name for name, entry in entries().items() if "--hash=sha256:" not in entry] == []


def test_sbom_lists_the_locked_dependencies() -> None:
    written = sbom((ROOT / "requirements.lock").read_text(), "1.2.3")
    assert (written["bomFormat"], written["specVersion"]) == ("CycloneDX", "1.6")
    components = {component["name"]: component for component in written["components"]}
    assert components.keys() == entries().keys()
    for name, entry in entries().items():
        hashes = [each["content"] for each in components[name]["hashes"]]
        assert hashes == re.findall(r"sha256:(\w+)", entry)
        assert entry.startswith(f"{name}=={components[name]['version']} ")
    needs = {each["ref"]: each["dependsOn"] for each in written["dependencies"]}
    direct = {components[requirement.name]["bom-ref"] for requirement in needed()}
    assert set(needs["pkg:pypi/supvisors-ng@1.2.3"]) == direct
    assert needs.keys() - {"pkg:pypi/supvisors-ng@1.2.3"} == {
        c["bom-ref"] for c in written["components"]
    }
    assert "://" not in str(written), "packages may come from any registry"


def test_every_maven_artifact_has_a_checksum() -> None:
    checksums = (ROOT / "clients" / "java" / "checksums.txt").read_text()
    assert len(list(artifacts())) > 10
    assert [each for each in artifacts() if each not in checksums] == [], "run 'make lock-java'"
