#!/usr/bin/env bash
# check-platforms.sh TARGET_DIR [STEP…]   Compiles klamm for platforms that this Linux machine cannot run, with zig as the C compiler.
#   macos   clippy of the workspace and its tests for aarch64-apple-darwin
#   linux   the same for aarch64-unknown-linux-gnu
#   link    compiles RocksDB without optimization, and links klamm for aarch64-apple-darwin
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/apt.sh

ZIG=(ziglang==0.17.1 cargo-zigbuild==0.25.1)
MACOS=aarch64-apple-darwin
CACHE="${KLAMM_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/klamm}"
# Not the directory of native builds, which the other environment would invalidate.
export CARGO_TARGET_DIR="${1:?usage: check-platforms.sh TARGET_DIR [macos] [linux] [link]}/platforms"
export MACOSX_DEPLOYMENT_TARGET=11.0 CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0
shift
[ "$#" -gt 0 ] || set -- macos linux link
TOOLS="$CARGO_TARGET_DIR/tools"

install_tools() {
  local environment
  [ "$(uname -s)" = Linux ] || fail "this check is for Linux. On macOS, 'make check' and 'make build' do the same natively."
  command -v rustup >/dev/null || fail "rustup is missing, which installs Rust's library for other targets: see https://rustup.rs."
  environment="$CACHE/zig-$(echo "${ZIG[*]}" | cksum | cut -d ' ' -f 1)"
  if [ ! -f "$environment/.complete" ]; then
    python3 -c 'import ensurepip' 2>/dev/null || install_packages python3-venv
    python3 -m venv "$environment"
    "$environment/bin/pip" install -q --disable-pip-version-check "${ZIG[@]}"
    touch "$environment/.complete"
  fi
  PATH="$environment/bin:$PATH"
  mkdir -p "$TOOLS"
}

# tool NAME: writes standard input as a shell script, and prints its path
tool() {
  { echo '#!/bin/sh' && cat; } >"$TOOLS/$1"
  chmod +x "$TOOLS/$1"
  echo "$TOOLS/$1"
}

# zig_cargo TARGET COMMAND ARGUMENT…
zig_cargo() {
  local target="$1" command="$2"
  shift 2
  rustup target list --installed | grep -x "$target" >/dev/null || rustup target add "$target"
  cargo-zigbuild "$command" --locked --target "$target" "$@"
}

lint() { zig_cargo "$1" clippy --workspace --all-targets --keep-going -- -D warnings; }

# framework NAME CRATE: writes a stub with the symbols that the crate declares. The real one is in Apple's SDK, which zig does not have.
framework() {
  local manifest symbols
  manifest="$(cargo metadata --format-version 1 --locked --filter-platform "$MACOS" | tr '"' '\n' | grep "/$2-[0-9][^/]*/Cargo.toml$")"
  symbols="$(grep -rhoE 'pub (fn|static) [A-Za-z0-9_]+' "${manifest%/*}/src" | sed 's/.* /_/' | sort -u | paste -s -d , -)"
  mkdir -p "$TOOLS/$1.framework"
  cat >"$TOOLS/$1.framework/$1.tbd" <<END
--- !tapi-tbd
tbd-version: 4
targets: [ arm64-macos ]
install-name: '/System/Library/Frameworks/$1.framework/Versions/A/$1'
exports:
  - targets: [ arm64-macos ]
    symbols: [ ${symbols//,/, } ]
...
END
}

link() {
  local cxx ar nm rocksdb
  cxx="$(tool c++ <<<"exec python3 -m ziglang c++ -target aarch64-macos.$MACOSX_DEPLOYMENT_TARGET -g0 -fno-sanitize=undefined \"\$@\"")"
  ar="$(tool ar <<<'exec python3 -m ziglang ar "$@"')"
  # GNU's nm cannot read Mach-O files.
  nm="$(rustc --print target-libdir)/../bin/llvm-nm"
  [ -x "$nm" ] || rustup component add llvm-tools
  rocksdb="$(ROCKSDB_LIB_DIR='' CXX="$cxx" AR="$ar" NM="$nm" CXXFLAGS=-O0 scripts/rocksdb.sh "$MACOS")"
  framework CoreFoundation core-foundation-sys
  framework Security security-framework-sys
  ROCKSDB_LIB_DIR="$rocksdb" zig_cargo "$MACOS" rustc -p klamm --bin klamm -- -L "framework=$TOOLS"
  echo "Linked $CARGO_TARGET_DIR/$MACOS/debug/klamm. It is not optimized: build releases on a Mac."
}

install_tools
# libproc generates its bindings only on a Mac, and carries a copy for its documentation. A newer time would make cargo compile it again.
RUSTC_WRAPPER="$(
  tool rustc-wrapper <<'END'
if [ "${CARGO_CRATE_NAME-}" = libproc ]; then cp -p "$CARGO_MANIFEST_DIR/docs_rs/osx_libproc_bindings.rs" "$OUT_DIR"; fi
exec "$@"
END
)"
export RUSTC_WRAPPER

for step in "$@"; do
  case "$step" in
    macos) lint "$MACOS" ;;
    linux) lint aarch64-unknown-linux-gnu ;;
    link) link ;;
    *) fail "unknown step '$step': expected macos, linux or link." ;;
  esac
done
