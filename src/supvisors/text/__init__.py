"""Makes text safe and helpful to show, with the standard library only."""
