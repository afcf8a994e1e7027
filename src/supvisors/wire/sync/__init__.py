"""The client side of dialect 2, which orders messages and recovers or reports lost ones."""
