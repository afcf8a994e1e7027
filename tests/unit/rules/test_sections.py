"""Rules as options of Supervisor's sections, read with Supervisor's own parser."""

from __future__ import annotations

import platform
from pathlib import Path

import pytest
from supervisor.options import ServerOptions

from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.health_checks import section_check_errors
from supvisors.cli.setup.rule_options import ignored_option_warnings
from supvisors.cli.setup.supervisor_errors import as_problems
from supvisors.config import ConfigError
from supvisors.domain.model import ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import LoadedRules, ProgramKind, StartMode
from supvisors.domain.sections import GROUP_OPTIONS, PROGRAM_OPTIONS
from supvisors.plugin.config.rule_sections import checks_of, loaded_rules_of
from supvisors.plugin.config.start_mode import start_mode_of
from supvisors.rules import ClusterRules, parse_files
from supvisors.rules.checks import CHECK_ELEMENTS
from supvisors.rules.ignored_options import ignored_options
from supvisors.rules.section_checks import check_errors, with_section_checks
from supvisors.rules.summary import describe_moves
from supvisors.rules.table import APPLICATION_ELEMENTS, PROGRAM_ELEMENTS, ElementRow
from tests.support.live.harness import BASE
from tests.support.messages import assert_mentions

MODEL = '<model name="small"><loading>5</loading></model>'


def read(directory: Path, text: str) -> supervisor_conf.ParsedConf:
    (directory / "shop.conf").write_text(text)
    main = directory / "supervisord.conf"
    main.write_text(BASE.format(user=0) + "[include]\nfiles = shop.conf\n")
    reading = supervisor_conf.read(str(main))
    assert not reading.errors
    return reading


def shop(group: str = "", web: str = "", failover: str = "spread") -> str:
    return (
        f"[group:shop]\nprograms = web\nfailover = {failover}\n{group}\n"
        f"[program:web]\ncommand = true\n{web}\n"
    )


def from_options(directory: Path, text: str, xml: str = MODEL) -> ClusterRules:
    sections = read(directory, text).rule_sections
    return parse_files({"r.xml": f"<root>{xml}</root>".encode()}, None, sections=sections)[0]


def from_xml(group: str = "", web: str = "") -> ClusterRules:
    failover = "" if "<failover>" in group else "<failover>spread</failover>"
    web = web and f'<program name="web">{web}</program>'
    text = f'<root>{MODEL}<application name="shop">{failover}{group}{web}</application></root>'
    return parse_files({"r.xml": text.encode()}, None)[0]


def spellings(row: ElementRow) -> tuple[str, str]:
    value = row.kind.example.removesuffix(", :init")  # a cycle, if an application requires it
    return f"{row.name} = {value}", f"<{row.name}>{value}</{row.name}>"


def test_the_plugin_collects_every_element() -> None:
    assert {*(row.name for row in APPLICATION_ELEMENTS), "floating_address"} == GROUP_OPTIONS
    assert {*(row.name for row in PROGRAM_ELEMENTS), *CHECK_ELEMENTS} == PROGRAM_OPTIONS


@pytest.mark.parametrize(("option", "element"), list(map(spellings, APPLICATION_ELEMENTS)))
def test_both_spellings_give_equal_applications(option: str, element: str, tmp_path: Path) -> None:
    assert from_options(tmp_path, shop(option)).digest == from_xml(element).digest


@pytest.mark.parametrize(
    ("option", "element"),
    [
        *map(spellings, PROGRAM_ELEMENTS),
        ("readiness = log='is up' within=30", '<readiness log="is up" within="30"/>'),
        (
            "readiness = http://localhost/?a=b period=2",
            '<readiness http="http://localhost/?a=b" period="2"/>',
        ),
        ("readiness = tcp=80%(process_num)02d", '<readiness tcp="80%(process_num)02d"/>'),
        (
            "liveness = http=http://localhost/%(program_name)s?a=b%20c header='Host: shop'",
            '<liveness http="http://localhost/web?a=b%20c">'
            '<header name="Host">shop</header></liveness>',
        ),
    ],
)
def test_both_spellings_give_equal_programs(option: str, element: str, tmp_path: Path) -> None:
    assert from_options(tmp_path, shop(web=option)).digest == from_xml(web=element).digest


