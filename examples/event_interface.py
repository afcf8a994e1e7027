"""Print every event. This is the example from the event interface specification.

Usage: event_interface.py PORT

PORT is the event_port option in the [supvisors] section.
"""
# ruff: noqa: F403, F405

import sys

from supvisors.client.subscriber import *

port = int(sys.argv[1])

# create the subscriber thread
subscriber = SupvisorsEventInterface(zmq.Context.instance(), port, create_logger())
# subscribe to all messages
subscriber.subscribe_all()
# start the thread
subscriber.start()
