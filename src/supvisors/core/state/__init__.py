"""The known state of addresses, processes and applications."""
