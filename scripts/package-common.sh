#!/usr/bin/env bash
# package-common.sh   Sourced by package-*.sh, which are called as `package-NAME.sh build|lint|test`:
#   build   writes the package into dist/, with the klamm program that KLAMM_BIN names (default: dist/klamm)
#   lint    runs the linters and type checkers on its files
#   test    installs the built package outside the checkout and runs its main job
# TARGET is the Rust triple of the program (default: this machine's). KLAMM_DIST names another directory than dist/.
# release.conf has the owner and the URLs.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. scripts/apt.sh
given_image="${IMAGE_REPOSITORY-}"
# shellcheck source=/dev/null
. scripts/release.conf
IMAGE_REPOSITORY="${given_image:-$IMAGE_REPOSITORY}"
[ -z "${GITHUB_REPOSITORY-}" ] || REPOSITORY_URL="${REPOSITORY_URL:-${GITHUB_SERVER_URL:-https://github.com}/$GITHUB_REPOSITORY}"
export OWNER_NAME OWNER_EMAIL REPOSITORY_URL="${REPOSITORY_URL%/}"

# shellcheck disable=SC2034 # the scripts use it
VERSION="$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml | head -n 1)"
DIST="${KLAMM_DIST:-dist}"
[[ "$DIST" = /* ]] || DIST="$PWD/$DIST"
PROGRAM="${KLAMM_BIN:-dist/klamm}"
# `lint` needs no program.
[ ! -e "$PROGRAM" ] || PROGRAM="$(realpath "$PROGRAM")"
# An installed package must find its own program.
unset KLAMM_BIN
WORK="$(mktemp -d)"
# The scripts define it anew for what they have to stop or remove.
clean_up() { :; }
trap 'clean_up; rm -rf "$WORK"' EXIT

HOST_TARGET="$(uname -m | sed 's/arm64/aarch64/')-$(uname -s | sed 's/Linux/unknown-linux-gnu/; s/Darwin/apple-darwin/')"
export TARGET="${TARGET:-$HOST_TARGET}"
TARGET_ARCH="${TARGET%%-*}"
case "$TARGET" in
  x86_64-unknown-linux-gnu | aarch64-unknown-linux-gnu) PLATFORM="linux-$TARGET_ARCH" ;;
  x86_64-apple-darwin | aarch64-apple-darwin) PLATFORM="macos-$TARGET_ARCH" ;;
  *) fail "there are no packages for $TARGET: set TARGET to x86_64- or aarch64-, followed by unknown-linux-gnu or apple-darwin." ;;
esac
# Container images use the same names.
DEBIAN_ARCH="$(echo "$TARGET_ARCH" | sed 's/x86_64/amd64/; s/aarch64/arm64/')"

# The programs to pack, as lines `OS-PROCESSOR PATH`: the one for TARGET, and those that a release has for other platforms.
programs() {
  local platform
  echo "$PLATFORM $PROGRAM"
  for platform in {linux,macos}-{x86_64,aarch64}; do
    [ ! -f "$DIST/klamm-$platform" ] || [ "$platform" = "$PLATFORM" ] || echo "$platform $DIST/klamm-$platform"
  done
}

# platform_of FILE: prints the OS-PROCESSOR that the ELF or Mach-O header names
platform_of() {
  case "$(od -An -v -N 20 -t x1 "$1" | tr -d ' \n')" in
    7f454c46*3e00) echo linux-x86_64 ;;
    7f454c46*b700) echo linux-aarch64 ;;
    cffaedfe07000001*) echo macos-x86_64 ;;
    cffaedfe0c000001*) echo macos-aarch64 ;;
    *) echo "no known platform" ;;
  esac
}

check_programs() {
  local platform program
  while read -r platform program; do
    [ "$(platform_of "$program")" = "$platform" ] ||
      fail "$program is for $(platform_of "$program"), not for $platform: build it again, or set TARGET to its triple."
  done < <(programs)
}

# on_target PROGRAM ARGUMENT…: runs a static program of TARGET, under qemu if this machine has another processor
on_target() {
  if [ "$TARGET" = "$HOST_TARGET" ]; then
    "$@"
  else
    [[ "$TARGET $HOST_TARGET" != *darwin* ]] || fail "a program for $TARGET cannot run on $HOST_TARGET."
    need "qemu-$TARGET_ARCH" qemu-user >&2
    "qemu-$TARGET_ARCH" "$@"
  fi
}

# extract_debs DIRECTORY PACKAGE…: unpacks the distribution's packages for TARGET. apt gets package lists of its own, so this needs
# neither root nor `dpkg --add-architecture`.
extract_debs() {
  local directory="$1" state="${KLAMM_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/klamm}/apt/$DEBIAN_ARCH" downloads package apt
  shift
  need dpkg-deb dpkg
  mkdir -p "$directory" "$state/lists/partial"
  downloads="$(mktemp -d "$WORK/debs.XXXXXX")"
  apt=(apt-get -qq -o "APT::Architecture=$DEBIAN_ARCH" -o "APT::Architectures=$DEBIAN_ARCH" -o "Dir::State::Lists=$state/lists"
    -o Dir::State::status=/dev/null -o "Dir::Cache=$state" -o "APT::Sandbox::User=$(id -un)")
  if ! (cd "$downloads" && "${apt[@]}" download "$@") 2>/dev/null; then
    "${apt[@]}" update || echo "apt-get update reported an error; going on." >&2
    (cd "$downloads" && "${apt[@]}" download "$@") || fail "apt cannot fetch $* for $DEBIAN_ARCH. Ubuntu's sources serve only their own architecture: use Debian."
  fi
  for package in "$downloads"/*.deb; do dpkg-deb --extract "$package" "$directory"; done
}

# write_notices FILE: writes the licenses of the third-party code in the program, which every package with a program must carry
write_notices() {
  mkdir -p "$(dirname "$1")"
  python3 -B scripts/notices.py >"$1"
  chmod 644 "$1"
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
  for file in package.json packages/{python/pyproject.toml,node/package.json,java/{,spring/}pom.xml,helm/klamm/Chart.yaml}; do
    grep -qwF "$VERSION" "$file" || fail "$file has another version than Cargo.toml, which has $VERSION."
  done
}

main() {
  case "${1:-}" in
    build)
      [ -x "$PROGRAM" ] || fail "$PROGRAM is missing: run 'make dist/klamm', or set KLAMM_BIN to a klamm program."
      check_programs
      check_versions
      mkdir -p "$DIST"
      build
      ;;
    lint) lint ;;
    test) test_package ;;
    *) fail "say build, lint or test" ;;
  esac
}
