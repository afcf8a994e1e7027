"""The routes of the door."""
