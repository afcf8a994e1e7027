"""Records the event stream to a file, and plays such files to clients."""
