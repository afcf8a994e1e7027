"""The request handlers of the HTTP server."""
