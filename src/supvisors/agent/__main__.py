"""`python -m supvisors.agent` is the program of the agent."""

import gc
import importlib
import sys

from supvisors.agent.main import main

if sys.argv[1:] == ["--check-imports"]:  # used by `supvisors check`
    importlib.import_module("supvisors.rules.document")  # otherwise loaded with a rules file
    sys.exit(0)

gc.freeze()  # what the imports made stays, and costs no later collection any time
gc.set_threshold(20_000)  # the lists of a large site are many objects, and no garbage
sys.exit(main())
