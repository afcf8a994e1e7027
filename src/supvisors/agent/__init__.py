"""The agent: the Supvisors process of one host, which runs as a program of its supervisord."""
