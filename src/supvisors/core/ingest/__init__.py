"""The news of processes: from the local tap, and from the streams of peers."""
