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
    name: ${{ matrix.target }} (${{ matrix.python }})
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14", "3.15"]
        target: [test, test-extra]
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
      - run: make ${{ matrix.target }}
        env:
          # The recipes run only on the Python version of Debian 12.
          ARGS: ${{ matrix.python != '3.11' && '--ignore=tests/integration/docs/test_recipes.py' || '' }}

  supervisor-4-2:
    name: test-supervisor-4.2
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: python:3.11-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - run: make test-supervisor-4.2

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
