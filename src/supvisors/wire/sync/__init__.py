"""The synchroniser of clients: everything that happens, in order and without holes."""
