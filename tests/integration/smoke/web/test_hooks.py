"""A crash on a real host reaches a web hook and a command hook."""

from __future__ import annotations

import hmac

from tests.support.cli.harness import check_one_line, run
from tests.support.live.harness import wait_for
from tests.support.web.harness import PROGRAMS, Host, receiving
from tests.support.web.hooks import hook


def test_a_crash_sends_one_signed_message_despite_another_invalid_hook(fresh: Host) -> None:
    directory = fresh.supervisord.directory
    conf = fresh.supervisord.conf
    (directory / "secret").write_text("sesame\n")
    (directory / "secret").chmod(0o600)
    script = "sh -c 'cat > body; echo $SUPVISORS_STATE $SUPVISORS_CONTROL_SOCKET > state.txt'"
    with receiving() as server:
        url = server.url.replace("//", "//ann:pw@")
        fresh.write(
            PROGRAMS
            + hook("chat", url, "state = FATAL", "secret_file = %(here)s/secret", "timeout = 100")
            + "headers = X-Key: 100%%\n  user-agent: ours\n"
            + hook("typo", url, "stat = FATAL")
            + hook("scheme", "htps://a/SECRET")
            + f"[supvisors_hook:run]\ncommand = {script}\ntemplate = $process\nstate = FATAL"
        )
        fresh.start()
        fresh.cause_events()
        fresh.alice.post("processes/crash/start")
        (notification,) = server.wait("/chat")
        assert notification["text"].startswith("crash:crash is FATAL on alpha (exit code 3")
        ((_, headers, body),) = server.posts
        assert (
            headers["supvisors-signature"]
            == f"sha256={hmac.digest(b'sesame', body, 'sha256').hex()}"
        )
        assert (headers["supvisors-id"], headers["authorization"]) == (
            notification["id"],
            "Basic YW5uOnB3",
        )
        assert (headers["x-key"], headers.get_all("user-agent")) == ("100%", ["ours"])
        assert run("hooks", "test", "chat", "-c", conf).returncode == 0
        assert [each["on"] for each in server.bodies("/chat")] == ["event", "test"]
    check_one_line(run("hooks", "test", "chat", "-c", conf), 1, "refused")
    wait_for(lambda: fresh.alice.metric("hook_sent_total", hook="run") == 1)
    assert [(directory / n).read_text() for n in ("body", "state.txt")] == [
        "crash:crash\n",
        "FATAL\n",
    ]
    assert "SECRET" not in fresh.log()
    listed = run("hooks", "list", "-c", conf).stdout
    for output in (listed, fresh.log(), run("check", conf).stdout):
        assert "If you meant state" in output
        assert "ann:pw" not in output
    wait_for(lambda: "hook typo is disabled" in str(fresh.alice.get("warnings").json))
