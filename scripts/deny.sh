#!/usr/bin/env bash
# deny.sh CHECK…   Checks the Rust dependencies with cargo-deny, by the rules in deny.toml. `advisories` needs access to github.com.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/apt.sh
. scripts/conda.sh

conda_programs cargo-deny cargo-deny=0.19.0
cargo-deny --workspace --locked check --hide-inclusion-graph "$@"
