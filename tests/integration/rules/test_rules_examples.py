"""Every rules example survives the loss of a host, except for what its comments say stays down.

An example marks a program that does not fail over with a comment that contains "No failover",
directly above its `<program>` element. `supvisors check` must list exactly the marked programs.
"""

from __future__ import annotations

import json
import re
import tempfile
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

import pytest
from lxml import etree

from supvisors.cli.demo import shop
from supvisors.cli.setup import supervisor_conf
from supvisors.domain.rules import CheckKind
from supvisors.domain.sections import GROUP_OPTIONS, HOST_OPTIONS, PROGRAM_OPTIONS, RULE_OPTIONS
from supvisors.rules import ClusterRules, parse_rules
from supvisors.rules.diagnostics import Diagnostics
from supvisors.rules.document import Element
from supvisors.rules.sections import application_element
from tests.support.cli.harness import run
from tests.support.docs.pages import DJANGO_GUIDE, read
from tests.support.live.cluster import EVERY_S, LONG, QUICK, LiveCluster, cluster
from tests.support.live.harness import BASE, wait_for
from tests.support.tree import ROOT

HOSTS = ("alpha", "beta", "gamma")
#: The number of processes that are made for each `<program pattern="...">`.
COPIES = 3


def _as_xml(element: Element) -> str:
    attributes = "".join(f' {name}="{value}"' for name, value in element.attributes.items())
    content = element.text + "".join(map(_as_xml, element.children))
    return f"<{element.tag}{attributes}>{content}</{element.tag}>"


def _read(text: str) -> supervisor_conf.ParsedConf:
    with tempfile.NamedTemporaryFile("w", buffering=1) as file:
        file.write(BASE.format(user=0) + re.sub(r"(?m)^(user|stdout_logfile) .*", "", text))
        return supervisor_conf.read(file.name)


def _rules_of_options(text: str) -> str:
    """Return the rules file that is equivalent to the options in Supervisor's sections."""
    ((name, sections),) = _read(text).rule_sections.items()
    return f"<root>{_as_xml(application_element(name, sections, Diagnostics(name)))}</root>"


def _examples() -> Iterator[tuple[str, str]]:
    for page in (ROOT / "README.md", DJANGO_GUIDE, *sorted((ROOT / "docs").rglob("*.md"))):
        blocks = re.findall(r"^```xml\n(?!<dependency>)(.*?)^```$", page.read_text(), re.M | re.S)
        options = re.findall(r"^```ini\n(.*?)^```$", page.read_text(), re.M | re.S)
        # Replicas never move. tests/integration/docs/test_deploy.py runs their example.
        options = [text for text in options if "instances = each" not in text]
        blocks += [_rules_of_options(o) for o in options if "failover =" in o and "[program:" in o]
        name = page.parent.name if page == DJANGO_GUIDE else page.name
        yield from ((f"{name}-{number}", block) for number, block in enumerate(blocks, 1))
    yield from ((file.name, file.read_text()) for file in sorted(ROOT.glob("examples/**/*.xml")))
    yield "demo", shop.RULES.format(database="beta, gamma, alpha", printer="alpha")


EXAMPLES = dict(_examples())
DEFAULT_RUN = "classic-supvisors.md-1"


def _application(name: str, strategy: str, **programs: str) -> str:
    elements = (
        f'<program name="{program}"><start_sequence>{sequence}</start_sequence>{rule}</program>'
        for sequence, (program, rule) in enumerate(programs.items(), 1)
    )
    return (
        f'<application name="{name}"><start_sequence>1</start_sequence>'
        f"{_strategy(strategy)}{''.join(elements)}</application>"
    )


def _strategy(name: str) -> str:
    return f"<running_failure_strategy>{name}</running_failure_strategy>"


