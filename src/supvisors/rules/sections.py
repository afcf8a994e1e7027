"""Converts the rule options of Supervisor's sections into the elements that `reader.py` reads."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator
from contextlib import suppress
from difflib import get_close_matches
from typing import Final

from supvisors.domain.rules import CheckKind
from supvisors.domain.sections import GroupSections, Section, check_arguments
from supvisors.rules.checks import CHECK_ELEMENTS
from supvisors.rules.cluster_rules import FloatingAddress
from supvisors.rules.diagnostics import Diagnostics, OptionLine
from supvisors.rules.document import Element
from supvisors.rules.table import APPLICATION_ELEMENTS

_OF_APPLICATION: Final = {row.name for row in APPLICATION_ELEMENTS} | {"floating_address"}


def application_element(
    name: str, sections: tuple[Section, ...], diagnostics: Diagnostics
) -> Element:
    """Return the `<application>` element that a group's sections stand for.

    In the section of a program without a group, each option that an application can have applies
    to the application.
    """
    own = sections[0]
    children = []
    for section in sections:
        elements = list(option_elements(section, diagnostics))
        if section is own:
            children += [e for e in elements if e.tag in _OF_APPLICATION or not own.process]
            elements = [each for each in elements if each not in children]
        if elements:
            attributes = {"pattern" if section.is_pattern else "name": section.process}
            line = OptionLine.in_file(section.file, section.line)
            children.append(Element("program", line, attributes, "", tuple(elements)))
    if address := next((each for each in children if each.tag == "floating_address"), None):
        _check_address(address, own, diagnostics)
        children.remove(address)
    line = OptionLine.in_file(own.file, own.line)
    return Element("application", line, {"name": name}, "", tuple(children))


def without_overridden(
    root: Element, sections: GroupSections, diagnostics: Diagnostics
) -> tuple[list[Element], frozenset[str]]:
    """Return the XML elements that apply, and the applications whose options override theirs.

    The XML stays stored, so that it applies again if the change to options is reverted.
    """
    kept = []
    overridden = set()
    for element in root.children:
        name = element.attributes.get("name", "")
        if element.tag != "application" or not sections.get(name):
            kept.append(element)
            continue

        overridden.add(name)
        own = sections[name][0]
        problem = f"this is ignored, because [{own.header}] in {own.file} has rule options"
        hint = "Remove it, and run 'supvisors rules apply FILE'"
        diagnostics.add_warning(element.line, f"application {name}", problem, hint)
    return kept, frozenset(overridden)


def floating_addresses(sections: GroupSections) -> Iterator[FloatingAddress]:
    """Yield the floating address of each group that has a valid one."""
    for own in (each[0] for each in sections.values() if each):
        value, number = own.options.get("floating_address", ("", 0))
        with suppress(ValueError, IndexError):
            ip = str(ipaddress.ip_interface(value.split()[0]).ip)
            line = OptionLine.in_file(own.file, number)
            yield FloatingAddress(ip, line, f"[{own.header}] floating_address")


def option_elements(section: Section, diagnostics: Diagnostics) -> Iterator[Element]:
    """Yield the element that each option of a section stands for."""
    for option, (value, number) in section.options.items():
        line = OptionLine.in_file(section.file, number)
        if option not in CHECK_ELEMENTS:
            yield Element(option, line, {}, value.strip(), ())
            continue
        try:
            yield _check_element(option, value, line)
        except ValueError as error:  # the value is not shown, because it may have a password
            hint = (
                f"Write a URL, or name=value words with shell quoting, such as: {option} = tcp=8080"
            )
            diagnostics.add_error(line, f"[{section.header}] {option}", str(error).lower(), hint)


def _check_element(option: str, value: str, line: int) -> Element:
    attributes: dict[str, str] = {}
    headers = []
    for number, word in enumerate(check_arguments(value), 1):
        name, has_value, text = word.partition("=")
        if not has_value:
            raise ValueError("a word has no equals sign")

        # Without quotes, the token in `header=Authorization: dXNlcg==` becomes a name.
        known = (*CHECK_ELEMENTS[option].attributes, "header")
        if not get_close_matches(name, (*known, *CheckKind, "failures")):
            raise ValueError(f"word {number} begins with none of the names {', '.join(known)}")
        if name in attributes:
            raise ValueError(f"{name} is given twice")
        if name == "header":
            name, _, text = text.partition(":")
            headers.append(Element("header", line, {"name": name}, text.strip(), ()))
        elif name == CheckKind.NOTIFY and text.lower() in ("true", "yes", "on"):
            attributes[name] = "true"
        else:
            attributes[name] = text
    return Element(option, line, attributes, "", tuple(headers))


def _check_address(element: Element, own: Section, diagnostics: Diagnostics) -> None:
    def reject(problem: str, hint: str) -> None:
        path = f"[{own.header}] floating_address"
        diagnostics.add_error(element.line, path, problem, hint, element.text)

    address, *interfaces = element.text.split() or [""]
    hint = "Use an unused address of the hosts' subnet, such as 192.0.2.50 or '192.0.2.50 eth0'"
    try:
        ip = ipaddress.ip_interface(address).ip
        if ip.is_multicast or ip.is_unspecified or ip.is_loopback:
            reject("a multicast, loopback or wildcard address cannot move", hint)
    except ValueError:
        reject("not an IP address", hint)
    if len(interfaces) > 1:
        reject("only one interface can follow the address", hint)
    if own.options.get("failover", ("",))[0] == "spread":
        reject("the address could be on another host than its service", "Set failover = together")
    if not own.header.startswith(("group:", "program:")):
        reject("this kind of group cannot have another program", "Use a [group:…] section")
