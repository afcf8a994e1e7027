"""The HTTP layer below the routes: connections, timeouts, origin checks and authentication."""
