"""The tap: changes of supervisord's processes, as records for the agent."""
