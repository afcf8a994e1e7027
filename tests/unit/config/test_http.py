"""Errors in the HTTP server and hook options, as `supvisors check` reports them."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.config_checks import examine
from tests.support.cli.harness import BASE, write
from tests.support.intruder import common_directory
from tests.support.ports import free_port
from tests.support.web.harness import make_certificate

TLS = "http_certificate = %(here)s/server.crt\nhttp_key = %(here)s/"
HOOK = "[supvisors_hook:h]\nurl = http://a/\n"


def found(directory: Path, text: str, severity: str = "fault") -> list[str]:
    findings = examine(supervisor_conf.read(str(write(directory, f"{BASE}[supvisors]\n{text}"))))
    assert findings.settings is not None, "the agent goes on"
    return [str(each.problem) for each in findings.findings if each.severity == severity]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("http_host = 192.0.2.1", "http_host = '192.0.2.1': listening on this address without TLS"),
        ("http_host = ::", "or set http_proxy = true"),
        ("http_host = 203.0.113.77\nhttp_proxy = true", "an IP address of this host"),
        ("http_port = 65002", "already used by the agent"),
        ("address_list = <alpha>localhost:7000\nhttp_port = 7004", "already used by the agent"),
        ("http_prot = 1", "you meant http_port"),
        ("http_anonymous = admin", "watch, none"),
        ("http_names = https://a", "without scheme and port"),
        ("http_path = /ops", "Set http_proxy = true and http_names"),
        ("http_path = https://a/ops", "http_path = /supvisors"),
        ("http_key = /k", "Add http_certificate"),
        pytest.param(f"{TLS}none.key", "cannot be read", marks=pytest.mark.needs("openssl")),
        pytest.param(f"{TLS}open.key", "chmod 600", marks=pytest.mark.needs("openssl")),
        pytest.param(
            f"{TLS}other.key",
            "cannot load the certificate with http_key",
            marks=pytest.mark.needs("openssl"),
        ),
        (f"{HOOK}command = true", "either url or command"),
        (f"{HOOK}url = file:///etc/passwd", "http or https"),
        (f"{HOOK}on = crash", "event, process"),
        (f"{HOOK}on = address\nstate = FATAL", "SILENT"),
        (f"{HOOK}on = address\nprocess = a:b", "does not apply"),
        (f"{HOOK}template = $colour", "unknown variable $colour"),
        (f"{HOOK}template = 5 %", "%% for a percent sign"),
        (HOOK + 'template = {"text": "$text, see #ops"}', "\\u0023"),
        (HOOK + 'template = {"text": "$text ; $id"}', "not valid JSON"),
        (HOOK + 'template = {"text": $text}', "not valid JSON"),
        (HOOK + 'template = {"value": NaN}', "not valid JSON"),
        (HOOK + "template = {\ncontent_type = application/ld+JSON; a=b", "not valid JSON"),
        (f"{HOOK}template = $text", "set content_type"),
        ('[supvisors_hook:h]\ncommand = cat\ntemplate = {"a": "b #c"}', "not valid JSON"),
        (f"{HOOK}headers = A: sesame\n  sesame", "header 2 is not"),
        (f"{HOOK}headers = A: sesame\u20ac", "ASCII"),
        (f"{HOOK}headers = A: sesame\n  a: sesame", "header 2 repeats"),
        (f"{HOOK}headers = A: sesame%s", "%% for a percent sign"),
        (f"{HOOK}headers = A: sesame\n  content-type: a/b", "content_type"),
        (f"{HOOK}header = A: sesame", "you meant headers"),
        (f"{HOOK}headers = A: b\nAuthorization: sesame", "unknown option"),
        (f"{HOOK}url = http://a:b@c/\nheaders = authorization: sesame", "Remove either"),
        ("[supvisors_hook:h]\ncommand = cat\nheaders = A: sesame", "use url"),
        (f"{HOOK}rate = 0/s", "10/min"),
        (f"{HOOK}secret_file = %(here)s/open.key", "chmod 600"),
        ("[supvisors_hook:h]\ncommand = no-such-program", "full path"),
        ("[supvisors_hook:h]\ncommand = cat >> out", "so >> would be passed literally"),
    ],
)
def test_an_invalid_http_option_is_reported_with_line_and_fix(
    tmp_path: Path, text: str, words: str
) -> None:
    for name in ("server", "other") if TLS in text else ():
        make_certificate(tmp_path, name)
    write(tmp_path, "secret", "open.key").chmod(0o644)
    (fault,) = found(tmp_path, f"http_port = {free_port()}\n{text}")
    assert words in fault
    assert "sesame" not in fault
    assert fault.split(":")[1].isdigit()


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (HOOK, "Set http_port"),
        ("http_proxy = true", "Set http_port"),
        ("http_port = {port}\nstate_dir = none\n" + HOOK, "Set state_dir"),
        ("[supvisors_hooks:h]", "[supvisors_hook:NAME]"),
    ],
)
def test_an_http_option_without_effect_causes_a_warning(
    tmp_path: Path, text: str, words: str
) -> None:
    assert words in str(found(tmp_path, text.format(port=free_port()), "warning"))


@pytest.mark.needs("root")
@pytest.mark.needs("openssl")
def test_check_as_root_reports_a_tls_key_that_the_agents_user_cannot_read() -> None:
    with common_directory() as directory:
        make_certificate(directory)
        (fault,) = found(directory, f"user = nobody\nhttp_port = {free_port()}\n{TLS}server.key")
    assert "the agent's user can read" in fault
