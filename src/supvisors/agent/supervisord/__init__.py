"""The agent's side of this host's supervisord, also while that is stalled or dead."""
