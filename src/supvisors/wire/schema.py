"""The schema of the JSON bodies: the keys of each header, with their types and ranges.

A body always has all keys of its header, and no others (semantics, section 2).
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum
from typing import Annotated, Any, Final, Self

import msgspec

from supvisors.domain.model import (
    PID_STATES,
    AddressState,
    AddressStatus,
    AlarmState,
    AlarmStatus,
    ApplicationState,
    ApplicationStatus,
    Body,
    HealthState,
    HealthStatus,
    ProcessEvent,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
    SupvisorsStatus,
)
from supvisors.utils import (
    ADDRESS_STATUS_HEADER,
    ALARM_STATUS_HEADER,
    APPLICATION_STATUS_HEADER,
    HEALTH_STATUS_HEADER,
    PROCESS_EVENT_HEADER,
    PROCESS_STATUS_HEADER,
    SUPVISORS_STATUS_HEADER,
)

#: Some JSON parsers round integers above 2**53-1, so times are limited to that.
Time = Annotated[int, msgspec.Meta(ge=0, le=2**53 - 1)]
Percent = Annotated[int, msgspec.Meta(ge=0, le=100)]
#: `pid_t` is a signed 32-bit integer wherever Supervisor runs.
Pid = Annotated[int, msgspec.Meta(ge=0, le=2**31 - 1)]


class Form(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Base class for the JSON layout of a status or event. Its fields are the keys, in order."""

    @classmethod
    def of(cls, body: Any) -> Self:
        """Convert a body of the model to its JSON representation."""
        raise NotImplementedError

    def body(self) -> Body:
        """Convert to the model's status or event object. Check `contradiction` first."""
        raise NotImplementedError

    def contradiction(self) -> str:
        """Describe an inconsistency between two fields, or return '' if there is none."""
        raise NotImplementedError


def _check_state_name(code: IntEnum, name: str) -> str:
    return (
        ""
        if name == code.name
        else (f"statename {name!r} does not match the state code {code.value}")
    )


def _check_expected(key: str, state: ProcessState, expected: bool) -> str:
    """Return an error text if `expected` is false in a state other than EXITED, or else ''.

    This rule is in the semantics document, section 2, "Types".
    """
    fine = expected or state is ProcessState.EXITED
    return "" if fine else f"{key} is false in state {state.name}"


class SupvisorsForm(Form, frozen=True):
    """The JSON body of a `supvisors` message."""

    statecode: SupvisorsState
    statename: str

    @classmethod
    def of(cls, body: SupvisorsStatus) -> Self:
        return cls(body.state, body.state.name)

    def body(self) -> SupvisorsStatus:
        return SupvisorsStatus(self.statecode)

    def contradiction(self) -> str:
        return _check_state_name(self.statecode, self.statename)


class AddressForm(Form, frozen=True):
    """The JSON body of an `address` message."""

    address_name: str
    statecode: AddressState
    statename: str
    remote_time: Time
    local_time: Time
    loading: Percent

    @classmethod
    def of(cls, body: AddressStatus) -> Self:
        return cls(
            body.address_name,
            body.state,
            body.state.name,
            body.remote_time_ms,
            body.local_time_ms,
            body.loading,
        )

    def body(self) -> AddressStatus:
        return AddressStatus(
            self.address_name, self.statecode, self.remote_time, self.local_time, self.loading
        )

    def contradiction(self) -> str:
        return _check_state_name(self.statecode, self.statename)


class ApplicationForm(Form, frozen=True):
    """The JSON body of an `application` message."""

    application_name: str
    statecode: ApplicationState
    statename: str
    major_failure: bool
    minor_failure: bool

    @classmethod
    def of(cls, body: ApplicationStatus) -> Self:
        return cls(
            body.application_name,
            body.state,
            body.state.name,
            body.major_failure,
            body.minor_failure,
        )

    def body(self) -> ApplicationStatus:
        return ApplicationStatus(
            self.application_name, self.statecode, self.major_failure, self.minor_failure
        )

    def contradiction(self) -> str:
        return _check_state_name(self.statecode, self.statename)


