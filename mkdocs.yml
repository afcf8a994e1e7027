# The documentation site. Build it with `make docs`.
# Paths in `nav` are relative to the repository root; see tools/docs_site.py.
site_name: Supvisors
site_description: Joins Supervisor instances on many hosts into one cluster
site_dir: build/docs
use_directory_urls: false  # so that links also work when the pages are opened as files
hooks:
  - tools/docs_site.py

theme:
  name: readthedocs
  highlightjs: false  # it would be loaded from another server
  navigation_depth: 2

markdown_extensions:
  - toc:
      permalink: true

# A broken link, a missing heading or a page that is not listed below fails the build.
strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - README.md
  - docs/index.md
  - Tutorial:
      - docs/tutorial.md
  - How-to guides:
      - docs/install.md
      - docs/configuration.md
      - docs/migrating.md
      - docs/command-line.md
      - docs/operations.md
      - docs/failover.md
      - docs/health-checks.md
      - docs/service-address.md
      - docs/recipes.md
      - docs/backups.md
      - docs/many-hosts.md
      - docs/replacing-hosts.md
      - docs/large-clusters.md
      - docs/changing-topology.md
      - docs/nats.md
      - docs/containers.md
      - docs/http-server.md
      - docs/web-ui.md
      - docs/top.md
      - docs/prometheus.md
      - docs/hooks.md
      - docs/troubleshooting.md
  - Reference:
      - docs/commands.md
      - docs/options.md
      - docs/rules.md
      - docs/health-status.md
      - docs/event-port.md
      - wire/README.md
      - docs/python-client.md
      - docs/java-client.md
      - docs/cpp-client.md
      - docs/http-api.md
      - docs/xml-rpc.md
      - docs/glossary.md
      - docs/guarantees.md
      - docs/known-issues.md
      - docs/compatibility.md
      - CHANGELOG.md
  - Explanation:
      - docs/concepts.md
      - docs/applications.md
      - docs/self-fencing.md
      - SECURITY.md
      - bench/README.md
  - Development:
      - CONTRIBUTING.md
      - ARCHITECTURE.md
      - docs/internals/tests.md
      - docs/internals/checker.md
      - docs/internals/evidence.md
      - docs/internals/reconciler.md
      - docs/internals/semantics.md
      - docs/internals/storage.md
      - docs/internals/identity.md
      - docs/internals/agent-protocol.md
      - docs/internals/supervisor.md
      - docs/internals/http-server.md
      - docs/internals/web-ui.md
      - docs/internals/releasing.md
