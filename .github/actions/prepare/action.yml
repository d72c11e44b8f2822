name: Prepare the tests
description: Installs the prerequisites of `make test-all`, and restores RocksDB, the compiled dependencies and the test clients.
runs:
  using: composite
  steps:
    - run: git config --global --add safe.directory '*'
      shell: bash
    - uses: ./.github/actions/toolchains
    - uses: actions/cache@v4
      with:
        path: |
          ~/.cache/klamm
          ~/.m2/repository
          /usr/local/cargo/registry
        key: klamm-${{ github.job }}-${{ hashFiles('Cargo.*', 'rust-toolchain.toml', 'scripts/rocksdb*', 'integration/clients/**', 'integration/frameworks/**') }}
        restore-keys: klamm-
