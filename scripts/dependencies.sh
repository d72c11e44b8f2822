#!/usr/bin/env bash
# dependencies.sh restore|save TARGET_DIR [release|debug]   Keeps the compiled dependencies of a profile in the cache, so that a second clone
# on the machine compiles klamm alone. `restore` copies them into a clone that has no such build yet; `save` adds new ones after a build.
#
# Nothing depends on it: cargo checks by its own fingerprints what it finds, and compiles anew what does not fit.
set -euo pipefail
cd "$(dirname "$0")/.."

action="$1"
profile="${3:-release}"
built="$2/$profile"
cache="${KLAMM_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/klamm}"
# Hash of what determines the result of most compilations.
key="$({ rustc -vV; cat Cargo.lock .cargo/*.toml; awk '/^\[/ { on = /^\[profile/ } on' Cargo.toml; } | cksum | cut -d ' ' -f 1)"
kept="$cache/dependencies-$profile-$key"

# foreign DIRECTORY: prints the directories build/PACKAGE/HASH that are not of this clone's own packages
foreign() {
  (cd "$1" && find build -mindepth 2 -maxdepth 2) |
    grep -vE '^build/(klamm[a-z-]*|protocol-tests|checks|workspace-hack|integration|bench)/' | sort
}

work=""
trap '[ -z "$work" ] || rm -rf "$work"' EXIT

case "$action" in
  restore)
    if [ -d "$kept" ] && [ ! -e "$built" ]; then
      mkdir -p "$2"
      work="$(mktemp -d "$2/restoring.XXXXXX")"
      cp -a "$kept"/. "$work"
      chmod 755 "$work"
      mv "$work" "$built"
      echo "The dependencies are compiled already: $kept"
    fi
    ;;
  save)
    if [ ! -d "$kept" ] || [ -n "$(comm -23 <(foreign "$built") <(foreign "$kept"))" ]; then
      mkdir -p "$cache"
      work="$(mktemp -d "$cache/dependencies.saving.XXXXXX")"
      # The pax format keeps the fractions of the modification times, which cargo compares.
      foreign "$built" | tar -c --format=pax -f - -C "$built" -T - | tar -x -f - -C "$work"
      # Also removes the dependencies of earlier versions.
      rm -rf "$cache/dependencies-$profile"-* "$cache"/dependencies-[0-9]*
      chmod 755 "$work"
      [ -d "$kept" ] || mv "$work" "$kept"
    fi
    ;;
  *) echo "usage: dependencies.sh restore|save TARGET_DIR [release|debug]" >&2; exit 2 ;;
esac
