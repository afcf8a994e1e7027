"""Builds the jars of the Java client, and programs that use them."""

from __future__ import annotations

import functools
from pathlib import Path

from supvisors import __version__
from tests.support.client.builds import build_lock, run
from tests.support.tree import ROOT

SOURCE = ROOT / "clients" / "java"
TARGET = SOURCE / "target"
#: What the names of the jars have after the version.
JARS = ("", "-all", "-plain", "-sources", "-javadoc")
MAVEN = ("mvn", "--batch-mode", "--quiet", "--file", str(SOURCE / "pom.xml"))
PRINT_EVENTS = "org.supvisors.event.examples.PrintEvents"
FOLLOW_CLUSTER = "org.supvisors.event.examples.FollowCluster"


@functools.cache
def build() -> None:
    """Build the jars if one is missing or older than its sources.

    `make` builds them beforehand, so this only matters when these tests run on their own.
    """
    with build_lock("java"):
        _build()


def _build() -> None:
    made_of = [SOURCE / "pom.xml", *(SOURCE / "src").rglob("*.*")]
    newest = max(file.stat().st_mtime for file in made_of)
    jars = [TARGET / f"supvisors-client-{__version__}{classifier}.jar" for classifier in JARS]
    if all(jar.exists() and jar.stat().st_mtime >= newest for jar in jars):
        return
    run(*MAVEN, "package", "-DskipTests")


def jar(classifier: str = "-all") -> Path:
    build()
    return TARGET / f"supvisors-client-{__version__}{classifier}.jar"


def main_class(block: str, port: int) -> str:
    """Return the source of the class `Block`, whose main method runs a block of the page."""
    if "public class Events" in block:
        return block.replace("class Events", "class Block").replace("65002", str(port))
    imports = [line for line in block.splitlines() if line.startswith("import ")]
    body = "\n".join(line for line in block.splitlines() if line not in imports)
    return (
        "\n".join(imports)
        + "\npublic class Block {\n"
        + "public static void main(String[] arguments) throws Exception {\n"
        + body.replace("65002", str(port))
        + "\n}\n}\n"
    )
