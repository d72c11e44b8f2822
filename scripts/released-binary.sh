#!/usr/bin/env bash
# released-binary.sh [COMMIT]   Prints the path of an earlier commit's binary, by default that of ./previous-main. The first call builds it
# from git with the commit's own `make build`; an interrupted build resumes at the next call.
#
# KLAMM_CACHE       has the binary as releases/COMMIT/klamm (default: $XDG_CACHE_HOME/klamm or ~/.cache/klamm)
# CARGO_TARGET_DIR  gets the compiler's output in releases/COMMIT, and keeps it (default: a directory that is removed after the build)
set -euo pipefail
cd "$(dirname "$0")/.."

fail() { echo "released-binary.sh: $*" >&2; exit 1; }
absolute() { if [[ "$1" = /* ]]; then echo "$1"; else echo "$PWD/$1"; fi; }

commit="${1:-$(cat scripts/previous-main)}"
# A branch can move, so its name is no cache key.
[[ $# -le 1 && "$commit" =~ ^[0-9a-f]{7,40}$ ]] || fail "expected one commit hash of 7 to 40 digits, not '$*'."
cache="$(absolute "${KLAMM_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/klamm}")"
release="$cache/releases/$commit"

check_history() {
  [ -e .git ] || fail "$PWD has no git history to build $commit from: run this in a git clone."
  git rev-parse --quiet --verify "$commit^{commit}" >/dev/null && return
  [ "$(git rev-parse --is-shallow-repository)" != true ] || fail "this shallow clone lacks commit $commit: run 'git fetch --unshallow'."
  fail "this clone has no commit $commit: check the hash, or run 'git fetch'."
}

unpack() {
  local work="$release/unpacking"
  rm -rf "$work"
  mkdir "$work"
  git archive "$commit" | tar -xf - -C "$work"
  # The commit may use the cached dependencies, but saving its own would evict those of the current version.
  if [ -f "$work/scripts/dependencies.sh" ]; then
    git show "$commit:scripts/dependencies.sh" | awk 'NR == 2 { print "[ $1 != save ] || exit 0" } 1' >"$work/scripts/dependencies.sh"
  fi
  mv "$work" "$release/source"
}

build() {
  local target="$release/source/target"
  # Cargo compares only modification times, so in a shared directory it would take one version's output for the other's.
  [ -z "${CARGO_TARGET_DIR:-}" ] || target="$(absolute "$CARGO_TARGET_DIR")/releases/$commit"
  echo "Building klamm $commit into $release, once for this machine."
  [ -d "$release/source" ] || unpack
  # A calling make or cargo must not pass on its variables or its toolchain. A compiler that outlives this script must not hold the lock.
  env -u MAKEFLAGS -u RUSTUP_TOOLCHAIN KLAMM_COMMIT="$commit" KLAMM_CACHE="$cache" CARGO_TARGET_DIR="$target" make -C "$release/source" build 9>&- ||
    fail "the build of $commit failed; see above. Run this again to resume it."
  cp "$target/release/klamm" "$release/klamm.$$"
  mv "$release/klamm.$$" "$release/klamm"
  rm -rf "$release/source"
}

if [ ! -x "$release/klamm" ]; then
  check_history
  mkdir -p "$release"
  # macOS has no flock.
  if command -v flock >/dev/null; then
    exec 9>"$release/lock"
    flock -n 9 || { echo "released-binary.sh: another build of $commit is under way; waiting for it." >&2; flock 9; }
  fi
  [ -x "$release/klamm" ] || build >&2
fi
echo "$release/klamm"
