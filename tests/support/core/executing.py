"""Real cores on lossless links, with supervisords that carry out their commands."""

from __future__ import annotations

from supvisors.core.protocol.inputs import LocalResult, MasterRequest
from supvisors.core.protocol.outputs import CompleteRequest, InstructPlugin, Output, RunLocal
from supvisors.domain.model import ProcessState as S
from supvisors.domain.runs import BY_COMMAND
from tests.support.core.commands import command_for
from tests.support.core.linked import LinkedCluster


class ExecutingCluster(LinkedCluster):
    """A cluster whose programs start and stop at once. Init jobs run until a test ends them."""

    def commands(self) -> list[str]:
        """Return the starts and stops that took effect since the last call, in order."""
        done = list(self.done)
        self.done.clear()
        return done

    def where(self, namespec: str) -> list[str]:
        """Return the live hosts on which a program really runs."""
        nodes = self.nodes.items()
        return [name for name, node in nodes if node.is_up and node.tap.runs.is_active(namespec)]

    def report_states(
        self, namespec: str, host: str, *states: S, expected: bool = True, again: bool = False
    ) -> None:
        """Let a process change by itself, or through `supervisorctl`."""
        group, _, name = namespec.partition(":")
        tap = self.nodes[host].tap
        for state in states:
            wall_ns = tap.wall_ns() + tap.seq
            change = tap.change(
                group,
                name,
                state,
                wall_ns=wall_ns,
                expected=expected,
                cause=BY_COMMAND,
                again=again,
            )
            self.handle_input(host, change)

    def request(self, host: str, action: str, *names: str) -> None:
        """Let an operator issue a command and wait for its result."""
        self.handle_input(host, MasterRequest(1, command_for(action, names)))

    def responses(self, host: str) -> list[CompleteRequest]:
        return [each for each in self.nodes[host].outputs if isinstance(each, CompleteRequest)]

    def _perform(self, name: str, output: Output) -> None:
        super()._perform(name, output)
        tap = self.nodes[name].tap
        if isinstance(output, InstructPlugin):
            tap.runs.instruct(output.instructions)
        if not isinstance(output, RunLocal):
            return
        self._queue.append((name, LocalResult(output.call_id)))
        if tap.command(output.action, output.namespec, output.run, output.cause):
            self.done.append(f"{output.action} {output.namespec} at {name}")
            group, _, process = output.namespec.partition(":")
            states = (
                (S.STARTING, S.RUNNING) if output.action == "start" else (S.STOPPING, S.STOPPED)
            )
            for state in states:
                wall_ns = tap.wall_ns() + tap.seq
                change = tap.change(group, process, state, wall_ns=wall_ns, cause=output.cause)
                self._queue.append((name, change))
        if (record := tap.changed_reports()) is not None:
            self._queue.append((name, record))
