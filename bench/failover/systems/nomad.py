"""Nomad with the `raw_exec` driver."""

from __future__ import annotations

import json
from pathlib import Path

from bench.failover.lab import IPS, SERVICE, Host, bind_mount, require
from bench.failover.service import PORT
from bench.failover.systems.base import System

INSTALLATION = Path(__file__).parents[3] / "build/peers/nomad"
API = "http://127.0.0.1:4646/v1"
FAST_HEARTBEATS = """
min_heartbeat_ttl = "1s"
heartbeat_grace = "1s"
failover_heartbeat_ttl = "5s"
"""


class Nomad(System):
    """Each host is both server and client. Nomad runs unprivileged, so it needs no cgroups."""

    def install(self) -> None:
        # The unprivileged user might have no access to the repository.
        (self.lab.directory / "nomad").mkdir()
        bind_mount(INSTALLATION, self.lab.directory / "nomad")
        for host in self.hosts:
            host.environment["PATH"] = f"{self.lab.directory}/nomad/bin:{host.environment['PATH']}"
            host.environment["CHECKPOINT_DISABLE"] = "1"
            host.write("nomad.hcl", self._configuration(host))
        self.boot()
        self.first.write("web.hcl", self._job())
        self.first.run("nomad job run -detach web.hcl")

    def _configuration(self, host: Host) -> str:
        return f"""
data_dir = "/var/lib/nomad/data"
disable_update_check = true
{self.only("fast", "leave_on_terminate = true")}
advertise {{
  http = "{host.ip}"
  rpc = "{host.ip}"
  serf = "{host.ip}"
}}
consul {{
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}}
server {{
  enabled = true
  bootstrap_expect = 3
  {self.only("fast", FAST_HEARTBEATS)}
  server_join {{
    retry_join = {json.dumps(list(IPS.values()))}
    {self.only("fast", 'retry_interval = "1s"')}
  }}
}}
client {{
  enabled = true
  {self.only("fast", 'drain_on_shutdown { deadline = "10s" }')}
  network_interface = "eth0"
  cpu_total_compute = 4000
  options = {{
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist" = "raw_exec"
  }}
}}
plugin "raw_exec" {{
  config {{ enabled = true }}
}}
"""

    def _job(self) -> str:
        return f"""
job "web" {{
  group "web" {{
    {self.only("fast", "restart {", 'delay = "0s"', "attempts = 100", "}")}
    {self.only("equal", "restart {", 'delay = "0s"', "attempts = 100", "}")}
    network {{
      port "http" {{ static = {PORT} }}
    }}
    task "web" {{
      driver = "raw_exec"
      config {{ command = "{self.lab.service}" }}
      service {{
        provider = "nomad"
        port = "http"
        check {{
          type = "http"
          path = "/"
          interval = "{self.check_period_s}s"
          timeout = "{self.check_timeout_s}s"
          check_restart {{ limit = {self.check_failures} }}
        }}
      }}
    }}
  }}
}}
"""

    def start(self, host: Host) -> None:
        host.run("install -d -o nobody /var/lib/nomad")
        unprivileged = "setpriv --reuid nobody --regid nogroup --clear-groups"
        host.spawn(f"{unprivileged} nomad agent -config nomad.hcl")

    def stop(self, host: Host) -> None:
        host.terminate("nomad agent")

    def _get(self, path: str) -> str:
        return self.first.run(f"curl -fsm5 {API}/{path}", check=False) or "{}"

    def _nodes(self, field: str) -> dict[str, str]:
        return {node["Name"]: node[field] for node in json.loads(self._get("nodes"))}

    def _update_node(self, name: str, action: str, **body: object) -> None:
        url = f"{API}/node/{self._nodes('ID').get(name)}/{action}"
        self.first.run(f"curl -fsSm5 --data @- {url}", stdin=json.dumps(body))

    def is_complete(self) -> bool:
        servers = json.loads(self._get("operator/autopilot/health")).get("Servers") or []
        voters = sum(bool(each["Healthy"] and each["Voter"]) for each in servers)
        return voters == 3 and list(self._nodes("Status").values()) == ["ready"] * 3

    def master(self) -> str:
        address = json.loads(self._get("status/leader"))
        return next((name for name, ip in IPS.items() if address == f"{ip}:4647"), "")

    def move(self, source: Host, target: Host) -> None:
        for name in IPS.keys() - {source.name, target.name}:
            self._update_node(name, "eligibility", Eligibility="ineligible")
        self._update_node(source.name, "drain", DrainSpec={"Deadline": 60 * 10**9})
        require("the service has moved", lambda: target.pids(SERVICE))
        self.repair()

    def repair(self) -> None:
        for name, eligibility in self._nodes("SchedulingEligibility").items():
            if eligibility != "eligible":
                self._update_node(name, "drain", DrainSpec=None, MarkEligible=True)
