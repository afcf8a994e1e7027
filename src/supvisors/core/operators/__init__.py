"""The requests of operators at this agent: done here, or forwarded to the master."""
