"""The configuration as `supvisors check` and other commands see it."""
