"""The known state: addresses, processes, applications."""
