# See docs/internals/tests.md.
#
# The tests run in Debian 12 containers as root, because tools/setup.sh installs Debian packages.
# GitHub sets CI=true, so a tool that could not be installed fails the job.
# --privileged allows mounts and network namespaces. --init reaps the processes that tests orphan.
name: tests

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - run: make --keep-going lint docs lint-workflows

  test:
    name: test (${{ matrix.python }})
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14", "3.15"]
    container:
      image: python:${{ matrix.python }}-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - run: make test

  # The shards take about the same time, according to tests/support/runner/durations.txt.
  test-extra:
    name: test-extra (${{ matrix.python }}, ${{ matrix.shard }})
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14", "3.15"]
        shard: ["1/3", "2/3", "3/3"]
    container:
      image: python:${{ matrix.python }}-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      # The checkout belongs to another user, and `go build` calls git.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - run: make test-extra SHARD=${{ matrix.shard }}
        env:
          # The private Debian hosts use the libraries of .venv, so they need the Python of Debian 12.
          ARGS: >-
            ${{ matrix.python != '3.11' && '--ignore=tests/integration/docs/test_debian_hosts.py
            --ignore=tests/integration/docs/test_one_host.py
            --ignore=tests/integration/docs/test_shop_guides.py' || '' }}

  supervisor-4-2:
    name: test-supervisor-4.2 (${{ matrix.shard }})
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        shard: ["1/2", "2/2"]
    container:
      image: python:3.11-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - run: make test-supervisor-4.2 SHARD=${{ matrix.shard }}

  package:
    name: test-package
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: python:3.11-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      # `make dist` reads the date of the last commit, and the checkout belongs to another user.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
      - run: make test-package
