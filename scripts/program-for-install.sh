#!/usr/bin/env bash
# program-for-install.sh   Prints the path of the klamm program for an installation from git with pip or npm: KLAMM_BIN, dist/klamm, or else
# the binary of `make build`, which needs no LTO.
# It installs no system packages, as whoever runs pip or npm does not expect sudo or apt.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/apt.sh

if [ -n "${KLAMM_BIN-}" ]; then
  [[ "$KLAMM_BIN" = /* ]] || fail "KLAMM_BIN is $KLAMM_BIN, but the installation runs in another directory: give an absolute path."
  if [ ! -f "$KLAMM_BIN" ] || [ ! -x "$KLAMM_BIN" ]; then fail "KLAMM_BIN is $KLAMM_BIN, which is not a program: correct or unset it."; fi
  echo "$KLAMM_BIN"
  exit
fi
if [ ! -f dist/klamm ]; then
  advice="To install without compiling, set KLAMM_BIN to a klamm program."
  command -v make >/dev/null || fail "compiling klamm needs make. $advice"
  # TARGET and the flags of make may be those of the user's own project.
  env -u TARGET -u MAKEFLAGS KLAMM_APT=never CARGO_TARGET_DIR="$PWD/target" make build </dev/null >&2 || fail "klamm did not compile, see above. $advice"
  echo "$PWD/target/release/klamm"
  exit
fi
echo "$PWD/dist/klamm"
