#!/usr/bin/env bash
# setup.sh   Installs what the build needs: the pinned Rust toolchain and a C++20 compiler. Uses apt if that is permitted; otherwise one
# sentence says what to install.
#
# CI builds with GCC 16, but any compiler for RocksDB's C++20 is accepted: `make run` must work with the g++ that apt installs on a fresh
# Debian or Ubuntu, and with Apple's clang.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/apt.sh

cxx_is_there() {
  echo '#include <concepts>' | "${CXX:-c++}" -std=c++20 -x c++ -fsyntax-only - 2>/dev/null && command -v ar >/dev/null
}

case "$(uname -s)" in
  Linux)
    if ! cxx_is_there; then
      install_packages g++
      cxx_is_there || fail "the C++ compiler '${CXX:-c++}' does not know C++20: install GCC 11 or later, or clang 14 or later, and set CXX to it."
    fi
    ;;
  Darwin)
    if ! cxx_is_there; then
      fail "klamm needs Apple's command line tools: run 'xcode-select --install', then make again. (klamm is untested on macOS.)"
    fi
    ;;
  *) fail "klamm builds on Linux and, untested, on macOS; $(uname -s) is not supported (on Windows use WSL)." ;;
esac

command -v cargo >/dev/null ||
  fail "klamm needs Rust: run 'curl https://sh.rustup.rs -sSf | sh' (see https://rustup.rs), open a new shell, then make again."
toolchain="$(sed -n 's/^channel *= *"\(.*\)"/\1/p' rust-toolchain.toml)"
if ! command -v rustup >/dev/null; then
  version="$(cargo --version | cut -d ' ' -f 2)"
  [ "$(printf '%s\n' "$toolchain" "$version" | sort -V | head -n 1)" = "$toolchain" ] ||
    fail "klamm needs Rust $toolchain or later, and cargo here is $version: install rustup (https://rustup.rs), which fetches the right one, then make again."
elif ! cargo --version >/dev/null 2>&1 || ! cargo clippy --version >/dev/null 2>&1 || ! cargo fmt --version >/dev/null 2>&1; then
  echo "Installing Rust $toolchain with rustup."
  rustup toolchain install "$toolchain" --profile minimal --component rustfmt --component clippy
fi
