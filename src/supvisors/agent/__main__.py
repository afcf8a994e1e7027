"""`python -m supvisors.agent` is the program of the agent.

Must not touch: anything else.
Tests: tests/live/.
"""

import gc
import sys

from supvisors.agent.main import main

gc.freeze()  # what the imports made stays, and costs no later collection any time
gc.set_threshold(20_000)  # the lists of a large site are many objects, and no garbage
sys.exit(main())
