# One host of the cluster. Build it from the root of the repository, as compose.yaml does.
FROM python:3.15-slim

COPY pyproject.toml README.md LICENSE /usr/src/supvisors/
COPY src /usr/src/supvisors/src
RUN pip install --no-cache-dir /usr/src/supvisors

# supervisorctl and supvisors find /etc/supervisor/supervisord.conf without -c.
COPY examples/compose/supervisord.conf /etc/supervisor/
COPY examples/compose/rules.xml /etc/supervisor/
COPY examples/compose/create-keys.sh /etc/supervisor/

# Succeeds if supervisord and the agent of this container respond, whatever the state of the others.
HEALTHCHECK --interval=10s --start-period=20s CMD ["supvisors", "status"]

# The exec form makes supervisord PID 1, so that it receives the SIGTERM of `docker stop`.
ENTRYPOINT ["supervisord", "--nodaemon", "-c", "/etc/supervisor/supervisord.conf"]
