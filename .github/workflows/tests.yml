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
          python-version-file: .python-version
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - run: make --keep-going lint docs lint-workflows

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: python:3.15-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/toolchains
      - run: make test test-debian-python

  # The shards take about the same time, according to tests/support/runner/durations.txt.
  test-extra:
    name: test-extra (${{ matrix.shard }})
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        shard: ["1/3", "2/3", "3/3"]
    container:
      image: python:3.15-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/toolchains
      - run: make test-extra SHARD=${{ matrix.shard }}

  supervisor-4-2:
    name: test-supervisor-4.2 (${{ matrix.shard }})
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        shard: ["1/2", "2/2"]
    container:
      image: python:3.15-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/toolchains
      - run: make test-supervisor-4.2 SHARD=${{ matrix.shard }}

  package:
    name: test-package
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: python:3.15-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/toolchains
      - run: make test-package
