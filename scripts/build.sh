#!/usr/bin/env bash
# build.sh   Builds the binary of `make run`. In the first build on a machine, RocksDB and the Rust crates compile in parallel.
set -euo pipefail
cd "$(dirname "$0")/.."

build=(cargo build --release --locked -p klamm)
rocksdb="$(scripts/rocksdb.sh --configure)"

# True if each core has 3 GiB, which is enough for a C++ compiler and a Rust compiler.
has_memory_for_both() {
  [ -r /proc/meminfo ] &&
    awk -v cores="$(getconf _NPROCESSORS_ONLN)" '$1 == "MemAvailable:" { exit $2 < 3145728 * (cores > 8 ? 8 : cores) }' /proc/meminfo
}

if [ -f "$rocksdb/librocksdb.a" ]; then
  scripts/rocksdb.sh
  exec "${build[@]}"
fi

echo "The first build takes about 28 CPU-minutes on a 2.0 GHz Xeon, which is 15 minutes with two cores."
echo "[1/3] Downloading the dependencies."
cargo fetch --locked --quiet
echo "[2/3] Compiling RocksDB and the Rust crates."
if has_memory_for_both; then
  scripts/beside.sh scripts/rocksdb.sh "${build[@]}" --lib
else
  scripts/rocksdb.sh
  "${build[@]}" --lib
fi
echo "[3/3] Linking."
"${build[@]}"
echo "Built in $((SECONDS / 60)) min $((SECONDS % 60)) s."
