# The documentation site. Build it with `make docs`.
# Paths in `nav` are relative to the repository root; see tools/docs_site.py.
site_name: Supvisors
site_description: Joins Supervisor instances on many hosts into one cluster
site_dir: build/docs
use_directory_urls: false  # so that links also work when the pages are opened as files
hooks:
  - tools/docs_site.py

# Web fonts, `repo_url`, Mermaid and the `offline` plugin would load files from other servers.
theme:
  name: material
  font: false
  favicon: docs/theme/logo.svg
  logo: docs/theme/logo.svg
  features:
    - content.code.copy
    - content.tabs.link
    - navigation.footer
    - navigation.sections
    - navigation.tabs
    - search.highlight
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: custom
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: custom
      toggle: {icon: material/weather-sunny, name: Switch to light mode}
extra_css: [docs/theme/site.css]
extra_javascript: [docs/theme/accessibility.js]

plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          options:
            docstring_options: {warn_missing_types: false}
            docstring_section_style: list
            filters: ["!^_"]
            heading_level: 3
            members_order: source
            merge_init_into_class: true
            show_bases: false
            show_root_heading: true
            show_source: false

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tabbed:
      alternate_style: true
  - toc:
      permalink: true
      toc_depth: 3

# A broken link, a missing heading or a page that is not listed below fails the build.
strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Start:
      - Overview: README.md
      - One host: docs/one-host.md
      - Tutorial: docs/tutorial.md
      - All pages: docs/index.md
  - How-to guides:
      - Set up:
          - Install, upgrade or remove: docs/install.md
          - Go back to plain Supervisor: docs/going-back.md
          - Configure a host: docs/configuration.md
          - Migrate from classic Supvisors: docs/migrating.md
          - Run in containers: docs/containers.md
      - Run applications:
          - Put an application under failover: docs/failover.md
          - Add health checks: docs/health-checks.md
          - Provide secrets, logs and data: docs/secrets-and-data.md
          - Run scheduled jobs: docs/scheduled-jobs.md
          - Give a service one address: docs/service-address.md
          - Prevent a second copy: docs/self-fencing.md
          - Run PostgreSQL, nginx and others: docs/recipes.md
      - Operate:
          - Use the command line: docs/command-line.md
          - Use the web UI: docs/web-ui.md
          - Watch in a terminal: docs/top.md
          - Reach the web UI from another machine: docs/http-server.md
          - Deploy and roll back: docs/deploy.md
          - Release a Django site with Ansible: docs/django.md
          - Monitor, change and upgrade: docs/operations.md
          - Do planned maintenance: docs/maintenance.md
          - Back up and restore: docs/backups.md
          - Troubleshoot: docs/troubleshooting.md
      - Grow:
          - Add and remove hosts: docs/many-hosts.md
          - Replace a host: docs/replacing-hosts.md
          - Set up a large cluster: docs/large-clusters.md
          - Change the topology: docs/changing-topology.md
          - Operate NATS: docs/nats.md
      - Integrate:
          - The event interface: docs/event-interface.md
          - Subscribe to events: docs/event-port.md
          - Use the Python client: docs/python-client.md
          - Use the Java client: docs/java-client.md
          - Use the C++ client: docs/cpp-client.md
          - Collect Prometheus metrics: docs/prometheus.md
          - Send notifications: docs/hooks.md
          - Use Ansible and other tools: docs/other-tools.md
  - Concepts:
      - How Supvisors works: docs/concepts.md
      - When things fail: docs/applications.md
      - Security: SECURITY.md
      - Benchmarks: bench/README.md
  - Reference:
      - Commands: docs/commands.md
      - Program and group options: docs/program-options.md
      - Host and cluster options: docs/options.md
      - Starts and failures in detail: docs/behaviour.md
      - Health checks in detail: docs/check-reference.md
      - Updates in detail: docs/update-reference.md
      - Self-fencing and pauses in detail: docs/pause-reference.md
      - Notifications in detail: docs/hook-reference.md
      - Health status: docs/health-status.md
      - States and the quorum: docs/states.md
      - Event protocol: wire/README.md
      - Python reference: docs/python-reference.md
      - HTTP API: docs/http-api.md
      - XML-RPC: docs/xml-rpc.md
      - XML rules: docs/rules.md
      - Classic options: docs/classic-options.md
      - Glossary: docs/glossary.md
      - Guarantees: docs/guarantees.md
      - Known issues: docs/known-issues.md
      - Compatibility: docs/compatibility.md
      - Changelog: CHANGELOG.md
  - Development:
      - CONTRIBUTING.md
      - ARCHITECTURE.md
      - docs/internals/tests.md
      - docs/internals/checker.md
      - docs/internals/evidence.md
      - docs/internals/reconciler.md
      - docs/internals/deployments.md
      - docs/internals/semantics.md
      - docs/internals/storage.md
      - docs/internals/permits.md
      - docs/internals/identity.md
      - docs/internals/agent-protocol.md
      - docs/internals/event-port.md
      - docs/internals/supervisor.md
      - docs/internals/http-server.md
      - docs/internals/web-ui.md
      - docs/internals/incidents.md
      - docs/internals/releasing.md
