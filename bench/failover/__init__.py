"""Compares the failover of Supvisors, Pacemaker, Nomad and keepalived: `make bench-failover`."""
