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
      - docs/tutorial.md
  - Guides:
      - docs/install.md
      - docs/configuration.md
      - docs/failover.md
      - docs/health-checks.md
      - docs/address-and-fencing.md
      - docs/scheduled-jobs.md
      - docs/recipes-and-secrets.md
      - docs/deploy.md
      - examples/django/README.md
      - docs/operations.md
      - docs/web-ui.md
      - docs/troubleshooting.md
  - Growing and integrating:
      - docs/hosts-and-keys.md
      - docs/monitoring.md
      - docs/event-interface.md
      - docs/client-libraries.md
      - docs/large-clusters.md
      - docs/classic-supvisors.md
  - Reference:
      - docs/guarantees.md
      - docs/behaviour.md
      - docs/glossary.md
      - Commands: docs/commands.md
      - Program and group options: docs/program-options.md
      - Host and cluster options: docs/options.md
      - HTTP API: docs/http-api.md
      - XML-RPC: docs/xml-rpc.md
      - Python reference: docs/python-reference.md
      - Event protocol: wire/README.md
      - Security: SECURITY.md
      - Benchmarks: bench/README.md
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