PINNED = "<addresses>alpha</addresses>"
#: All but the filler start on alpha, so the reasons that `check` gives apply when alpha is killed.
EVERY_REASON = "".join(
    [
        "<root>",
        _application(
            "single",
            "RESTART_PROCESS",
            needed=f"{PINNED}<required>true</required>",
            moves="",
            two_hosts="<addresses>alpha, gamma</addresses>",
            stays=_strategy("CONTINUE"),
            index_0="<addresses>#</addresses>",
            everywhere="<instances>each</instances>",
        ),
        _application("stops", "RESTART_PROCESS", cause=_strategy("STOP_APPLICATION"), victim=""),
        _application(
            "whole",
            "RESTART_APPLICATION",
            early="",
            job=f"{PINNED}<required>true</required><wait_exit>true</wait_exit>",
            late="",
        ),
        _application(
            "full",
            "RESTART_PROCESS",
            filler="<addresses>beta</addresses><loading>70</loading>",
            large="<addresses>alpha, beta</addresses><loading>40</loading>",
        ),
        "</root>",
    ]
)


def _group_name(application: Any) -> str:
    """Return the name of an `<application>`, or a name that its simple pattern matches."""
    return str(
        application.get("name") or application.get("pattern").strip("^$").replace(r"\d+", "1")
    )


def _without_network_checks(text: str) -> str:
    """Remove the checks that the harmless programs cannot pass. They can only write to a log."""
    return re.sub(r"(?s)<(liveness|readiness) (?!log=)[^>]*?(/>|>.*?</\1>)", "", text)


def _with_required_applications(text: str) -> str:
    """Add the applications that an example requires, but leaves to another example."""
    required = set(re.findall(r"<requires>(\w+)</requires>", text))
    missing = sorted(required - set(re.findall(r'<application name="(\w+)"', text)))
    added = "".join(_application(name, "RESTART_PROCESS", server="") for name in missing)
    return text.replace("</root>", f"{added}</root>")


class Example:
    """A rules file, and a harmless program for each of its `<program>` elements.

    Attributes:
        marked: the namespecs that the comments exclude from failover.
        services: the namespecs of the programs that keep running.
    """

    def __init__(self, text: str) -> None:
        self.text = text = _with_required_applications(text)
        self.rules: ClusterRules = parse_rules(text.encode(), "rules.xml", HOSTS)[0]
        self.marked: set[str] = set()
        self.groups: dict[str, list[str]] = {}
        for program in etree.fromstring(text.encode()).iter("program"):
            group = _group_name(program.getparent())
            names = [f"{program.get('pattern')}{number}" for number in range(COPIES)]
            names = [program.get("name")] if program.get("name") else names
            self.groups.setdefault(group, []).extend(names)
            above = program.getprevious()
            if above is not None and above.tag is etree.Comment and "No failover" in above.text:
                self.marked |= {f"{group}:{name}" for name in names}
        for element in etree.fromstring(text.encode()).iter("failover"):
            self.groups.setdefault(_group_name(element.getparent()), []).append("unlisted")
        self.services = {
            f"{group}:{name}"
            for group, names in self.groups.items()
            for name in names
            if not self.rules.process(group, name).wait_exit
            and not self.rules.process(group, name).schedule
        }

    def programs(self) -> str:
        lines = []
        for group, names in self.groups.items():
            lines += [f"[group:{group}]", f"programs = {', '.join(f'{group}-{n}' for n in names)}"]
            for name in names:
                seconds = 1000 if f"{group}:{name}" in self.services else 0.3
                lines += [f"[program:{group}-{name}]", f"process_name = {name}"]
                check = self.rules.process(group, name).readiness
                output = check.target if check and check.kind is CheckKind.LOG else ""
                lines += [f"command = sh -c 'echo {output} && exec sleep {seconds}'"]
                lines += ["startsecs = 0", "autostart = false"]

                # A server that another program requires must not look like a one-shot program.
                is_required = self.rules.process(group, name).lacks_wait_exit
                lines += [f"autorestart = {str(is_required).lower()}"]
        return "\n".join(lines)

    def cluster(self, directory: Path) -> AbstractContextManager[LiveCluster]:
        (directory / "rules.xml").write_text(_without_network_checks(self.text))
        options = f"{QUICK}\nrules_file = {directory}/rules.xml\nstate_dir = %(here)s/state"
        if labels := sorted(set(re.findall(r"@(\w+)", self.text))):
            options += f"\nlabels = {', '.join(labels)}"
        return cluster(directory, options=options, programs=self.programs())


