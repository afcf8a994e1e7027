"""The entry point of the agent: `python -m supvisors.agent`."""

import gc
import importlib
import sys

from supvisors.agent.main import main

if sys.argv[1:] == ["--check-imports"]:  # used by `supvisors check`
    importlib.import_module("supvisors.rules.document")  # otherwise loaded with a rules file
    importlib.import_module("psutil")  # otherwise loaded for the MAC address or for statistics
    sys.exit(0)

gc.freeze()  # imported objects are permanent, so later collections can skip them
gc.set_threshold(20_000)  # process snapshots allocate many objects but create no cycles
sys.exit(main())
