"""The HTTP server: a separate process for the REST API, event streams, hooks and the web UI."""