def listed_by_check(hosts: LiveCluster) -> dict[str, str]:
    """Return the programs that `supvisors check` lists, each with its first reason."""
    done = run("check", "--json", hosts.by_name["alpha"].conf)
    assert done.returncode == 0, done.stdout
    gaps = json.loads(done.stdout)["no_failover"]
    return {name: gap["reason"] for gap in reversed(gaps) for name in gap["processes"]}


def running(hosts: LiveCluster, names: list[str]) -> dict[str, list[str]]:
    """Return the hosts of each running program, as these hosts' supervisords report them."""
    found: dict[str, list[str]] = {}
    for name in names:
        for info in hosts.by_name[name].rpc().supervisor.getAllProcessInfo():
            if info["statename"] == "RUNNING" and info["group"] != "supvisors":
                found.setdefault(f"{info['group']}:{info['name']}", []).append(name)
    return found


def settle(hosts: LiveCluster, names: list[str], expected: set[str]) -> dict[str, list[str]]:
    """Wait until the expected programs run and the master has nothing more to do."""

    def is_settled() -> bool:
        status = hosts.status(names[0])
        is_idle = status["master"] in names and not hosts.status(status["master"])["plans"]
        return is_idle and expected <= running(hosts, names).keys()

    wait_for(
        is_settled,
        lambda: f"not running: {expected - running(hosts, names).keys()}\n{hosts.logs()}",
        timeout_s=60,
        every_s=EVERY_S,
    )
    return running(hosts, names)


def start_everything(hosts: LiveCluster, example: Example) -> dict[str, list[str]]:
    """Start the hosts, and by hand the programs that the example does not start automatically."""
    hosts.start()
    rpc = hosts.by_name["alpha"].rpc().supvisors
    manual = {
        namespec
        for namespec in example.services
        if example.rules.process(*namespec.split(":")).start_sequence <= 0
        or example.rules.application(namespec.split(":")[0]).start_sequence <= 0
    }
    settle(hosts, list(HOSTS), example.services - manual)
    for namespec in sorted(manual):
        rpc.start_process("", namespec)
    return settle(hosts, list(HOSTS), example.services)


def kill(hosts: LiveCluster, name: str, expected: set[str]) -> dict[str, list[str]]:
    hosts.kill_host(name)
    others = hosts.others(name)
    hosts.wait_address(name, "SILENT", *others)
    return settle(hosts, others, expected)


#: The name, sections, default and example of each option in the two references.
OPTIONS = re.findall(
    r"^### `(\w+)`$.*?^- Section: (.*?)\n- Default: (.*?)\n- Example: `(.*?)`$",
    "".join(map(read, ("program-options.md", "classic-supvisors.md"))),
    re.M | re.S,
)
RULES = [each for each in OPTIONS if each[0] not in HOST_OPTIONS]


def _rules_with(option: str, section: str, failover: str = "spread") -> tuple[Any, Any, Any]:
    """Return the rules of a group and of its program, and its processes, with another option."""
    lines = {
        "group": f"[group:shop]\nprograms = web\nfailover = {failover}\n",
        "program": "[program:web]\ncommand = true\n",
    }
    lines[section] += f"{option}\n"
    text = "".join(lines.values())
    rules, _ = parse_rules(_rules_of_options(text).encode(), "rules", HOSTS)
    return rules.application("shop"), rules.process("shop", "web"), _read(text).processes


def test_reference_lists_every_option_with_its_sections() -> None:
    # These are synonyms, and the option that names a model in an XML file.
    without_heading = {"distributed", "identifiers", "loading", "reference"}
    assert {name for name, *_ in OPTIONS} == HOST_OPTIONS | RULE_OPTIONS - without_heading
    for name, sections, _, _ in RULES:
        assert ("group" in sections) == (name in GROUP_OPTIONS), name
        assert ("program" in sections) == (name in PROGRAM_OPTIONS), name


