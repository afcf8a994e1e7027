"""Malformed and malicious XML documents."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from supvisors.config import ConfigError
from supvisors.rules import parse_rules, read_file
from supvisors.rules.document import parse_root
from supvisors.rules.table import BYTES_MAX
from tests.support.rules.harness import ADDRESSES, FILE, book, errors_of

XML = "Check this line and the lines before it."

#: Each document, with its expected error.
BROKEN = {
    b"": f"1: invalid XML: Document is empty. {XML}",
    b"<root>\n<a></root>": (
        f"2: invalid XML: Opening and ending tag mismatch: a line 2 and root. {XML}"
    ),
    b"<root>\n&what;</root>": f"2: invalid XML: Entity 'what' not defined. {XML}",
    b"<root>\n\xff</root>": "2: the text is not UTF-8. Save the file as UTF-8.",
    "<root/>".encode("utf-16"): "1: the text is not UTF-8. Save the file as UTF-8.",
    "<root/>".encode("utf-16-le"): "1: the text is not UTF-8. Save the file as UTF-8.",
    b"<!-- a --> <?p i?>\n<!DOCTYPE root><root/>": (
        "2: a document type declaration is not allowed. Remove <!DOCTYPE …>."
    ),
    b'\xef\xbb\xbf<?xml version="1.0"?><!DOCTYPE root SYSTEM "http://127.0.0.1/"><root/>': (
        "1: a document type declaration is not allowed. Remove <!DOCTYPE …>."
    ),
}


@pytest.mark.parametrize(("data", "message"), BROKEN.items())
def test_a_document_that_is_not_a_rules_file_is_rejected(data: bytes, message: str) -> None:
    assert errors_of(data) == [message]


def test_an_external_entity_is_rejected(tmp_path: Path) -> None:
    secret = tmp_path / "secret"
    secret.write_text("gamma")
    text = f'<!DOCTYPE root [<!ENTITY s SYSTEM "file://{secret}">]><root>&s;</root>'
    (error,) = errors_of(text)
    assert error.startswith("1: ")
    assert "<!DOCTYPE" in error
    assert secret.read_text() not in error


def test_an_oversized_file_is_rejected_without_reading_all_of_it() -> None:
    blank = b"<root/>" + b" " * (BYTES_MAX - len(b"<root/>"))
    assert parse_root(blank, FILE).tag == "root"
    (message,) = errors_of(blank + b" ")
    assert (
        message == f" the file is larger than {BYTES_MAX} bytes. Check that this is the rules file."
    )
    with pytest.raises(ConfigError, match="larger than"):
        parse_rules(read_file("/dev/zero"), FILE, ADDRESSES)


@pytest.mark.parametrize(
    "data",
    [
        b"<!-- a -->" * 50_000 + b"<root",
        b"<?a?>" * 50_000 + b"<root",
        b" " * 500_000 + b"<!DOCTYP",
        b"<!--" * 100_000,
        b"<root>" * 50_000,
    ],
    ids=["comments", "instructions", "blanks", "open comments", "depth"],
)
def test_pathological_input_is_rejected_quickly(data: bytes) -> None:
    assert len(errors_of(data)) == 1


def test_a_byte_order_mark_is_ignored() -> None:
    assert book("\ufeff<root/>").applications == {}


def test_a_doctype_inside_a_comment_is_allowed() -> None:
    assert book("<!-- <!DOCTYPE x> --><root/>").applications == {}


def test_an_agent_without_rules_loads_no_parser() -> None:
    code = "import sys, supvisors.agent; print([m for m in sys.modules if 'lxml' in m])"
    done = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, timeout=120, check=True
    )
    assert done.stdout == "[]\n"
