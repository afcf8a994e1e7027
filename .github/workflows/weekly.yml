# The tests that take too long for every change. See docs/internals/tests.md.
name: weekly

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:
    inputs:
      first_seed:
        description: The first seed of the simulator. By default, it depends on the week.
        type: string

permissions:
  contents: read

jobs:
  # The container is set up as in tests.yml.
  long:
    name: ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        target: [live-long, soak]
    container:
      image: python:3.15-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/toolchains
      - run: make ${{ matrix.target }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: ${{ matrix.target }}-logs
          path: build/test-logs

  operator:
    name: random operator
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      image: python:3.15-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/toolchains
      # For each failure, the log has the operator's commands, and a command that repeats the seed.
      - name: Run this week's seeds
        run: |
          week=$(($(date +%s) / (7 * 24 * 3600)))
          make chaos-operator ACTIONS=300 SEED=$((week * 100))
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: operator-logs
          path: build/operator

  simulator:
    name: new seeds (${{ matrix.world }})
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        world: [mesh, star, nats, unmanaged]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      # Each week has its own block of seeds. For each failure, the log has a command that replays it.
      - name: Simulate this week's seeds
        env:
          FIRST_SEED: ${{ inputs.first_seed }}
          WORLD: ${{ matrix.world }}
        run: |
          seeds=500
          week=$(($(date +%s) / (7 * 24 * 3600)))
          first=${FIRST_SEED:-$((week * seeds))}
          echo "To repeat this run on commit $GITHUB_SHA:"
          echo "make sim SEEDS=$seeds ARGS=\"--world $WORLD --first $first\""
          make sim SEEDS=$seeds ARGS="--world $WORLD --first $first"