def test_a_program_without_a_group_is_an_application(tmp_path: Path) -> None:
    text = (
        "[program:web]\ncommand = true\nnumprocs = 2\nprocess_name = w.%(process_num)02d\n"
        "failover = together\nfloating_address = 192.0.2.50\nreadiness = tcp=80\n"
    )
    assert read(tmp_path, text).processes == {"web": ("w.00", "w.01", "floating_address")}
    rules = from_options(tmp_path, text)
    assert rules.process("web", "floating_address").suspends
    assert rules.process("web", "w.07").readiness is not None
    assert rules.process("web", "floating_address").readiness is None
    assert not from_options(tmp_path, f"{text}self_fence = 0").application("web").self_fence


@pytest.mark.parametrize(
    ("text", "facts"),
    [
        (shop(failover="yes"), ("shop.conf:3", "'yes'", "failover = together")),
        (shop(web="readiness = 8000"), ("shop.conf:7", "readiness = tcp=8080")),
        (shop(web="readiness = log='up"), ("shop.conf:7", "quotation")),
        (shop(web="required = %(ENV_NO)s"), ("shop.conf:7", "required = true")),
        (shop(web="schedule = 61 * * * *"), ("shop.conf:7", "minute", "schedule = 30 2")),
        (shop(web="schedule = 0 0 30 2 *"), ("shop.conf:7", "schedule = 30 2")),
        (shop(web="schedule = 0 0 * * *\nrequired = true"), ("shop.conf:7", "Remove required")),
        (shop(web="timezone = localtime"), ("shop.conf:7", "master")),
        (shop("floating_address = 0.0.0.0"), ("shop.conf:4", "wildcard")),
        (shop(web="timezone = Mars"), ("shop.conf:7", "Europe/Paris")),
        (shop("floating_address = shop", failover="together"), ("shop.conf:4", "192.0.2.50")),
        (shop("floating_address = 192.0.2.50"), ("shop.conf:4", "failover = together")),
    ],
)
def test_an_error_has_its_line_and_fix(text: str, facts: tuple[str, ...], tmp_path: Path) -> None:
    with pytest.raises(ConfigError) as error:
        from_options(tmp_path, text)
    assert_mentions(error.value, *facts)


@pytest.mark.parametrize(("option", "is_unclear"), [("", True), ("wait_exit = true", False)])
def test_required_one_shot_program_without_a_group_must_state_wait_exit(
    option: str, is_unclear: bool, tmp_path: Path
) -> None:
    migrate = f"[program:migrate]\ncommand = true\nfailover = together\n{option}\n"
    rules = from_options(tmp_path, shop(web="requires = migrate") + migrate)

    assert rules.process("migrate", "migrate").needs_wait_exit(ProgramKind.ONE_SHOT) == is_unclear


def test_options_override_the_xml_rules_of_their_application(tmp_path: Path) -> None:
    files = {"r.xml": b'<root><application name="shop"/></root>'}
    rules, (warning,) = parse_files(files, None, sections=read(tmp_path, shop()).rule_sections)
    assert rules.application("shop").failover
    assert_mentions(str(warning), "r.xml:1", "ignored", "shop.conf")


def test_a_service_cannot_require_a_scheduled_job(tmp_path: Path) -> None:
    job = "[program:job]\ncommand = true\nfailover = spread\nschedule = 0 0 * * *\n"
    with pytest.raises(ConfigError, match=r"shop.conf:7: .*scheduled job"):
        from_options(tmp_path, shop(web="requires = job:job") + job)


def test_the_preview_describes_an_application_of_jobs(tmp_path: Path) -> None:
    rules = from_options(tmp_path, shop(web="schedule = 0 0 * * *"))
    assert "scheduled jobs" in describe_moves(rules, {"shop:web": ProgramKind.ONE_SHOT})[0]


def test_ignored_options_cause_warnings(tmp_path: Path) -> None:
    text = shop(web="requires = store\nstartsecs = 1\nredirect_stderr = 1\nstartretries = 1")
    assert not list(ignored_option_warnings(read(tmp_path, text)))
    typo, ignored = ignored_option_warnings(read(tmp_path, text.replace("failover", "failovr")))
    assert_mentions(typo, "shop.conf:3", "failovr", "meant failover")
    assert_mentions(ignored, "shop.conf:7", "requires", "no failover")


