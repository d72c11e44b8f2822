name: Prepare the tests
description: Installs the prerequisites of `make test-all`, and restores RocksDB, the compiled dependencies and the test clients.
runs:
  using: composite
  steps:
    - run: git config --global --add safe.directory '*'
      shell: bash
    - uses: ./.github/actions/toolchains
    - uses: ./.github/actions/gcc
    - uses: actions/cache@v6
      with:
        path: |
          ~/.cache/klamm
          ~/.m2/repository
          /usr/local/cargo/registry
        key: klamm-${{ github.job }}-${{ hashFiles('Cargo.*', 'rust-toolchain.toml', 'scripts/rocksdb*', '.github/actions/gcc/*', 'integration/clients/**', 'integration/frameworks/**') }}
        restore-keys: klamm-
