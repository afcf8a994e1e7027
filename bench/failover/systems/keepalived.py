"""keepalived, as the reference for moving an IP address."""

from __future__ import annotations

from bench.failover.lab import FLOATING_IP, Host, LabError
from bench.failover.systems.base import System


class Keepalived(System):
    """Moves only the address: the service already runs on every host."""

    def install(self) -> None:
        (self.lab.directory / "keepalived.conf").write_text(f"""
vrrp_instance web {{
  version 3
  interface eth0
  virtual_router_id 7
  nopreempt
  {self.only("fast", "advert_int 0.1")}
  virtual_ipaddress {{
    {FLOATING_IP}/24
  }}
}}
""")
        self.boot()

    def start(self, host: Host) -> None:
        host.spawn(str(self.lab.service))
        path = self.lab.directory / "keepalived.conf"
        host.spawn(f"keepalived --dont-fork --log-console --vrrp -f {path}")

    def stop(self, host: Host) -> None:
        host.terminate("keepalived --dont-fork")

    def is_complete(self) -> bool:
        return True

    def master(self) -> str:
        return ""

    def move(self, source: Host, target: Host) -> None:
        raise LabError("keepalived has no master to move the service to; omit this step")
