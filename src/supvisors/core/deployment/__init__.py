"""Deployments (`supvisors cluster update`), and whether the standbys are ready for a failover."""
