"""The interface between the measurements and a cluster manager."""

from __future__ import annotations

from abc import ABC, abstractmethod

from bench.failover.lab import Host, Lab, require


class System(ABC):
    """Keeps one copy of the service running on three hosts, and restarts it if it hangs.

    Attributes:
        variants: any of `fast` (tuned), `fenced` (a disconnected host stops its copy), `ip` (with a
            floating address), `starts` (with 200 more processes) and `equal` (restarts at once
            after one failed check, as Pacemaker always does).
    """

    def __init__(self, lab: Lab, variants: list[str]) -> None:
        self.lab = lab
        self.hosts = list(lab.hosts.values())
        self.first = self.hosts[0]
        self.variants = variants
        # The peers have no default times for a health check, so they get those of Supvisors.
        self.check_period_s, self.check_timeout_s, self.check_failures = (
            (1, 1, 1) if "fast" in variants else (5, 5, 3)
        )
        if "equal" in variants:
            self.check_failures = 1

    def only(self, variant: str, *lines: str) -> str:
        """Return lines of configuration if the cluster has the variant."""
        return "\n".join(lines) if variant in self.variants else ""

    def boot(self) -> None:
        """Start the hosts that are off, and wait until the cluster is complete."""
        for host in self.hosts:
            if not host.is_on:
                host.power_on()
                self.start(host)
        require("all hosts are members", self.is_complete, every_s=2)

    @abstractmethod
    def install(self) -> None:
        """Configure and boot the hosts, and submit the service."""

    @abstractmethod
    def start(self, host: Host) -> None:
        """Start the daemons, without waiting for them."""

    @abstractmethod
    def stop(self, host: Host) -> None:
        """Stop the daemons as an init system would."""

    @abstractmethod
    def is_complete(self) -> bool:
        """Return whether the cluster has all its hosts and a master."""

    @abstractmethod
    def master(self) -> str:
        """Return the name of the host that makes the decisions, or an empty string."""

    @abstractmethod
    def move(self, source: Host, target: Host) -> None:
        """Move the service, and leave no constraint behind."""

    def repair(self) -> None:  # noqa: B027
        """Do what an operator must do after a fault, if anything."""
