#!/usr/bin/env bash
# test-rust-example.sh RUSTC_OPTION…   Lints and runs a copy of examples/rust. Another workspace would compile klamm and RocksDB again, so
# Cargo only resolves that dependency, and the options link the library of the test build instead. scripts/runner passes them.
set -euo pipefail
cd "$(dirname "$0")/.."
WORK="$(mktemp -d)"
trap 'rm -rf "$WORK"' EXIT
. scripts/example.sh

copy_example rust
cp Cargo.lock rust-toolchain.toml rustfmt.toml "$WORK/examples/rust"
export CHECKOUT="$PWD" CARGO_TARGET_DIR="${KLAMM_CACHE:-$HOME/.cache/klamm}/rust-example"
# Crates that both klamm and rdkafka use are compiled twice, so they need distinct symbols.
export RUSTFLAGS=-Cmetadata=example CFLAGS="-O0 -g0" CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0
cd "$WORK/examples/rust"
example_commands rust | sed 's/^cargo test$/cargo tree --depth 1/' | bash -e
cargo remove --dev klamm
cargo fmt --check
RUSTC_WORKSPACE_WRAPPER=clippy-driver cargo rustc --quiet --test orders -- -D warnings --emit "link=$WORK/orders" "$@"
"$WORK/orders"
