"""Field types with limits, which are checked whenever a value is decoded from the bus or a file.

Constructors do not check them. `bus/validation.py` has the checks that a field cannot express.
"""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta

from supvisors.domain.model import TEXT_LENGTH_MAX
from supvisors.domain.rules import LABEL_LENGTH_MAX, LABELS_MAX
from supvisors.domain.runs import SELF_FENCE_MAX_S

NUMBER_MAX: Final = 2**63 - 1
#: The limit of the event interface (wire/README.md). A client rejects a whole snapshot or page if
#: one number exceeds it.
PUBLISHED_MAX: Final = 2**53 - 1
#: The length limit of any name, in characters.
NAME_LENGTH_MAX: Final = 1_000
#: The length limit of a text about a process. Agents truncate Supervisor's texts to a quarter of
#: it.
PEER_TEXT_LENGTH_MAX: Final = 4 * TEXT_LENGTH_MAX
CRASHED_PIDS_MAX: Final = 1_000

#: A counter or a timestamp.
Count = Annotated[int, Meta(ge=0, le=NUMBER_MAX)]
PublishedCount = Annotated[int, Meta(ge=0, le=PUBLISHED_MAX)]
#: A time that `datetime` can represent.
PosixSeconds = Annotated[int, Meta(ge=0, le=10**11)]
PermitSeconds = Annotated[int, Meta(ge=0, le=SELF_FENCE_MAX_S)]
Name = Annotated[str, Meta(min_length=1, max_length=NAME_LENGTH_MAX)]
Names = Annotated[tuple[Name, ...], Meta(min_length=1)]
NameOrEmpty = Annotated[str, Meta(max_length=NAME_LENGTH_MAX)]
Text = Annotated[str, Meta(max_length=PEER_TEXT_LENGTH_MAX)]
CrashedPids = Annotated[tuple[Count, ...], Meta(max_length=CRASHED_PIDS_MAX)]
_Label = Annotated[str, Meta(min_length=1, max_length=LABEL_LENGTH_MAX)]
Labels = Annotated[tuple[_Label, ...], Meta(max_length=LABELS_MAX)]
#: A set of addresses as `core/state/address_set.py` encodes it, for up to 100,000 hosts.
EncodedHosts = Annotated[
    str, Meta(pattern=r"\A(|[0-9]{1,5}(,[0-9]{1,5}){0,7}|x[0-9a-f]{1,25000})\Z")
]
