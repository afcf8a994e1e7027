"""A sample response for the tests of `supvisors status`."""

from __future__ import annotations

import copy
from typing import Any

NOW_MS = 1_769_860_800_000

STATUS: Any = {
    "health": [],
    "absent": [],
    "rules": {},
    "notes": [],
    "warning_details": [{"subject": "host:gamma"}, {"subject": ""}],
    "now_ms": float(NOW_MS),
    "supvisors": {"statecode": 2, "statename": "OPERATION"},
    "master": "alpha",
    "addresses": [
        {
            "address_name": "alpha",
            "statecode": 2,
            "statename": "RUNNING",
            "remote_time": NOW_MS - 400,
            "local_time": NOW_MS - 400,
            "loading": 15,
        },
        {
            "address_name": "beta",
            "statecode": 3,
            "statename": "SILENT",
            "remote_time": NOW_MS - 42_000,
            "local_time": NOW_MS - 42_000,
            "loading": 0,
        },
        {
            "address_name": "gamma",
            "statecode": 0,
            "statename": "UNKNOWN",
            "remote_time": 0,
            "local_time": 0,
            "loading": 0,
        },
    ],
    "applications": [
        {
            "application_name": "station",
            "statecode": 2,
            "statename": "RUNNING",
            "major_failure": True,
            "minor_failure": True,
        },
        {
            "application_name": "survey",
            "statecode": 0,
            "statename": "STOPPED",
            "major_failure": False,
            "minor_failure": False,
        },
    ],
    "processes": [
        {
            "application_name": "station",
            "process_name": "camera",
            "statecode": 20,
            "statename": "RUNNING",
            "expected_exit": True,
            "last_event_time": 7,
            "addresses": ["alpha", "beta"],
        },
        {
            "application_name": "station",
            "process_name": "radio",
            "statecode": 100,
            "statename": "EXITED",
            "expected_exit": False,
            "last_event_time": 7,
            "addresses": [],
        },
    ],
    "plans": [
        {
            "plan_id": "7",
            "verb": "start",
            "application_name": "station",
            "active": ["station:radio"],
            "waiting": ["station:log", "station:web"],
            "why": "an operator, request 3",
            "waits": [],
        }
    ],
    "jobs": [],
    "intents": [
        {"kind": "address", "name": "alpha", "address": "", "wanted": "drained"},
        {"kind": "address", "name": "beta", "address": "", "wanted": "drained"},
        {"kind": "process", "name": "station:camera", "address": "", "wanted": "disabled"},
        {"kind": "process", "name": "station:radio", "address": "", "wanted": "stopped"},
    ],
    "warnings": ["gamma was never heard: look at its network", "no quorum"],
    "cluster_health": "Down",
    "application_health": {"station": "Down", "survey": "Healthy"},
    "problems": [],
    "application_copies": {"station": {"running": 1, "expected": 2}, "survey": {"running": 0}},
    "copies": {
        "station:camera": {
            "running": 1,
            "expected": 1,
            "hosts": [
                {"address": name, "statename": state, "pid": pid, "started_ms": NOW_MS - age_ms}
                for name, state, pid, age_ms in (
                    ("alpha", "RUNNING", 812, 90_005_000),
                    ("beta", "STARTING", 77, 2_500),
                )
            ],
        },
        "station:radio": {"running": 0, "expected": 0, "hosts": []},
    },
}


def changed(**values: Any) -> Any:
    return {**copy.deepcopy(STATUS), **values}
