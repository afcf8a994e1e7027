"""The journal: every process event of the system on the agent's disk, for replay.

Invariants:
  - an event that was taken is in the journal though the agent is killed at any instant;
  - no event is in it twice: what is not above the last one of its address is not taken;
  - rows and the numbers of the last ones of every address are committed together;
  - numbers are never used again, so what was lost is a hole in them, and is said;
  - the loop never waits for the disk but for one small write to the page cache;
  - files and memory are bounded.
"""

from supvisors.journal.database import JournalLimits
from supvisors.journal.journal import Journal
from supvisors.journal.pages import PageRead
from supvisors.journal.records import HISTORY_ENTRIES_MAX, HistoryEntry

__all__ = ["HISTORY_ENTRIES_MAX", "HistoryEntry", "Journal", "JournalLimits", "PageRead"]