@pytest.mark.parametrize(
    ("name", "sections", "default", "example"), RULES, ids=[name for name, *_ in RULES]
)
def test_documented_example_changes_the_rules_and_the_default_does_not(
    name: str, sections: str, default: str, example: str
) -> None:
    section = sections.split()[-1]
    failover = "together" if name == "floating_address" else "spread"
    plain = _rules_with("", section, failover)

    assert _rules_with(example, section, failover) != plain
    if name == "start_sequence":
        # Writing this default has an effect of its own: it overrides `autostart = false`.
        assert {f"`{rule.start_sequence}`" for rule in plain[:2]} == {default}
    elif name == "self_fence":
        assert plain[1].suspends
    elif name == "running_failure_strategy":
        # Writing this default has an effect too: it overrides `autorestart = false`.
        assert default.startswith(f"`{plain[1].running_failure_strategy}`")
    elif value := re.match(r"`(.+?)`", default):
        assert _rules_with(f"{name} = {value[1]}", section, failover) == plain


def test_index_selector_is_a_comment_after_a_space() -> None:
    assert "#" in _rules_with("addresses = @gpu,#", "program")[1].addresses
    assert "#" not in _rules_with("addresses = @gpu, #", "program")[1].addresses


def test_the_examples_include_the_readme_the_documentation_and_the_example_file() -> None:
    assert {DEFAULT_RUN, "README.md-1", "rules.xml"} <= EXAMPLES.keys()


@pytest.mark.parametrize("name", EXAMPLES)
def test_check_lists_exactly_the_programs_that_an_example_marks_as_having_no_failover(
    tmp_path: Path, name: str
) -> None:
    example = Example(EXAMPLES[name])
    with example.cluster(tmp_path) as hosts:
        assert listed_by_check(hosts).keys() == example.marked


@pytest.mark.parametrize(
    "name",
    [
        name if name == DEFAULT_RUN else pytest.param(name, marks=pytest.mark.long("live-long"))
        for name in EXAMPLES
    ],
)
def test_an_example_runs_again_after_a_host_is_killed(tmp_path: Path, name: str) -> None:
    """The default run kills the busiest host. The long run then also kills the second busiest."""
    example = Example(EXAMPLES[name])
    must_run = example.services - example.marked
    assert must_run, "an example should show a failover"
    with example.cluster(tmp_path) as hosts:
        if "<apart>" in example.text:
            hosts.separate_nodes()
        before = start_everything(hosts, example)
        candidates = list(HOSTS)
        for is_last in (False, True) if LONG else (True,):
            victim = max(candidates, key=lambda h: sum(before[n] == [h] for n in must_run))
            assert any(before[namespec] == [victim] for namespec in must_run)
            after = kill(hosts, victim, must_run)
            assert all(len(after[namespec]) == 1 for namespec in must_run)
            if not is_last:
                candidates.remove(victim)
                hosts.start(victim)
                before = settle(hosts, list(HOSTS), must_run)


@pytest.mark.long("live-long")
def test_check_and_what_if_list_the_programs_that_do_not_fail_over_when_a_host_is_killed(
    tmp_path: Path,
) -> None:
    example = Example(EVERY_REASON)
    with example.cluster(tmp_path) as hosts:
        listed = listed_by_check(hosts)
        before = start_everything(hosts, example)
        assert [name for name in before if "alpha" not in before[name]] == ["full:filler"]
        down = set(hosts.by_name["beta"].rpc().supvisors.plan_loss("alpha")["down"])
        assert down - listed.keys() == {"stops:victim", "whole:late", "full:large"}
        after = kill(hosts, "alpha", example.services - listed.keys() - down)
        moved = {n for n in example.services if set(after.get(n, ())) - set(before[n])}
    assert moved == example.services - listed.keys() - down
    assert listed == {
        "single:needed": "one_allowed_host",
        "single:stays": "continue",
        "single:index_0": "one_allowed_host",
        "single:everywhere": "one_per_host",
        "stops:cause": "stop_application",
        "full:filler": "one_allowed_host",
    }
