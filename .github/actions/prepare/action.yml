name: Prepare the tests
description: Installs the prerequisites of `make test-all`, and restores RocksDB, the compiled dependencies and the test clients.
runs:
  using: composite
  steps:
    - run: git config --global --add safe.directory '*'
      shell: bash
    # Those of Debian 12 are too old.
    - uses: actions/setup-node@v4
      with:
        node-version: 20
    - uses: actions/setup-go@v5
      with:
        go-version: "1.26"
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - uses: actions/cache@v4
      with:
        path: |
          ~/.cache/klamm
          ~/.m2/repository
          /usr/local/cargo/registry
        key: klamm-${{ github.job }}-${{ hashFiles('Cargo.*', 'rust-toolchain.toml', 'scripts/rocksdb*', 'integration/clients/**', 'integration/frameworks/**') }}
        restore-keys: klamm-
