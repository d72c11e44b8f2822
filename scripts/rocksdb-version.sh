#!/usr/bin/env bash
# rocksdb-version.sh DIRECTORY   Checks that DIRECTORY/librocksdb.a is the version of RocksDB that Cargo.lock pins. Another version may link
# and serve, and differ only in crash recovery.
set -euo pipefail
library="$1/librocksdb.a"

fail() { echo "rocksdb-version.sh: $*" >&2; exit 1; }

[ -f "$library" ] || fail "ROCKSDB_LIB_DIR is $1, but there is no librocksdb.a in it."
pinned="$(grep -A 1 '^name = "librocksdb-sys"$' "$(dirname "$0")/../Cargo.lock" | sed -n 's/^version = ".*+\(.*\)"$/\1/p')"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cat >"$work/version.cc" <<'END'
#include <cstdio>
#include <string>
namespace rocksdb { std::string GetRocksVersionAsString(bool with_patch); }
extern "C" void rocksdb_open();
int main() {
  // Links the database code too, which fails if it needs other libraries.
  void (*volatile used)() = rocksdb_open;
  std::puts(rocksdb::GetRocksVersionAsString(true).c_str());
  return used == nullptr;
}
END
# As rustc does. The library of rocksdb.sh lacks features that only unused functions refer to.
if [ "$(uname -s)" = Darwin ]; then discard=-dead_strip; else discard=--gc-sections; fi
"${CXX:-c++}" -std=c++20 -o "$work/version" "$work/version.cc" "$library" "-Wl,$discard" -lpthread -ldl ||
  fail "$library does not link without other libraries, see above. Build RocksDB $pinned without compression libraries, or unset ROCKSDB_LIB_DIR."
found="$("$work/version")"
[ "$found" = "$pinned" ] ||
  fail "$library is RocksDB $found, and klamm needs exactly $pinned. Build that version, or unset ROCKSDB_LIB_DIR."