def ignored(directory: Path, text: str) -> list[str]:
    reading = read(directory, text)
    return list(map(str, ignored_options(reading.unread_options, reading.rule_sections)))


@pytest.mark.parametrize(
    ("text", "facts"),
    [
        (shop(web="shedule = 0 0 * * *"), ("shop.conf:7", "meant schedule")),
        (shop(web="shedule = @daily"), ("shop.conf:7", "meant schedule")),
        (shop(web="shedule = 0 30 2 * * *"), ("shop.conf:7", "meant schedule")),
        (shop(web="readyness = tcp:80"), ("shop.conf:7", "meant readiness")),
        (shop("floating_ip = 192.0.2.50"), ("shop.conf:4", "meant floating_address")),
        (shop(web="livenes = tcp=80"), ("shop.conf:7", "meant liveness")),
        (shop(web="require = :db"), ("shop.conf:7", "meant requires")),
        (shop("floating-address = 192.0.2.50"), ("shop.conf:4", "meant floating_address")),
        (shop().replace("failover", "failvoer"), ("shop.conf:3", "meant failover")),
        (shop(web="failover = spread"), ("shop.conf:7", "[group:")),
        (shop(web="floating_address = 192.0.2.50"), ("shop.conf:7", "[group:")),
        (shop("readiness = tcp=80"), ("shop.conf:4", "[program:")),
        (shop(web="timezone = UTC"), ("shop.conf:7", "no schedule")),
        (shop(web="wait_exit = true\nliveness = tcp=80"), ("shop.conf:8", "Remove liveness")),
        ("[program:web]\ncommand = true\nloading = 10", ("shop.conf:3", "no failover")),
    ],
)
def test_an_ignored_option_has_its_line_and_fix(
    text: str, facts: tuple[str, ...], tmp_path: Path
) -> None:
    (problem,) = ignored(tmp_path, text)
    assert_mentions(problem, *facts)


@pytest.mark.parametrize(
    ("text", "facts"),
    [
        ("[program:web]\ncommand = true\n failover = Together", ("shop.conf:3", "of command")),
        ("[program:web]\ncommand = true\n\tschedule=0 2 * * *", ("shop.conf:3", "indent")),
        (shop(web="\N{NO-BREAK SPACE}self_fence = auto"), ("shop.conf:7", "self_fence", "indent")),
        (shop(web="directory = /\n  readiness = http://localhost"), ("shop.conf:8", "directory")),
    ],
)
def test_an_indented_option_is_reported(text: str, facts: tuple[str, ...], tmp_path: Path) -> None:
    (problem,) = ignored(tmp_path, text)
    assert_mentions(problem, *facts)


@pytest.mark.parametrize(
    "text",
    [
        shop(web="  schedule=cosine\n  instances=3\n  --failover=together"),
        shop(web='environment =\n  timezone="UTC",\n  timezone=UTC,\n  TIMEZONE=UTC'),
        "[program:web]\ncommand = true\n  timezone=UTC",
    ],
)
def test_an_argument_or_a_variable_on_its_own_line_is_no_option(text: str, tmp_path: Path) -> None:
    assert not list(ignored_option_warnings(read(tmp_path, text)))


@pytest.mark.parametrize(
    ("option", "meant"),
    [("hosts = a", "addresses"), ("cron = 0 2 * * *", "schedule"), ("depends_on = a", "requires")],
)
def test_an_everyday_name_is_only_a_warning(option: str, meant: str, tmp_path: Path) -> None:
    reading = read(tmp_path, shop(web=option))
    (warning,) = ignored_option_warnings(reading)
    assert_mentions(warning, "shop.conf:7", f"meant {meant}")
    assert ignored(tmp_path, shop(web=option)) == []
    assert start_mode_of(reading.configs["shop:web"]) is StartMode.AUTOMATIC


