"""The stages of one host in a deployment, and the table of the transitions between them.

    PREPARED ──▶ LOADING ──▶ TESTING ──▶ CONFIRMED
        │           │           │            │
        ├───────────┴───────────┴────────────┤
        ▼                                    ▼
    REVERTING ──▶ RECOVERING ──▶ REVERTED   KEPT

A reversal can also end in KEPT, and KEPT can be reverted. `GroupUpdate` detects the events and does
the work. Only `Progress.transition` changes the stage.

Terms:

    settled   The master has started all that it had to, since the last group was loaded.
    pinned    The master keeps the programs of the deployment's groups on this host when they fail.
              This is no stage, because a pin outlasts the deployment if its release is still
              failing, and the next deployment then begins with it.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto
from typing import Final, NamedTuple


class Stage(Enum):
    """How far this host has come in a deployment."""

    #: It knows the changes, and has loaded none of them.
    PREPARED = auto()
    #: It is loading the release, or waiting for the master to start the programs.
    LOADING = auto()
    #: The release is settled, and has to pass its checks and to stay up.
    TESTING = auto()
    #: It no longer reverts by itself.
    CONFIRMED = auto()
    #: It is loading the previous definitions, or waiting for the master to start the programs.
    REVERTING = auto()
    #: The previous definitions are settled, and have to work again.
    RECOVERING = auto()
    REVERTED = auto()
    #: The deployment has ended without a reversal, and the release may be failing.
    KEPT = auto()


#: The stages in which a failure fails the release.
TRIAL: Final = (Stage.LOADING, Stage.TESTING)
#: The stages in which a failure is one of the previous definitions.
REVERSAL: Final = (Stage.REVERTING, Stage.RECOVERING)


class Event(Enum):
    """Something that may change the stage or the pin."""

    #: It is this host's turn, and its files are those of the preview.
    LOAD = auto()
    #: The master has seen the loaded definitions, and has nothing left to start.
    SETTLE = auto()
    #: All hosts have passed, and this one still does.
    CONFIRM = auto()
    #: The release has failed, here or on another host, or an operator has cancelled the update.
    REVERT = auto()
    #: The previous definitions work again, or have failed too.
    END_REVERSAL = auto()
    #: The master has ended the deployment without a reversal, or has forgotten it.
    KEEP = auto()
    #: A release that was kept has come to work, or supervisord cannot continue the update.
    UNPIN = auto()


class _Transition(NamedTuple):
    """A row of the table. None leaves the stage or the pin as it is."""

    event: Event
    sources: tuple[Stage, ...]
    target: Stage | None
    is_pinned: bool | None


_UNREVERTED: Final = (Stage.PREPARED, *TRIAL, Stage.CONFIRMED)

# fmt: off
_TRANSITIONS: Final = (
    #           event               sources                     target            is_pinned
    _Transition(Event.LOAD,         (Stage.PREPARED,),          Stage.LOADING,    True),
    _Transition(Event.SETTLE,       (Stage.LOADING,),           Stage.TESTING,    None),
    _Transition(Event.CONFIRM,      (Stage.TESTING,),           Stage.CONFIRMED,  False),
    _Transition(Event.REVERT,       (*_UNREVERTED, Stage.KEPT), Stage.REVERTING,  True),
    _Transition(Event.SETTLE,       (Stage.REVERTING,),         Stage.RECOVERING, None),
    _Transition(Event.END_REVERSAL, REVERSAL,                   Stage.REVERTED,   False),
    _Transition(Event.KEEP,         (*_UNREVERTED, *REVERSAL),  Stage.KEPT,       None),
    _Transition(Event.UNPIN,        tuple(Stage),               None,             False),
)
# fmt: on
_ROWS: Final = {(stage, row.event): row for row in _TRANSITIONS for stage in row.sources}


@dataclass
class Progress:
    """This host's stage in one deployment, and whether its programs are pinned."""

    stage: Stage
    is_pinned: bool

    def accepts(self, event: Event) -> bool:
        """Return whether an event applies in this stage. A late or repeated command does not."""
        return (self.stage, event) in _ROWS

    def transition(self, event: Event) -> None:
        """Apply an event, which the stage must accept."""
        row = _ROWS[self.stage, event]
        if row.target is not None:
            self.stage = row.target
        if row.is_pinned is not None:
            self.is_pinned = row.is_pinned
