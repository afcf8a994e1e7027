"""Rewrites the XML of rules files that use the spellings of classic Supvisors.

The functions change a tree in place. Elements keep their line numbers, so that errors refer to the
file as it was written.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from supvisors.config import Settings
from supvisors.rules.addresses import expand, is_name
from supvisors.rules.diagnostics import Diagnostics, join, name_hint
from supvisors.rules.document import Node, entries_of, line_of, set_text, text_of
from supvisors.rules.table import ADDRESS_LIST, BOOLEAN_DIGITS, DISTRIBUTED, SEQUENCE


def path_of(node: Node) -> str:
    """Return the path of an element as messages show it; see `diagnostics.join`."""
    parts = []
    for each in (node, *node.iterancestors())[:-1]:
        name = f"pattern {each.get('pattern')}" if "pattern" in each.attrib else each.get("name")
        parts.append(f"{each.tag} {name or ''}".strip())
    return join(*reversed(parts))


# --- Structure -----------------------------------------------------------------------------


def stops_lowest_first(root: Node) -> bool:
    """Return whether a file has `<pattern>`, which only the releases up to 0.8 had."""
    return bool(root.xpath("application/pattern | application/programs/pattern"))


def reject_old_stop_sequence(root: Node, file: str, diagnostics: Diagnostics) -> None:
    """Report a file whose programs would now stop in the opposite order."""
    node = root.find(".//stop_sequence")
    if node is not None and stops_lowest_first(root):
        diagnostics.add_error(
            line_of(node, file),
            path_of(node),
            "this file has a <pattern> element, so it was written for classic Supvisors 0.8 or "
            "older, which stopped the lowest stop_sequence first. Now the highest stops first",
            f"Replace the file with the output of 'supvisors migrate --rules {file}'",
            text_of(node),
        )


def rewrite_programs(root: Node, file: str, diagnostics: Diagnostics) -> None:
    """Remove `<programs>` around programs, and turn `<pattern>` into `<program pattern>`."""
    for wrapper in root.findall("application/programs"):
        problem = "<programs> can contain only <program> elements"
        for value in filter(None, (text_of(wrapper), *map("=".join, wrapper.items()))):
            line = line_of(wrapper, file)
            diagnostics.add_error(line, path_of(wrapper), problem, "Remove the rest", value)
        for node in wrapper.xpath("*[not(self::program or self::pattern)]"):
            hint = "Move this element to the <application> or to a <program>, or remove it"
            diagnostics.add_error(line_of(node, file), path_of(node), problem, hint, text_of(node))
            wrapper.remove(node)
        if text_of(wrapper):
            set_text(wrapper, "")
        _unwrap(wrapper)
    for node in root.findall("application/pattern"):
        node.tag = "program"
        if "name" in node.attrib and "pattern" not in node.attrib:
            node.set("pattern", node.attrib.pop("name"))


def _unwrap(wrapper: Node) -> None:
    """Replace an element with its children, and reduce their indentation to its own."""
    previous = wrapper.getprevious()
    parent = wrapper.getparent()
    outer = _indentation(parent.text if previous is None else previous.tail)
    inner = _indentation(wrapper.text)
    for node in wrapper.iterdescendants():
        node.text = node.text and node.text.replace(inner, outer)
        node.tail = node.tail and node.tail.replace(inner, outer)
    for child in list(wrapper):
        wrapper.addprevious(child)
    # Removing an element also removes the text after it.
    if (last := wrapper.getprevious()) is not None:
        last.tail = (last.tail or "").rstrip() + (wrapper.tail or "")
    else:
        parent.text = (parent.text or "").rstrip() + (wrapper.tail or "")
    parent.remove(wrapper)


def _indentation(text: str | None) -> str:
    """Return the line break and the indentation with which a text ends."""
    last_line = (text or "").rpartition("\n")[2]
    return "\n" + (last_line if last_line.isspace() else "")


# --- Models and aliases --------------------------------------------------------------------


def is_classic(root: Node) -> bool:
    """Return whether a file has an element that only classic Supvisors has."""
    return any(True for _ in root.iter("programs", "pattern", "identifiers", "distributed"))


def replace_spaces_in_names(root: Node, roots: Mapping[str, Node]) -> bool:
    """Write the names of models and aliases with underscores; return whether any had a space.

    Args:
        root: the file to change.
        roots: all files of its set.
    """
    aliases = {node.get("name", "").replace(" ", "_") for _, node in _find(roots, "alias")}
    has_changed = False
    for node in root.iter("model", "alias"):
        if " " in node.get("name", ""):
            node.set("name", node.get("name").replace(" ", "_"))
            has_changed = True
    for node in root.iter("reference", "alias", "addresses", "identifiers"):
        before = [text_of(node)] if node.tag == "reference" else entries_of(node)
        after = [entry.replace(" ", "_") for entry in before]
        # In any other entry of a list, a space means that a comma is missing.
        if after != before and (node.tag == "reference" or {*after} - {*before} <= aliases):
            set_text(node, ", ".join(after))
            has_changed = True
    return has_changed


def remove_unknown_references(
    file: str, roots: Mapping[str, Node], diagnostics: Diagnostics
) -> bool:
    """Remove the references of a file that name no model of its set; return if there were any."""
    models = [node.get("name", "").replace(" ", "_") for _, node in _find(roots, "model")]
    nodes = roots[file].xpath("(model | application/program)/reference[not(* or @*)]")
    unknown = [node for node in nodes if text_of(node) not in models]
    for node in unknown:
        name = text_of(node)
        problem = "this names no <model> element, so it is ignored, as in classic Supvisors"
        hint = name_hint(name, models, "models") if name and models else "Remove it"
        diagnostics.add_warning(line_of(node, file), path_of(node), problem, hint, name)
        set_text(node, "")
        _unwrap(node)
    return bool(unknown)


# --- Host names ----------------------------------------------------------------------------


def rewrite_hosts(
    roots: Mapping[str, Node],
    addresses: Sequence[str] | None,
    settings: Settings | None,
    diagnostics: Diagnostics,
) -> bool:
    """Replace each `host:port` with a host name, and unknown `identifiers` with labels.

    Afterwards the rules mean the same on a host with another configuration.

    Args:
        roots: the files of one rule set, by name.
        addresses: the host names, or None if any name can be a host's. The hosts in `settings`
            then decide what is a label, if they are all the hosts.

    Returns:
        whether anything was replaced.
    """
    names = _HostNames(roots, addresses, settings)
    has_changed = False
    for file, node in _find(roots, "alias", "addresses", "identifiers"):
        try:
            before = list(ADDRESS_LIST.kind.read(text_of(node)))
        except ValueError:
            continue  # the reader reports the list as it is written

        after: list[str] = []
        for entry in before:
            after += names.translate(entry, file, node, diagnostics)

        if after != before:
            set_text(node, ", ".join(after))
            has_changed = True
    return has_changed


class _HostNames:
    """Decides what each entry in the host lists of a rule set refers to. See `rewrite_hosts`."""

    def __init__(
        self, roots: Mapping[str, Node], addresses: Sequence[str] | None, settings: Settings | None
    ) -> None:
        self._host_aliases = dict(settings.host_aliases) if settings is not None else {}

        #: None if nothing is known about the cluster's hosts.
        self._hosts = addresses
        self._knows_all_hosts = addresses is not None
        if addresses is None and settings is not None:
            self._hosts = [entry.name for entry in settings.addresses]
            self._knows_all_hosts = settings.lists_all_hosts

        self._aliases = {node.get("name"): entries_of(node) for _, node in _find(roots, "alias")}
        self._has_identifiers = any(_find(roots, "identifiers"))
        written = [entry for _, node in _find(roots, "addresses") for entry in entries_of(node)]
        self._used_in_addresses = set(expand(written, self._aliases))

    def translate(
        self, entry: str, file: str, node: Node, diagnostics: Diagnostics
    ) -> Sequence[str]:
        """Return the entries that replace one entry of the list `node`."""
        # Without a configuration, any name can be a host's.
        if self._hosts is None:
            return [entry]

        if not is_name(entry) or entry in self._hosts or entry in self._aliases:
            return [entry]

        # Classic rules can name an entry of `supvisors_list` by its `host` or `host:port`.
        if entry.lower() in self._host_aliases:
            return self._host_aliases[entry.lower()]

        # The reader must reject an unknown name that `<addresses>` uses, even through an alias.
        is_only_for_identifiers = self._has_identifiers and entry not in self._used_in_addresses
        if node.tag != "identifiers" and not is_only_for_identifiers:
            return [entry]

        # In `<identifiers>`, an unknown name is a label, unless it may be a host that is not
        # listed in this host's configuration.
        is_label = self._knows_all_hosts
        known = (*self._hosts, *filter(None, self._aliases))
        problem, hint = _unknown_name_warning(entry, known, is_label=is_label)
        diagnostics.add_warning(line_of(node, file), path_of(node), problem, hint, text_of(node))
        return [f"@{entry}" if is_label else entry]


def _unknown_name_warning(entry: str, known: Sequence[str], *, is_label: bool) -> tuple[str, str]:
    """Return the problem and the hint for an unknown name in `<identifiers>`."""
    if is_label:
        return (
            f"{entry} is neither a host nor an alias, so it is treated as a label",
            f"{name_hint(entry, known, 'known names')}. If it is a label, write @{entry}",
        )
    return (
        f"this host does not know all hosts of the cluster, so {entry} is treated as a host",
        f"If it is a label, write @{entry}. Otherwise rename <identifiers> to <addresses>",
    )


def _find(roots: Mapping[str, Node], *tags: str) -> Iterator[tuple[str, Node]]:
    for file, root in roots.items():
        for node in root.iter(*tags):
            yield file, node


# --- For `supvisors migrate --rules` -------------------------------------------------------


def rename_elements(root: Node) -> None:
    """Replace the classic names and values that the reader would otherwise accept as they are."""
    for node in root.iter("identifiers"):
        node.tag = "addresses"
    for node in root.iter("distributed"):
        node.tag = "distribution"
        set_text(node, DISTRIBUTED.read(text_of(node)).name)
    for node in root.iter("required", "wait_exit"):
        if text_of(node) in BOOLEAN_DIGITS:
            set_text(node, BOOLEAN_DIGITS[text_of(node)])


def reverse_stop_sequences(root: Node) -> None:
    """Convert stop sequences that stopped the lowest first and had the default 0.

    They are negated, so that processes without a rule keep their place in the order. The default is
    now the `start_sequence`, so a 0 is written where that would apply.
    """
    nodes = root.findall(".//stop_sequence")
    if not nodes:
        return
    for node in nodes:
        # Those releases treated a negative number as 0.
        set_text(node, str(-max(0, SEQUENCE.read(text_of(node)))))
    models = {model.get("name"): model for model in root.findall("model")}
    for rule in root.iter("application", "program"):
        tags = {child.tag for each in _with_models(rule, models) for child in each}
        if "start_sequence" in tags and "stop_sequence" not in tags:
            stop = rule.makeelement("stop_sequence")
            stop.text = "0"
            before = next(rule.iterchildren("start_sequence", "reference"))
            before.addnext(stop)
            stop.tail = before.tail
            before.tail = _indentation(rule.text) if "\n" in (rule.text or "") else None


def _with_models(rule: Node, models: Mapping[str, Node]) -> list[Node]:
    """Return a rule, followed by the chain of models that it references."""
    chain = [rule]
    while (reference := chain[-1].find("reference")) is not None:
        model = models.get(text_of(reference))
        if model is None or model in chain:
            break
        chain.append(model)
    return chain
