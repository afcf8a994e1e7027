"""The event journal: stores the cluster's process events on the agent's disk, for replay.

An event is identified by its *source*: the address, the boot ID of that host's supervisord (one per
incarnation), and the event's number in that incarnation. The journal also gives each event a
*sequence number* of its own. A *watermark* is the highest event number seen from one incarnation.

The journal guarantees the following:

- An added event survives even if the agent is killed immediately afterwards.
- No event is stored twice, because events at or below the watermark are ignored.
- Events and their watermarks are committed in the same transaction.
- Sequence numbers are never reused, so lost events leave a gap, which a replay reports.
- The event loop never waits for the disk, except for a small write to the page cache.
- File sizes and memory use are bounded.
"""

from supvisors.journal.database import JournalLimits
from supvisors.journal.journal import Journal
from supvisors.journal.pages import PageRead
from supvisors.journal.records import HISTORY_ENTRIES_MAX, HistoryEntry

__all__ = ["HISTORY_ENTRIES_MAX", "HistoryEntry", "Journal", "JournalLimits", "PageRead"]
