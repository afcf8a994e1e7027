"""Pacemaker on Corosync."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from xml.etree import ElementTree

from bench.failover.lab import FLOATING_IP, IPS, Host, bind_mount
from bench.failover.service import PORT
from bench.failover.systems.base import System

AGENTS = Path("/usr/lib/ocf/resource.d")
AGENT = """#!/bin/sh
alive() {{ kill -0 "$(cat /run/web.pid)"; }} 2>/dev/null
responds() {{ curl -fso /dev/null http://127.0.0.1:{port}/; }}
case $1 in
start)
    setsid {service} >/dev/null 2>&1 &
    echo $! >/run/web.pid
    until responds; do sleep 0.05; done;;
stop) while alive; do kill "$(cat /run/web.pid)"; sleep 0.01; done; rm -f /run/web.pid;;
monitor) alive || exit 7; responds || exit 1;;
meta-data)
    echo '<resource-agent name="web"><version>1.0</version><parameters/><actions/>'
    echo '</resource-agent>';;
esac
"""
DIRECTORIES = """
mkdir -p /run/resource-agents /var/lib/corosync /var/log/crmsh
install -d -o hacluster -g haclient /var/log/pacemaker /var/lib/pacemaker
cd /var/lib/pacemaker
install -d -o hacluster -g haclient cib pengine cores blackbox
"""
ADDRESS = f"""
primitive ip IPaddr2 params ip={FLOATING_IP} cidr_netmask=24 op monitor interval=10s
group both ip web
"""


class Pacemaker(System):
    """A cluster without fencing, which production requires and which would slow every failover."""

    def install(self) -> None:
        agents = self.lab.directory / "agents"
        shutil.copytree(AGENTS, agents, ignore_dangling_symlinks=True)
        (agents / "local").mkdir(exist_ok=True)
        (agents / "local/web").write_text(AGENT.format(port=PORT, service=self.lab.service))
        (agents / "local/web").chmod(0o755)
        bind_mount(agents, AGENTS)
        (self.lab.directory / "authkey").write_bytes(os.urandom(256))
        (self.lab.directory / "corosync.conf").write_text(self._corosync())
        self.boot()
        self.first.write("job.crm", self._job())
        self.first.run("crm --force configure load update job.crm")

    def _corosync(self) -> str:
        nodes = "\n".join(
            f"node {{\nname: {name}\nnodeid: {number}\nring0_addr: {ip}\n}}"
            for number, (name, ip) in enumerate(IPS.items(), 1)
        )
        return f"""
totem {{
  version: 2
  cluster_name: bench
  crypto_cipher: aes256
  crypto_hash: sha256
  keyfile: {self.lab.directory}/authkey
  {self.only("fast", "token: 1000", "token_coefficient: 0")}
}}
system {{
  sched_rr: no
  move_to_root_cgroup: no
}}
resources {{
  watchdog_device: off
}}
quorum {{
  provider: corosync_votequorum
}}
nodelist {{
  {nodes}
}}
"""

    def _job(self) -> str:
        monitor = f"interval={self.check_period_s}s timeout={self.check_timeout_s}s"
        return f"""
property stonith-enabled=false {self.only("fast", "dc-deadtime=5s")}
rsc_defaults resource-stickiness=100
primitive web ocf:local:web op monitor {monitor}
{self.only("ip", ADDRESS)}
"""

    def start(self, host: Host) -> None:
        host.run(DIRECTORIES)
        host.spawn(f"corosync -f -c {self.lab.directory}/corosync.conf")
        host.spawn("sh -c 'until corosync-cfgtool -s; do sleep 0.1; done; exec pacemakerd'")

    def stop(self, host: Host) -> None:
        host.terminate("pacemakerd")
        host.terminate("corosync -f")

    def _nodes(self, host: Host, attribute: str) -> list[str]:
        """Return the nodes for which a host reports an attribute as true."""
        status = ElementTree.fromstring(host.run("crm_mon --output-as=xml", check=False) or "<a/>")
        return [node.attrib["name"] for node in status.findall(f"nodes/node[@{attribute}='true']")]

    def is_complete(self) -> bool:
        are_online = all(len(self._nodes(host, "online")) == 3 for host in self.hosts)
        return are_online and bool(self.master())

    def master(self) -> str:
        return "".join(self._nodes(self.first, "is_dc"))

    def move(self, source: Host, target: Host) -> None:
        resource = "both" if "ip" in self.variants else "web"
        target.run(f"crm_resource --move -r {resource} --node {target.name}")
        target.run("crm_resource --wait")
        target.run(f"crm_resource --clear -r {resource}")
