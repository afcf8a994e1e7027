"""The state that an agent keeps over restarts, in `state_dir`."""
