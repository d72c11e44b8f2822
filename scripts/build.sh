#!/usr/bin/env bash
# build.sh   Builds the binary of `make run`. In the first build on a machine, RocksDB and the Rust crates compile in parallel.
set -euo pipefail
cd "$(dirname "$0")/.."

build=(cargo build --release --locked -p klamm)
rocksdb="$(scripts/rocksdb.sh --configure)"

# True if each core has 4 GiB, also within a container's limit. That is enough for a C++ compiler and a Rust compiler.
has_memory_for_both() {
  local cores needed limit
  cores="$(getconf _NPROCESSORS_ONLN)"
  needed=$(((cores > 8 ? 8 : cores) << 32))
  limit="$(cat /sys/fs/cgroup/memory.max 2>/dev/null || echo max)"
  [ "$limit" = max ] || [ "$limit" -ge "$needed" ] || return 1
  [ -r /proc/meminfo ] && awk -v needed="$needed" '$1 == "MemAvailable:" { exit $2 * 1024 < needed }' /proc/meminfo
}

if [ -f "$rocksdb/librocksdb.a" ]; then exec "${build[@]}"; fi

echo "The first build is slow, because it compiles RocksDB and all dependencies. docs/internals/development.md has the measured time."
echo "[1/3] Downloading the dependencies."
cargo fetch --locked --quiet
echo "[2/3] Compiling RocksDB and the Rust crates."
if has_memory_for_both; then
  # No data flows. As a pipeline, both print at once and stop with Ctrl-C, and the failure of one does not discard the other's work.
  scripts/rocksdb.sh | "${build[@]}" --lib || {
    [ -f "$rocksdb/librocksdb.a" ] || echo "build.sh: RocksDB did not compile. Its error is above, among cargo's output." >&2
    exit 1
  }
else
  scripts/rocksdb.sh
  "${build[@]}" --lib
fi
echo "[3/3] Linking."
"${build[@]}"
echo "Built in $((SECONDS / 60)) min $((SECONDS % 60)) s."
