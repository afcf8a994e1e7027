"""`supvisors keys export` and `import`: distributing the keys of all hosts in one file."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.cli.commands.key_files import import_keys
from supvisors.client.errors import CommandError
from supvisors.keys import KeyStore
from tests.support.cli.harness import BASE, check_one_line, run, write
from tests.support.cli.keys import new_key
from tests.support.messages import assert_mentions

pytestmark = pytest.mark.slow  # each test runs the command

NAMES = ("alpha", "beta", "gamma")
OPTIONS = f"address_list = {', '.join(NAMES)}\nstate_dir = %(here)s/state\n"


@pytest.fixture
def confs(tmp_path: Path) -> dict[str, Path]:
    text = f"{BASE}[supvisors]\n{OPTIONS}"
    return {n: write(tmp_path / n, text.replace("= alpha\n", f"= {n}\n")) for n in NAMES}


def store(conf: Path) -> KeyStore:
    return KeyStore(str(conf.parent / "state"))


def test_one_exported_file_can_be_imported_on_every_host(
    confs: dict[str, Path], tmp_path: Path
) -> None:
    lines = []
    for conf in confs.values():
        store(conf).init()
        lines.append(run("keys", "export", "-c", conf).stdout)
    file = tmp_path / "site.keys"
    file.write_text("\n" + "".join(lines))
    for name, conf in confs.items():
        done = run("keys", "import", file, "-c", conf)
        assert (done.returncode, done.stdout) == (0, "")
        assert "imported 2 new keys out of 2" in done.stderr
        assert store(conf).peers() == {n: store(confs[n]).public() for n in NAMES if n != name}
    again = run("keys", "import", file, "-c", confs["alpha"])
    assert "imported 0 new keys out of 2: none" in again.stderr
    whole = run("keys", "export", "--all", "-c", confs["alpha"]).stdout
    assert sorted(whole.splitlines()) == sorted("".join(lines).splitlines())


def test_import_lists_the_hosts_that_still_have_no_key(
    confs: dict[str, Path], tmp_path: Path
) -> None:
    file = tmp_path / "site.keys"
    file.write_text(f"beta {new_key()}\n")
    done = run("keys", "import", file, "-c", confs["alpha"])
    assert done.returncode == 0
    assert_mentions(done.stderr, "for gamma.", "'supvisors keys export'")


KEY = new_key()
OTHER = new_key()


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "contains no keys"),
        (f"beta {KEY}\ngamma x", "line 2: a key must have 40 characters, but this one has 1"),
        (f"beta {KEY}\ngamma", "line 2: expected a host name and its key, but found 1"),
        (f"beta {KEY}\nbeta {OTHER}", "line 2: an earlier line gives a different key for beta"),
        (f"beta {KEY}\ngamma {KEY}", "line 2: the same key is also listed for beta"),
        (f"beta {KEY}\nalpha {OTHER}", "(alpha) is not this host's key"),
    ],
    ids=range(6),
)
def test_importing_an_invalid_file_changes_nothing(
    text: str, message: str, confs: dict[str, Path], tmp_path: Path
) -> None:
    conf = confs["alpha"]
    file = tmp_path / "site.keys"
    store(conf).init()
    file.write_text(text)
    check_one_line(run("keys", "import", file, "-c", conf), 1, message, "supvisors keys export")
    assert store(conf).peers() == {}


def test_importing_a_missing_file_gives_a_one_line_error(
    confs: dict[str, Path], tmp_path: Path
) -> None:
    done = run("keys", "import", tmp_path / "none", "-c", confs["alpha"])
    check_one_line(done, 1, "none: No such file")


REAL = new_key()
FORGED = new_key()


def import_text(conf: Path, text: str, *, replace: bool = False) -> None:
    file = conf.parent / "site.keys"
    file.write_bytes(text.encode())
    import_keys(str(file), str(conf), replace)


@pytest.mark.parametrize(
    "ending",
    ["", "\n", "\n#", "\r#", "\nx", "\nfrom=", f"\ndelta {'0' * 35}", f"\ngamma {'0' * 35}"],
    ids=["none", "newline", "comment", "return", "name", "prefix", "key", "same name"],
)
def test_host_cannot_hide_the_next_hosts_line_in_a_key_file_without_from_prefixes(
    ending: str, confs: dict[str, Path]
) -> None:
    printed_by_beta = f"beta {KEY}\ngamma {FORGED}{ending}"
    with pytest.raises(CommandError, match="line"):
        import_text(confs["alpha"], f"{printed_by_beta}gamma {REAL}\n")
    assert store(confs["alpha"]).peers() == {}


@pytest.mark.parametrize(
    "between",
    [
        "\n",
        "\nfrom=beta ",
        "\nfrom=beta from=gamma ",
        *(f"{line_break}from=gamma " for line_break in "\r\v\f\x85\u2028"),
    ],
)
def test_a_host_cannot_supply_the_key_of_a_host_that_is_down(
    between: str, confs: dict[str, Path]
) -> None:
    text = f"from=beta beta {KEY}{between}gamma {FORGED}\n"
    with pytest.raises(CommandError, match="line"):
        import_text(confs["alpha"], text, replace=True)
    assert store(confs["alpha"]).peers() == {}


@pytest.mark.parametrize("keys", [(FORGED,), (REAL, FORGED)], ids=["current", "pending"])
def test_known_key_changes_only_with_from_prefixes_and_the_replace_option(
    keys: tuple[str, ...], confs: dict[str, Path]
) -> None:
    conf = confs["alpha"]
    line = f"gamma {' '.join(keys)}\n"
    store(conf).add("gamma", REAL)
    bound = f"from=beta beta {KEY}\nfrom=gamma {line}"
    for text, replace in (line, False), (line, True), (bound, False):
        with pytest.raises(CommandError, match=r"changes the known key of gamma.*--replace"):
            import_text(conf, text, replace=replace)
        assert (store(conf).peers(), store(conf).pending_keys()) == ({"gamma": REAL}, {})
    import_text(conf, bound, replace=True)
    assert (store(conf).peers()["gamma"], *store(conf).pending_keys().values()) == keys


def test_importing_a_key_file_without_from_prefixes_does_not_finish_a_key_rotation(
    confs: dict[str, Path],
) -> None:
    conf = confs["alpha"]
    store(conf).add("gamma", REAL)
    store(conf).add_pending("gamma", OTHER)
    import_text(conf, f"gamma {OTHER}\n")
    assert store(conf).peers() == {"gamma": REAL}


def test_nothing_is_imported_if_a_host_claims_the_key_of_another_host(
    confs: dict[str, Path],
) -> None:
    conf = confs["alpha"]
    store(conf).add("gamma", REAL)
    with pytest.raises(CommandError, match="already belongs to gamma"):
        import_text(conf, f"from=delta delta {KEY}\nfrom=beta beta {REAL}\n")
    assert store(conf).peers() == {"gamma": REAL}


def test_import_warns_only_if_the_key_file_has_no_from_prefixes(
    confs: dict[str, Path], capsys: pytest.CaptureFixture[str]
) -> None:
    import_text(confs["alpha"], f"from=beta beta {KEY}\n")
    assert "warning" not in capsys.readouterr().err
    import_text(confs["alpha"], f"gamma {REAL}\n")
    assert "warning" in capsys.readouterr().err
