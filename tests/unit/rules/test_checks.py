"""The elements `readiness`, `liveness` and `memory_limit`."""

from __future__ import annotations

import pytest

from supvisors.domain.rules import Check, CheckKind, ProcessRule
from supvisors.rules.changes import changes
from tests.support.rules.harness import book, errors_of, in_program, warnings

HTTP = '<liveness http="http://localhost">{}</liveness>'


@pytest.mark.parametrize(
    ("attributes", "expected"),
    [
        ('tcp="5432" within="120"', Check(CheckKind.TCP, "localhost:5432", within_s=120)),
        ('tcp="[::1]:1"', Check(CheckKind.TCP, "[::1]:1")),
        (
            'tcp="%(host)s:80%(process_num)02d"',
            Check(CheckKind.TCP, "%(host)s:80%(process_num)02d"),
        ),
        ('http="https://localhost/a%20b"', Check(CheckKind.HTTP, "https://localhost/a%%20b")),
        ('exec="db_ping" period="7" timeout="2"', Check(CheckKind.EXEC, "db_ping", 7, 2)),
        ('log=" 100% up"', Check(CheckKind.LOG, " 100% up")),
        ('notify="true"', Check(CheckKind.NOTIFY)),
    ],
)
def test_readiness_sets_a_check(attributes: str, expected: Check) -> None:
    rule = book(in_program(f"<readiness {attributes}/>")).process("shop", "web")
    assert rule == ProcessRule(readiness=expected)


@pytest.mark.parametrize(
    ("attributes", "expected"),
    [
        (
            'exec="ping" failures="100"',
            Check(CheckKind.EXEC, "ping", period_s=5, within_s=0, failures=100),
        ),
        ('watchdog="30" within="9"', Check(CheckKind.WATCHDOG, period_s=30, within_s=9)),
    ],
)
def test_liveness_sets_a_check(attributes: str, expected: Check) -> None:
    rule = book(in_program(f"<liveness {attributes}>\n</liveness>")).process("shop", "web")
    assert rule == ProcessRule(liveness=expected)


@pytest.mark.parametrize(
    ("element", "words"),
    [
        ("<readiness/>", ["tcp, http, exec, log, notify", "none"]),
        ('<readiness tcp="1" log="x"/>', ["has tcp and log"]),
        ('<readiness watchdog="1"/>', ["has watchdog", "notify"]),
        ('<liveness log="x"/>', ["has log", "tcp, http, exec, watchdog"]),
        ('<liveness tcp="1" within="0"/>', ["within = '0'", "1 to 86400"]),
        ('<readiness tcp="1" failures="5"/>', ["failures", "not allowed"]),
        ('<readiness tcp="1">up</readiness>', ["no text"]),
        ('<readiness tcp="1" period="0"/>', ["period = '0'", "1 to 3600"]),
        ('<readiness tcp="1" timeout="3601"/>', ["timeout = '3601'", "1 to 3600"]),
        ('<readiness tcp="1" within="86401"/>', ["within = '86401'", "1 to 86400"]),
        ('<liveness tcp="1" failures="101"/>', ["failures = '101'", "1 to 100"]),
        ('<liveness tcp="65536"/>', ["tcp = '65536'", "1 to 65535"]),
        ('<liveness http="http://localhost:0/"/>', ["1 to 65535"]),
        ('<liveness tcp="db.example.org:5432"/>', ["only its own host"]),
        ('<liveness tcp="%(host)s.example.org:1"/>', ["only its own host"]),
        ('<liveness http="http://localhost@10.0.0.1/"/>', ["only its own host"]),
        ('<liveness tcp="%(process_num)d27.1.2.3:80"/>', ["only its own host"]),
        ('<liveness http="http://%(process_num)d27.1.2.3/"/>', ["only its own host"]),
        ('<liveness http="file:///etc/passwd"/>', ["not an http or https URL"]),
        ('<liveness tcp="%(ENV_PORT)s"/>', ["only %(process_num)d and %(host)s"]),
        ('<liveness exec="/bin/true -x"/>', ["exec", "[supvisors_check:NAME]"]),
        ('<readiness notify="false"/>', ["notify = 'false'"]),
        ('<readiness tcp="1"/><readiness tcp="2"/>', ["defined twice"]),
        ("<memory_limit>2G</memory_limit>", ["'2G'", "MB or GB"]),
    ],
)
def test_invalid_check_is_an_error(element: str, words: list[str]) -> None:
    (error,) = errors_of(in_program(element))
    assert error.startswith("4: application shop, program web, ")
    assert [word for word in words if word not in error] == []


@pytest.mark.parametrize(
    "element",
    [
        '<liveness http="http://user:HIDDEN@localhost/"/>',
        '<liveness http="http://user:HIDDEN/x@localhost/"/>',
        '<liveness http="localhost:80/?key=HIDDEN"/>',
        '<liveness exec="PASSWORD=HIDDEN ping -p HIDDEN"/>',
        '<liveness tcp="1" url="http://user:HIDDEN@localhost/HIDDEN"/>',
        "<liveness>http://localhost?HIDDEN</liveness>",
        '<liveness http="http://localhost" headers="Key: HIDDEN"/>',
        '<liveness tcp="1"><header name="Key">HIDDEN</header></liveness>',
        '<header name="Key">HIDDEN</header>',
        HTTP.format('<header name="Key">HIDDEN&#13;&#10;Other: 1</header>'),
        HTTP.format('<header name="Key: HIDDEN">1</header>'),
        HTTP.format('<header name="Key" value="HIDDEN"/>'),
        HTTP.format('<header name="Host">http://HIDDEN</header>'),
        HTTP.format('<header name="Key">HIDDEN</header><header name="key">HIDDEN</header>'),
    ],
)
def test_an_error_does_not_quote_the_credentials_of_a_check(element: str) -> None:
    (error,) = errors_of(in_program(element))
    assert "HIDDEN" not in error


def test_new_value_of_a_header_is_a_change_that_does_not_show_it() -> None:
    old, new = (book(in_program(HTTP.format(f'<header name="Key">{n}</header>'))) for n in "12")
    assert old.digest != new.digest
    assert list(changes(old, new)) == ["~ program shop:web: the value of a header"]


def test_checks_of_an_init_job_are_ignored_with_a_warning() -> None:
    text = in_program(
        '<wait_exit>1</wait_exit><readiness tcp="1"/><memory_limit>1MB</memory_limit>'
    )
    assert book(text).process("shop", "web") == ProcessRule(wait_exit=True)
    assert ["is ignored" in warning for warning in warnings(text)] == [True, True]


def test_digest_and_changes_cover_the_checks() -> None:
    old = book(in_program('<readiness tcp="1"/>'))
    assert book(in_program('<readiness period="1" tcp="localhost:1"/>')).digest == old.digest
    assert book(in_program('<readiness tcp="1" within="9"/>')).digest != old.digest
    assert list(changes(old, book(in_program("<memory_limit>1024MB</memory_limit>")))) == [
        "~ program shop:web: readiness tcp=localhost:1 -> none, memory_limit none -> 1GB"
    ]
