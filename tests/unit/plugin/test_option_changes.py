"""The preview of an update shows what changes in a section, but nothing that may be secret."""

from __future__ import annotations

import pytest

from supvisors.plugin.update.option_changes import written_changes

HIDDEN = "changes in a part that is not shown"


@pytest.mark.parametrize(
    ("option", "old", "new", "phrase"),
    [
        ("directory", "releases/1", "releases/2", "releases/1 -> releases/2"),
        ("directory", "%(ENV_APP)s/1", "%(ENV_APP)s/2", "%(ENV_APP)s/1 -> %(ENV_APP)s/2"),
        ("numprocs", "", "4", "(default) -> 4"),
        ("command", "/srv/1/web --token a", "/srv/2/web --token a", "/srv/1/web -> /srv/2/web"),
        ("command", 'web --chdir="/srv/1"', 'web --chdir="/srv/2+b1"', "/srv/1 -> /srv/2+b1"),
        ("command", "java -jar app-1.jar", "java -jar app-2.jar", "app-1.jar -> app-2.jar"),
        ("command", "v/1/bin/web -p a", "v/2/bin/web -p a", "v/1/bin/web -> v/2/bin/web"),
        ("command", "/usr/bin/web shop", "web shop", "/usr/bin/web -> web"),
        ("command", "KEY=old web", "KEY=new web", HIDDEN),
        ("command", "web -c /etc/web", "web -c %(ENV_CONF)s", "/etc/web -> %(ENV_CONF)s"),
        ("command", "sqlplus %(ENV_USER)s/old@db", "sqlplus %(ENV_USER)s/new@db", HIDDEN),
        ("readiness", "http://localhost/up", "%(ENV_URL)s", "/up -> %(ENV_URL)s"),
        ("command", "curl %(ENV_CHAT)s/hooks/old", "curl %(ENV_CHAT)s/hooks/new", HIDDEN),
        ("command", "web /srv/%(ENV_SITE)s/old", "web /srv/%(ENV_SITE)s/new", HIDDEN),
        ("command", "%(here)s/v1/web", "%(here)s/v2/web", "%(here)s/v1/web -> %(here)s/v2/web"),
        ("readiness", "%(ENV_BASE)s/old", "%(ENV_BASE)s/new", HIDDEN),
        ("command", "export userid=scott/tiger1", "export userid=scott/tiger2", HIDDEN),
        ("command", "web --key /Kq9x/Z3mP", "web --key /Lr2V/bN8s", HIDDEN),
        ("readiness", "%(ENV_BASE)s/up?key=old", "%(ENV_BASE)s/up?key=new", HIDDEN),
        (
            "liveness",
            "http://localhost:1 period=2",
            "http://localhost:2 period=5",
            f"/ period=2 -> / period=5, and {HIDDEN}",
        ),
        ("command", "sh -c 'cd /srv/1; web'", "sh -c 'cd /srv/2; web'", "/srv/1 -> /srv/2"),
        ("command", "web /srv/1 -p old", "web /srv/2 -p new", f"/srv/1 -> /srv/2, and {HIDDEN}"),
        ("command", "web redis://:old@db/0", "web redis://:new@db/0", HIDDEN),
        ("command", "web --key wJalr/K7MDE", "web --key bPxRf/iCYEX", HIDDEN),
        ("environment", "KEY=old", "KEY=new", HIDDEN),
        ("serverurl", "AUTO", "http://user:secret@localhost", HIDDEN),
        ("readiness", "http://a:b@localhost/up?key=1", "http=http://localhost/ok", "/up -> /ok"),
        ("readiness", "http://localhost/up?key=1", "http://localhost/up?key=2", HIDDEN),
        ("liveness", "tcp=80 period=2", "tcp=80 period=5", "period=2 -> period=5"),
        ("liveness", "http://localhost header=Key:a", "http://localhost header=Key:b", HIDDEN),
    ],
)
def test_changed_option_is_described_without_secrets(
    option: str, old: str, new: str, phrase: str
) -> None:
    assert written_changes({option: old}, {option: new}) == {option: phrase}


def test_option_of_another_plugin_and_a_rewrapped_value_are_not_listed() -> None:
    old = {"api_key": "old", "command": "web --port 80"}
    new = {"api_key": "new", "command": "web\n--port 80"}
    assert written_changes(old, new) == {}
