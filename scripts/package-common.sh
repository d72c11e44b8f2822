#!/usr/bin/env bash
# package-common.sh   Sourced by package-*.sh, which are called as `package-NAME.sh build|lint|test`:
#   build   writes the package into dist/, with the klamm program that KLAMM_BIN names (default: dist/klamm)
#   lint    runs the linters and type checkers on its files
#   test    installs the built package outside the checkout and runs its main job
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/apt.sh

# shellcheck disable=SC2034 # the scripts use it
VERSION="$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml | head -n 1)"
PROGRAM="${KLAMM_BIN:-dist/klamm}"
# `lint` needs no program.
[ ! -e "$PROGRAM" ] || PROGRAM="$(realpath "$PROGRAM")"
# An installed package must find its own program.
unset KLAMM_BIN
WORK="$(mktemp -d)"
# The scripts define it anew for what they have to stop or remove.
clean_up() { :; }
trap 'clean_up; rm -rf "$WORK"' EXIT

# The programs to pack, as lines `OS-PROCESSOR PATH`: the one for this machine, and those that a release has for others.
programs() {
  local own file
  own="$(uname -s | sed 's/Linux/linux/; s/Darwin/macos/')-$(uname -m | sed 's/arm64/aarch64/')"
  echo "$own $PROGRAM"
  for file in dist/klamm-{linux,macos}-{x86_64,aarch64}; do
    [ ! -f "$file" ] || [ "$file" = "dist/klamm-$own" ] || echo "${file#dist/klamm-} $(realpath "$file")"
  done
}

# Makes `podman` work, also where limits may not be raised and cgroups are of the old kind, as inside another sandbox.
need_podman() {
  need podman podman runc netavark aardvark-dns conmon iptables
  if [ -z "${CONTAINERS_CONF-}" ]; then
    export CONTAINERS_CONF="$WORK/containers.conf"
    cat >"$CONTAINERS_CONF" <<END
[containers]
default_ulimits = ["nofile=10000:10000", "nproc=4096:4096"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
[network]
network_backend = "netavark"
END
  fi
}

# produce_and_consume HOST:PORT   Sends a record with a client on this machine and reads it back.
produce_and_consume() {
  need kcat kcat
  echo hello | timeout 60 kcat -b "$1" -t packages -P
  [ "$(timeout 60 kcat -b "$1" -t packages -C -e -q -o -1 -c 1)" = hello ] || fail "the record did not come back from $1"
  echo "a record went through $1"
}

lint_files() { scripts/lint.sh "packages/$(basename "$0" .sh | sed 's/^package-//')"; }
lint() { lint_files; }

check_versions() {
  local file
  for file in packages/{python/pyproject.toml,node/package.json,java/pom.xml,helm/klamm/Chart.yaml}; do
    grep -qwF "$VERSION" "$file" || fail "$file has another version than Cargo.toml, which has $VERSION."
  done
}

main() {
  case "${1:-}" in
    build)
      [ -x "$PROGRAM" ] || fail "$PROGRAM is missing: run 'make dist/klamm', or set KLAMM_BIN to a klamm program."
      check_versions
      mkdir -p dist
      build
      ;;
    lint) lint ;;
    test) test_package ;;
    *) fail "say build, lint or test" ;;
  esac
}
