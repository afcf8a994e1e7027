"""`python -m supvisors.agent` is the program of the agent.

Must not touch: anything else.
Tests: tests/live/.
"""

import sys

from supvisors.agent.main import main

sys.exit(main())
