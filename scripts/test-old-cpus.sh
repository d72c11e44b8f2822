#!/usr/bin/env bash
# test-old-cpus.sh   Runs the x86-64 program that KLAMM_BIN names (default: target/debug/klamm) under qemu. It must work on the oldest CPU
# of the level x86-64-v2, and name what is missing on older ones.
set -euo pipefail
. "$(dirname "$0")/apt.sh"
program="$(realpath "${KLAMM_BIN:-$(dirname "$0")/../target/debug/klamm}")"
need qemu-x86_64 qemu-user

# expect_refusal CPU FEATURES
expect_refusal() {
  local output status=0
  output="$(qemu-x86_64 -cpu "$1" "$program" --version 2>&1)" || status=$?
  [[ $status = 1 && $output = *"this CPU lacks $2."* ]] || fail "on $1, klamm ended with status $status: $output"
}

expect_refusal Penryn "SSE4.2, POPCNT"
expect_refusal qemu64 "SSSE3, SSE4.1, SSE4.2, POPCNT"
# Nehalem has no PCLMULQDQ. The two implementations of CRC32C must accept each other's files.
PEER="$program" "$(dirname "$0")/smoke.sh" qemu-x86_64 -cpu Nehalem "$program"
