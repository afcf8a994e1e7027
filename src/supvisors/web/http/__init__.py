"""HTTP below the routes: connections, deadlines, origins, callers."""
