"""The generated option references, docs/options.md and the end of docs/classic-supvisors.md."""

from __future__ import annotations

import re

from supvisors.config.hooks import HOOK_OPTIONS
from supvisors.config.http import HTTP_OPTIONS
from supvisors.config.table import OPTIONS
from tools import option_reference

ALL_OPTIONS = (*OPTIONS, *HTTP_OPTIONS, *HOOK_OPTIONS)


def test_the_committed_reference_is_current() -> None:
    is_current = option_reference.TARGET.read_text() == option_reference.source()
    assert is_current, "docs/options.md is out of date: run 'make fmt' to regenerate it"


def test_the_committed_reference_of_classic_options_is_current() -> None:
    is_current = option_reference.CLASSIC_TARGET.read_text() == option_reference.classic_source()
    assert is_current, "docs/classic-supvisors.md is out of date: run 'make fmt' to regenerate it"


def test_the_reference_shows_every_option_with_its_real_default() -> None:
    _, classic = option_reference.classic_source().split(option_reference.CLASSIC_MARKER)
    text = option_reference.source() + classic
    entries = re.findall(r"^### `(.+?)`$.*?^- Default: (.*?)$", text, re.M | re.S)
    shown = dict(entries)
    assert "xmlrpc_commands" in shown
    for option in ALL_OPTIONS:
        if option.default in (None, "", ()):  # the page explains these in words
            assert shown[option.name]
        else:
            assert option.kind.read(shown[option.name]) == option.default, option.name
