# Runs .ci/run, the checks for other platforms and the advisory check for pull requests and the main branch.
name: CI
on:
  pull_request:
  push:
    branches: [main]
  # New advisories also concern unchanged code.
  schedule:
    - cron: "17 5 * * 1"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      # The setup scripts use the package names of Debian 12.
      image: rust:1.100-bookworm
      # Tests mount file systems and create network namespaces.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # A test installs the Python package from a clone of this checkout.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: .ci/run
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: test-logs
          path: target/test-logs

  platforms:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - uses: ./.github/actions/gcc
      - run: make check-platforms

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: make advisories
