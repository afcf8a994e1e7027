# Three containers that form a Supvisors cluster. docs/install.md explains this file.
name: supvisors-example

x-build: &build
  context: ../..
  dockerfile: examples/compose/Dockerfile

x-host: &host
  build: *build
  depends_on:
    keys:
      condition: service_completed_successfully
  # Sockets and pid files must not survive a restart of the container.
  tmpfs: [/run]
  # Allow for the stopwaitsecs of all programs. Docker sends SIGKILL after this time.
  stop_grace_period: 30s
  restart: unless-stopped

services:
  # Runs before the hosts start, creates any missing keys and exits.
  keys:
    build: *build
    entrypoint: [sh, /etc/supervisor/create-keys.sh, alpha, beta, gamma]
    network_mode: none
    volumes:
      - alpha:/var/lib/supvisors/alpha
      - beta:/var/lib/supvisors/beta
      - gamma:/var/lib/supvisors/gamma

  alpha:
    <<: *host
    hostname: alpha
    environment: { HOST_NAME: alpha }
    volumes: ["alpha:/var/lib/supvisors/alpha"]
    ports: ["127.0.0.1:8001:8000"]

  beta:
    <<: *host
    hostname: beta
    environment: { HOST_NAME: beta }
    volumes: ["beta:/var/lib/supvisors/beta"]
    ports: ["127.0.0.1:8002:8000"]

  gamma:
    <<: *host
    hostname: gamma
    environment: { HOST_NAME: gamma }
    volumes: ["gamma:/var/lib/supvisors/gamma"]
    ports: ["127.0.0.1:8003:8000"]

volumes:
  alpha:
  beta:
  gamma:
