"""Connects the core to the other hosts: the bus, the liveness probes and the NATS event stream."""
