# Runs the tests that take too long for every change.
name: Long tests
on:
  schedule:
    - cron: "43 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        target: [test-long, sweep, sim, torture, lifetime]
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container:
      image: rust:1.100-bookworm
      # Tests mount file systems and create network namespaces. Kubernetes needs cgroups outside the container's own.
      options: --privileged --init --cgroupns=host
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The previous main is built from the history.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: make ${{ matrix.target }} ${{ matrix.target == 'lifetime' && 'MINUTES=120 JOBS=2' || '' }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: test-logs-${{ matrix.target }}
          path: target/test-logs
