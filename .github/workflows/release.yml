# Publishes a release for a tag such as v0.1.0. Started by hand on a branch, it only checks the secrets, builds and tests.
# scripts/release.sh does the work.
name: Release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

concurrency: ${{ github.workflow }}-${{ github.ref }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      id-token: write
      packages: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchains
      - run: scripts/release.sh check
        env:
          GH_TOKEN: ${{ github.token }}
          IMAGE_USERNAME: ${{ secrets.IMAGE_USERNAME }}
          IMAGE_PASSWORD: ${{ secrets.IMAGE_PASSWORD }}
          PYPI_TOKEN: ${{ secrets.PYPI_TOKEN }}
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
          MAVEN_USERNAME: ${{ secrets.MAVEN_USERNAME }}
          MAVEN_PASSWORD: ${{ secrets.MAVEN_PASSWORD }}
          MAVEN_SIGNING_KEY: ${{ secrets.MAVEN_SIGNING_KEY }}
          MAVEN_SIGNING_PASSPHRASE: ${{ secrets.MAVEN_SIGNING_PASSPHRASE }}

  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          # The scripts use the packages of Debian 12.
          - { target: x86_64-unknown-linux-gnu, runner: ubuntu-24.04, container: "rust:1.100-bookworm" }
          - { target: aarch64-unknown-linux-gnu, runner: ubuntu-24.04, container: "rust:1.100-bookworm" }
          - { target: aarch64-apple-darwin, runner: macos-15, container: "" }
          - { target: x86_64-apple-darwin, runner: macos-15-intel, container: "" }
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    timeout-minutes: 120
    env:
      TARGET: ${{ matrix.target }}
      # The oldest release that klamm runs on.
      MACOSX_DEPLOYMENT_TARGET: "11.0"
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # A test installs the Python package from a clone of this checkout.
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - uses: ./.github/actions/toolchains
      # The program for ARM is compiled by Debian's cross compiler, which comes with the static C library for ARM. macOS has clang.
      - if: matrix.target == 'x86_64-unknown-linux-gnu'
        uses: ./.github/actions/gcc
      - run: scripts/release.sh build
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.target }}
          path: dist/release/
          if-no-files-found: error
          overwrite: true

  # qemu has the memory order of its host, so the cross-built program also runs on a real processor. This blocks nothing.
  arm:
    needs: build
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: aarch64-unknown-linux-gnu
      - run: chmod +x klamm-linux-aarch64 && scripts/smoke.sh ./klamm-linux-aarch64

  publish:
    needs: [check, build]
    # Also if a platform failed. Repeating its job repeats this one, which adds the missing files.
    if: ${{ !cancelled() && github.ref_type == 'tag' && needs.check.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 100
    permissions:
      contents: write
      # For npm's trusted publishing.
      id-token: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/toolchains
      - uses: actions/download-artifact@v8
        with:
          path: dist/release
          merge-multiple: true
      - id: files
        run: scripts/release.sh files
      # None of the following steps blocks another. Each gets only its own secrets.
      - if: ${{ !cancelled() && steps.files.outcome == 'success' }}
        run: scripts/release.sh image
        env:
          IMAGE_USERNAME: ${{ secrets.IMAGE_USERNAME }}
          IMAGE_PASSWORD: ${{ secrets.IMAGE_PASSWORD }}
      - if: ${{ !cancelled() && steps.files.outcome == 'success' }}
        run: scripts/release.sh pypi
        env:
          PYPI_TOKEN: ${{ secrets.PYPI_TOKEN }}
      - if: ${{ !cancelled() && steps.files.outcome == 'success' }}
        run: scripts/release.sh npm
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
      - if: ${{ !cancelled() && steps.files.outcome == 'success' }}
        run: scripts/release.sh maven
        env:
          MAVEN_USERNAME: ${{ secrets.MAVEN_USERNAME }}
          MAVEN_PASSWORD: ${{ secrets.MAVEN_PASSWORD }}
          MAVEN_SIGNING_KEY: ${{ secrets.MAVEN_SIGNING_KEY }}
          MAVEN_SIGNING_PASSPHRASE: ${{ secrets.MAVEN_SIGNING_PASSPHRASE }}
      # GitHub refuses this token a tag on a commit whose workflows no branch has any more.
      - if: ${{ !cancelled() && steps.files.outcome == 'success' }}
        run: scripts/release.sh go