class ProcessForm(Form, frozen=True):
    """The JSON body of a `process` message."""

    application_name: str
    process_name: str
    statecode: ProcessState
    statename: str
    expected_exit: bool
    last_event_time: Time
    addresses: list[str]

    @classmethod
    def of(cls, body: ProcessStatus) -> Self:
        return cls(
            body.application_name,
            body.process_name,
            body.state,
            body.state.name,
            body.expected_exit,
            body.last_event_time_s,
            list(body.addresses),
        )

    def body(self) -> ProcessStatus:
        return ProcessStatus(
            self.application_name,
            self.process_name,
            self.statecode,
            self.expected_exit,
            self.last_event_time,
            tuple(self.addresses),
        )

    def contradiction(self) -> str:
        return _check_state_name(self.statecode, self.statename) or _check_expected(
            "expected_exit", self.statecode, self.expected_exit
        )


class EventForm(Form, frozen=True):
    """The JSON body of an `event` message."""

    group: str
    name: str
    state: ProcessState
    expected: bool
    now: Time
    pid: Pid
    address: str

    @classmethod
    def of(cls, body: ProcessEvent) -> Self:
        return cls(
            body.group,
            body.name,
            body.state,
            body.expected,
            body.now_s,
            body.pid,
            body.address,
        )

    def body(self) -> ProcessEvent:
        return ProcessEvent(
            self.group, self.name, self.state, self.expected, self.now, self.pid, self.address
        )

    def contradiction(self) -> str:
        if self.pid and self.state not in PID_STATES:
            return f"pid is {self.pid} in state {self.state.name}"
        return _check_expected("expected", self.state, self.expected)


class HealthForm(Form, frozen=True):
    """The JSON body of a `health` message."""

    application_name: str
    process_name: str
    address: str
    statecode: HealthState
    statename: str
    reason: str

    @classmethod
    def of(cls, body: HealthStatus) -> Self:
        return cls(
            body.application_name,
            body.process_name,
            body.address,
            body.state,
            body.state.name,
            body.reason,
        )

    def body(self) -> HealthStatus:
        return HealthStatus(
            self.application_name, self.process_name, self.address, self.statecode, self.reason
        )

    def contradiction(self) -> str:
        return _check_state_name(self.statecode, self.statename)


class AlarmForm(Form, frozen=True):
    """The JSON body of an `alarm` message."""

    application_name: str
    statecode: AlarmState
    statename: str

    @classmethod
    def of(cls, body: AlarmStatus) -> Self:
        return cls(body.application_name, body.state, body.state.name)

    def body(self) -> AlarmStatus:
        return AlarmStatus(self.application_name, self.statecode)

    def contradiction(self) -> str:
        return _check_state_name(self.statecode, self.statename)


@dataclass(frozen=True, slots=True)
class SchemaRow:
    """Links one message type (header), such as `process`, to its model class and JSON layout."""

    header: str
    body: type[Body]
    form: type[Form]

    @property
    def keys(self) -> tuple[str, ...]:
        """Keys of the JSON object, in the order in which they are written."""
        return self.form.__struct_fields__


#: All message types of dialect 1.
TABLE: Final = (
    SchemaRow(SUPVISORS_STATUS_HEADER, SupvisorsStatus, SupvisorsForm),
    SchemaRow(ADDRESS_STATUS_HEADER, AddressStatus, AddressForm),
    SchemaRow(APPLICATION_STATUS_HEADER, ApplicationStatus, ApplicationForm),
    SchemaRow(PROCESS_STATUS_HEADER, ProcessStatus, ProcessForm),
    SchemaRow(PROCESS_EVENT_HEADER, ProcessEvent, EventForm),
    SchemaRow(HEALTH_STATUS_HEADER, HealthStatus, HealthForm),
    SchemaRow(ALARM_STATUS_HEADER, AlarmStatus, AlarmForm),
)
HEADERS: Final = tuple(row.header for row in TABLE)
