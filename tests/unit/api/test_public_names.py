"""Words that the glossary has replaced stay out of public names."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

import supvisors
from supvisors.web.routes.openapi import document

SOURCES = Path(supvisors.__file__).parent
WORDS = re.compile(r"(?<![a-z])(s?board|happenings?|site|cure|orders|hub)(?![a-z])", re.IGNORECASE)
#: Terms of HTTP and Python.
ORDINARY = re.compile(r"(cross|same|fetch)-site|site-packages", re.IGNORECASE)


def test_openapi_document_has_no_removed_word() -> None:
    assert WORDS.findall(str(document())) == []


@pytest.mark.slow
def test_no_key_option_metric_or_file_name_has_a_removed_word() -> None:
    """In the sources, such a name is a string without spaces, or an annotated name."""
    found = []
    for path in SOURCES.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            match node:
                case ast.Constant(str(name)) | ast.AnnAssign(ast.Name(name)):
                    is_ordinary = " " in name or ORDINARY.search(name.replace("_", "-"))
                    if WORDS.search(name) and not is_ordinary:
                        found.append((path, name))
    assert found == []
