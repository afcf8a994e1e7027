"""The files in `state_dir`, which preserve an agent's state across restarts."""
