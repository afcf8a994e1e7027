"""The configuration and operation of each cluster manager."""