@pytest.mark.parametrize(
    ("written", "plain"),
    [
        ("required = Yes\nwait_exit = OFF", "required = true\nwait_exit = false"),
        ("memory_limit = 512mb", "memory_limit = 512MB"),
        ("memory_limit = 2 Gb", "memory_limit = 2GB"),
        ("memory_limit = 2048kb", "memory_limit = 2MB"),
        ("self_fence = Auto\ninstances = One", "self_fence = auto\ninstances = one"),
        ("starting_failure_strategy = stop", "starting_failure_strategy = STOP"),
        ("readiness = Notify=Yes", "readiness = notify=true"),
        ("environment = PORT=81\nliveness = tcp=%(ENV_PORT)s", "liveness = tcp=81"),
        (
            "environment = PORT=%(ENV_PORT)s%(process_num)02d\nliveness = tcp=%(ENV_PORT)s",
            "liveness = tcp=90%(process_num)02d",
        ),
        ("environment = ID=%(process_num)x\nliveness = tcp=%(ENV_PORT)s", "liveness = tcp=90"),
        ("readiness = log='%(numprocs)02d at 100%%'", "readiness = log='01 at 100%'"),
        ("readiness = log=%(host_node_name)s", f"readiness = log={platform.node()}"),
    ],
)
def test_values_are_spelt_and_expanded_as_in_supervisor(
    written: str, plain: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PORT", "90")
    expected = from_options(tmp_path, shop(web=plain)).digest
    assert from_options(tmp_path, shop(web=written, failover="Spread")).digest == expected


def test_the_environment_file_may_depend_on_the_sections_variables(tmp_path: Path) -> None:
    options = "environment = SITE=a%(process_num)d\nenvironment_file = /etc/%(ENV_SITE)s.env"
    variables = read(tmp_path, shop(web=options)).configs["shop:web"].environment
    assert variables["SUPVISORS_ENVIRONMENT_FILES"] == "/etc/a0.env"


@pytest.mark.parametrize(
    ("content", "facts"),
    [
        (shop(web="# café").encode("latin-1"), ("shop.conf:7", "0xe9", "UTF-8")),
        (shop().encode("utf-8-sig"), ("shop.conf:1", "begins with a byte order mark")),
        (shop().encode("utf-16"), ("shop.conf:1", "UTF-16")),
        (shop(web="startsecs = 5\n requires = a").encode(), ("shop.conf:7", "requires", "indent")),
    ],
)
def test_a_file_that_supervisor_rejects_has_its_true_cause(
    content: bytes, facts: tuple[str, ...], tmp_path: Path
) -> None:
    read(tmp_path, "")
    (tmp_path / "shop.conf").write_bytes(content)
    reading = supervisor_conf.read(str(tmp_path / "supervisord.conf"))
    (problem,) = (each for error in reading.errors for each in as_problems(error, reading))
    assert_mentions(problem, *facts)


def test_a_reread_has_the_result_of_a_start(tmp_path: Path) -> None:
    main = tmp_path / "supervisord.conf"
    variables = 'environment = PATH="/opt/bin:%(ENV_PATH)s",SHOP_PORT=80\n'
    text = BASE.format(user=0) + "[program:web]\ncommand = true %(ENV_SHOP_PORT)s"
    main.write_text(text.replace("nodaemon", f"{variables}nodaemon"))
    options = ServerOptions()
    options.configfile = str(main)
    options.process_config(do_usage=False)
    first = options.process_group_configs
    options.process_config(do_usage=False)
    assert options.process_group_configs == first

    main.write_text(text)
    with pytest.raises(ValueError, match="ENV_SHOP_PORT"):
        options.process_config(do_usage=False)


def test_checks_need_no_failover(tmp_path: Path) -> None:
    text = "[program:web]\ncommand = true\nmemory_limit = 1GB\nliveness = tcp=80\n"
    assert ignored(tmp_path, text) == []
    assert not read(tmp_path, text).rule_sections
    assert not list(section_check_errors(read(tmp_path, text)))


@pytest.mark.parametrize(
    ("option", "fact"),
    [
        ("memory_limit = much", "MB or GB"),
        ("memory_limit = 512", "MB or GB"),
        ("liveness = tcp=80 perod=2", "meant period"),
        ("liveness = http=localhost/?token=secret", "not an http"),
        ("readiness = exec=ping", "[supvisors_check:ping]"),
    ],
)
def test_an_invalid_check_without_failover_has_its_line(
    option: str, fact: str, tmp_path: Path
) -> None:
    (error,) = section_check_errors(read(tmp_path, f"[program:web]\ncommand = true\n{option}"))
    assert_mentions(error, "shop.conf:3", fact)
    assert "secret" not in str(error)


@pytest.mark.parametrize(
    ("text", "keeps_liveness"),
    [
        (shop(web="readiness = tcp=81"), False),
        (shop(web="readiness = tcp=81\nreference = small"), True),
        (shop(web="readiness = tcp=81").replace("failover = spread", ""), True),
    ],
)
def test_only_xml_rules_add_checks_to_those_of_a_section(
    text: str, keeps_liveness: bool, tmp_path: Path
) -> None:
    stored = from_xml(web='<readiness tcp="80"/><liveness tcp="80"/>').process("shop", "web")
    rule = with_section_checks(stored, checks_of(read(tmp_path, text).configs["shop:web"]))
    assert rule.readiness is not None
    assert rule.readiness.target == "localhost:81"
    assert (rule.liveness is not None) is keeps_liveness


def test_the_loaded_rules_have_the_entries_of_the_group_too(tmp_path: Path) -> None:
    text = shop("requires = store", "requires = :db, mail:queue\nschedule = 0  0 * * *")
    assert loaded_rules_of(read(tmp_path, text).configs["shop:web"]) == LoadedRules(
        ("mail:queue", "shop:db", "store"), "0 0 * * *"
    )
    with_model = shop(web="reference = small")
    assert loaded_rules_of(read(tmp_path, with_model).configs["shop:web"]) is None


def test_the_options_of_other_plugins_are_allowed(tmp_path: Path) -> None:
    options = "scheduler = celery\nscheduled = true\ninstance = 3\ndependent_startup = true\n"
    options += "restart_time = 5\n"
    other = "[program:other]\ncommand = true\naddress = 192.0.2.1\n"
    assert ignored(tmp_path, shop(web=options) + other) == []
    assert (
        start_mode_of(read(tmp_path, shop(web=options)).configs["shop:web"]) is StartMode.AUTOMATIC
    )


def test_a_schedule_implies_failover_without_a_group(tmp_path: Path) -> None:
    rules = from_options(tmp_path, "[program:job]\ncommand = true\nschedule = 0 0 * * *\n")
    assert rules.application("job").is_spread
    assert rules.process("job", "job").schedule


@pytest.mark.parametrize(
    ("web", "tool", "started"),
    [
        ("", "autostart = false", ["web"]),
        ("", "autostart = false\nstart_sequence = 1", ["tool", "web"]),
        ("", "autostart = false\nrequired = true", ["tool", "web"]),
        ("requires = :tool", "autostart = false", ["tool", "web"]),
        ("autostart = false", "autostart = false", ["tool", "web"]),
        ("autostart = false", "schedule = 0 0 * * *", ["web"]),
    ],
)
def test_autostart_selects_the_programs_that_start(
    web: str, tool: str, started: list[str], tmp_path: Path
) -> None:
    text = shop("floating_address = 192.0.2.50", web, "together").replace("= web", "= web, tool")
    text += f"[program:tool]\ncommand = true\n{tool}\n"
    rules = from_options(tmp_path, text)
    configs = [each for name, each in read(tmp_path, text).configs.items() if "shop:" in name]
    found = [
        each.name
        for each in configs
        if rules.process("shop", each.name).for_start_mode(start_mode_of(each)).start_sequence
    ]
    assert sorted(found) == ["floating_address", *started]


@pytest.mark.parametrize(
    ("other", "sequence"), [(StartMode.BY_COMMAND, 0), (None, 0), (StartMode.AUTOMATIC, 1)]
)
def test_one_host_with_autostart_false_does_not_switch_a_program_off(
    other: StartMode | None, sequence: int
) -> None:
    modes = (StartMode.BY_COMMAND, other)
    infos = [ProcessInfo("shop", "web", ProcessState.STOPPED, start_mode=each) for each in modes]
    assert from_xml().process("shop", "web").for_sections(infos).start_sequence == sequence


@pytest.mark.parametrize(
    ("group", "web", "tool", "mode"),
    [
        ("", "autostart = false", "schedule = 0 0 * * *", StartMode.BY_COMMAND),
        ("", "autostart = false\nautorestart = true", "schedule = 0 0 * * *", StartMode.AUTOMATIC),
        ("", "autostart = false", "schedule = 0 0 * * *\nautostart = false", StartMode.AUTOMATIC),
        ("schedule = 0 0 * * *", "", "", StartMode.SCHEDULED),
        ("schedule = 0 0 * * *", "readiness = tcp=80", "", StartMode.AUTOMATIC),
    ],
)
def test_a_schedule_beside_a_program_switches_it_off_unless_it_is_evidently_a_server(
    group: str, web: str, tool: str, mode: StartMode, tmp_path: Path
) -> None:
    text = shop(group, web).replace("= web", "= web, tool")
    text += f"[program:tool]\ncommand = true\n{tool}\n"
    assert start_mode_of(read(tmp_path, text).configs["shop:web"]) is mode


@pytest.mark.parametrize(
    "check",
    [
        'command="redis-cli -a %(ENV_WORD)s ping"',
        'exec="redis-cli -a %(ENV_WORD)s ping"',
        "tcp=redis://:%(ENV_WORD)s@localhost",
        "tcp=1 timeout=%(ENV_WORD)s",
        "http=http://localhost/ header=Key:%(ENV_NOT_SET)s",
        "http=http://me:[%(ENV_WORD)s]@localhost/",
        'http="http://localhost/a %(ENV_WORD)s"',
        'http=http://localhost/ Headers="Authorization: Bearer %(ENV_WORD)s"',
        "http=http://localhost/ header=Cookie: session=%(ENV_WORD)s",
        "http=http://localhost/ header=Authorization: %(ENV_WORD)s== %(ENV_WORD)s==",
        "tcp=1\nmemory_limit = 1GB\n  environment = PASSWORD=%(ENV_WORD)s",
    ],
)
def test_error_in_a_check_names_its_line_but_no_secret(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, check: str
) -> None:
    monkeypatch.setenv("WORD", "hunter2")
    reading = read(tmp_path, shop(web=f"liveness = {check}"))
    shown = str(
        [str(each) for each in check_errors([checks_of(reading.configs["shop:web"]).section])]
    )
    assert "shop.conf:" in shown
    assert "hunter2" not in shown

    with pytest.raises(ConfigError) as raised:
        from_options(tmp_path, shop(web=f"liveness = {check}"))
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize(
    ("check", "is_portable"),
    [
        ("http=http://localhost:%(ENV_PORT)s/health header='Host: shop'", True),
        ("tcp=%(ENV_PORT)s", True),
        ("http=http://localhost:%(ENV_PORT)s/health?token=%(ENV_WORD)s", False),
        ("http=http://localhost?token=%(ENV_WORD)s", False),
        ("http://localhost/health?token=%(ENV_WORD)s", False),
        ("http=http://localhost/ header='Authorization: Bearer %(ENV_WORD)s'", False),
        ("http=http://localhost/ header=Host:%(ENV_WORD)s", False),
        ("log='licence %(ENV_WORD)s accepted'", False),
        ("%(ENV_CHECK)s", False),
    ],
)
def test_rules_for_the_cluster_have_no_text_from_the_environment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, check: str, is_portable: bool
) -> None:
    monkeypatch.setenv("WORD", "hunter2")
    monkeypatch.setenv("PORT", "8080")
    monkeypatch.setenv("CHECK", "http=http://localhost/hunter2 header=Key:hunter2")
    text = shop(web=f"readiness = {check} within=7")
    reading = read(tmp_path, text)
    assert "hunter2" not in str(reading.rule_sections)

    shared = from_options(tmp_path, text).process("shop", "web")
    own = with_section_checks(shared, checks_of(reading.configs["shop:web"]))
    assert shared.readiness is not None
    assert shared.readiness.within_s == 7
    assert own == shared if is_portable else "hunter2" in str(own.readiness)
