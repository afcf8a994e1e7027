"""Supvisors as `init` and `cluster join` configure it, with the HTTP server on every host."""

from __future__ import annotations

import configparser
import json
import sys
from pathlib import Path

from bench.failover.lab import FLOATING_IP, Host, require
from bench.failover.service import PORT
from bench.failover.systems.base import System

HTTP_PORT = 65080
FAST_OPTIONS = {"tick_period": "0.25"}
#: The lowest values that the rules accept.
SELF_FENCE_S = 7
FAST_SELF_FENCE_S = 2
#: The lowest value leaves no time for an overload or for lost packets.
STRESS_SELF_FENCE_S = 4

SUPERVISORD = """
[unix_http_server]
file = /run/supervisor.sock
[supervisord]
logfile = /var/log/supervisord.log
pidfile = /run/supervisord.pid
childlogdir = /var/log
[rpcinterface:supervisor]
supervisor.rpcinterface_factory = supervisor.rpcinterface:make_main_rpcinterface
[supervisorctl]
serverurl = unix:///run/supervisor.sock
[include]
files = conf.d/*.conf
"""
ADDRESS = f"""
[program:ip]
command = supvisors-ip {FLOATING_IP}
autostart = false
[group:web]
programs = web, ip
"""
BATCH = """
[program:batch]
command = sleep infinity
process_name = p%(process_num)d
numprocs = 200
redirect_stderr = true
autostart = false
"""


class Supvisors(System):
    """A mesh of three hosts with keys."""

    def install(self) -> None:
        for host in self.hosts:
            host.environment["PATH"] = f"{Path(sys.executable).parent}:{host.environment['PATH']}"
            host.write("supervisord.conf", SUPERVISORD)
            host.write("conf.d/programs.conf", self._programs())
            host.power_on()
            if host is self.first:
                host.run("supvisors init --yes -c supervisord.conf")
            else:
                require("the first host is the master", self.master, every_s=1)
                invitation = require("there is an invitation", self._invite, every_s=1)
                host.run("supvisors cluster join - -c supervisord.conf", stdin=invitation)
            self._set_options(host)
            self.start(host)
        self.boot()
        self.first.write("rules.xml", self._rules())
        self.first.run("supvisors rules apply --yes rules.xml")

    def _invite(self) -> str:
        return self.first.run("supvisors cluster invite", check=False)

    def _programs(self) -> str:
        return f"""
[program:web]
command = {self.lab.service}
autostart = false
{self.only("fast", "stopwaitsecs = 1")}
{self.only("stubborn", "stopsignal = CONT", "stopwaitsecs = 3600")}
{self.only("ip", ADDRESS)}
{self.only("starts", BATCH)}
"""

    def _rules(self) -> str:
        self_fence_s = FAST_SELF_FENCE_S if "fast" in self.variants else SELF_FENCE_S
        if {"busy", "loss", "starts"}.intersection(self.variants):
            self_fence_s = STRESS_SELF_FENCE_S
        return f"""<root>
  <application name="web">
    <failover>together</failover>
    {self.only("fenced", f"<self_fence>{self_fence_s}</self_fence>")}
    {self.only("auto", "<self_fence>auto</self_fence>")}
    <program name="web">
      <liveness http="http://127.0.0.1:{PORT}/" period="{self.check_period_s}"
                timeout="{self.check_timeout_s}" failures="{self.check_failures}"/>
    </program>
  </application>
</root>"""

    def _set_options(self, host: Host) -> None:
        path = host.directory / "conf.d/supvisors.conf"
        parser = configparser.RawConfigParser()
        parser.read(path)
        parser["supvisors"].update(http_port=str(HTTP_PORT), http_anonymous="watch")
        if "fast" in self.variants:
            parser["supvisors"].update(FAST_OPTIONS)
        with path.open("w") as file:
            parser.write(file)

    def start(self, host: Host) -> None:
        host.spawn(f"supervisord -n -c {host.directory}/supervisord.conf")

    def stop(self, host: Host) -> None:
        host.terminate("bin/supervisord ")

    def _status(self, host: Host) -> tuple[str, list[str]]:
        """Return the master and the states of all hosts, as one host reports them."""
        text = host.run(f"curl -fsm5 http://127.0.0.1:{HTTP_PORT}/api/v1/status", check=False)
        status = json.loads(text or "{}")
        return status.get("master", ""), [each["statename"] for each in status.get("addresses", [])]

    def is_complete(self) -> bool:
        statuses = map(self._status, self.hosts)
        return all(master and states == ["RUNNING"] * 3 for master, states in statuses)

    def master(self) -> str:
        return self._status(self.first)[0]

    def move(self, source: Host, target: Host) -> None:
        target.run(f"supvisors move 'web:*' {target.name}")
