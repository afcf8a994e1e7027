"""The tap, which streams the state changes of supervisord's processes to the agent."""
