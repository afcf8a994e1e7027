"""Show whether any application needs attention, and print a line whenever that changes.

Usage: alarm_panel.py [PORT]

The panel is green only if it knows that all is well: it has a current state, no application has an
alarm, and the cluster is in operation. A host without a master shows INITIALIZATION instead.
"""

import asyncio
import sys
import time

from supvisors.client import EventStream, SupvisorsState, connect

NO_CONTACT = "GREY: no contact with the agent"


def summary(stream: EventStream) -> str:
    """Return the colour of the panel, with the reason."""
    cluster = stream.cluster
    if stream.is_stale or cluster.supvisors is None:
        return NO_CONTACT
    if cluster.alarms:
        alarms = sorted(cluster.alarms.items())
        return "RED: " + ", ".join(f"{name} is {alarm.state.name}" for name, alarm in alarms)
    if cluster.supvisors.state not in (SupvisorsState.OPERATION, SupvisorsState.CONCILIATION):
        return f"GREY: the cluster is in {cluster.supvisors.state.name}"
    return "GREEN"


def show(text: str) -> str:
    """Print a text with the time, and return it. A real panel would switch a lamp here."""
    print(time.strftime("%H:%M:%S"), text, flush=True)
    return text


async def main(port: int) -> None:
    """Follow the alarms until the program is interrupted."""
    show(NO_CONTACT)
    async with connect(port=port, headers=["supvisors", "alarm"]) as stream:
        shown = show(summary(stream))
        async for _ in stream:  # `Stale` and `Current` arrive here too
            if summary(stream) != shown:
                shown = show(summary(stream))


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[1]) if len(sys.argv) > 1 else 65002))
