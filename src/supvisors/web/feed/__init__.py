"""The HTTP server's copy of the cluster state, and the event streams that clients read."""
