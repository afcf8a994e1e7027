"""The message headers of the event interface. These names are part of the public client API."""

from typing import Final

SUPVISORS_STATUS_HEADER: Final = "supvisors"
ADDRESS_STATUS_HEADER: Final = "address"
APPLICATION_STATUS_HEADER: Final = "application"
PROCESS_STATUS_HEADER: Final = "process"
PROCESS_EVENT_HEADER: Final = "event"
HEALTH_STATUS_HEADER: Final = "health"
ALARM_STATUS_HEADER: Final = "alarm"
