name: Nightly
on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        options: ["", --whole-nodes]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup default 1.100
      # Each run takes new seeds, also without a new commit. They start above the reserved ones: docs/decisions/0011-simulation.md.
      - run: >-
          EXTENDED_TESTS=1 cargo test --locked --workspace --bin simulation --
          ${{ matrix.options }} --seeds 1000 --from "$((2000000 + GITHUB_RUN_NUMBER * 1000))"

  chaos:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: rust:1.100-bookworm
      # Fault injection needs network namespaces and loop devices.
      options: --privileged --init --shm-size 2g --volume /dev:/dev
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: .ci/run chaos

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup default 1.100
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/run deny advisories
