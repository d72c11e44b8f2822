#!/usr/bin/env bash
# rocksdb.sh [TRIPLE|--configure]   Compiles the RocksDB source that the crate librocksdb-sys carries into a cache outside the clone, once
# per crate version, set of flags and compiler, and tells cargo where it is (.cargo/rocksdb.toml, which .cargo/config.toml includes).
# --configure only tells cargo, which needs the library only to link, and prints the directory.
# With a Rust target triple it compiles for that target, with the cross tools that CXX, AR and NM name, and prints the directory instead.
#
# The crate itself compiles 345 files one by one, and each of them parses the same C++ headers, which is most of the work: about 2,500 CPU
# seconds. A few large units that #include those files parse the headers a few times only.
#
# KLAMM_CACHE     where the cache is (default: $XDG_CACHE_HOME/klamm or ~/.cache/klamm)
# ROCKSDB_LIB_DIR a directory that already holds a matching librocksdb.a: it is checked and used, and nothing is built
# JOBS            compilers at once (default: one per core, as far as the memory allows 2 GiB for each)
# UNITS           number of units (default: 4 for up to four jobs with 4 GiB each, otherwise 8): fewer cost less time and more memory
# CXX, AR, NM     the compiler (default: c++), archiver and symbol lister
# CXXFLAGS        additional compiler flags
set -euo pipefail
cd "$(dirname "$0")/.."

CXX="${CXX:-c++}"
CACHE="${KLAMM_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/klamm}"
# Cargo passes the library's path to a compiler that runs in another directory.
[[ "$CACHE" = /* ]] || CACHE="$PWD/$CACHE"
TRIPLE="${1:-}" ONLY_CONFIGURE=""
[ "$TRIPLE" != --configure ] || TRIPLE="" ONLY_CONFIGURE=yes

fail() { echo "rocksdb.sh: $*" >&2; exit 1; }

case "$TRIPLE" in
  "") OS="$(uname -s)" ARCH="$(uname -m)" ;;
  *-linux-*) OS=Linux ARCH="${TRIPLE%%-*}" ;;
  *-apple-darwin) OS=Darwin ARCH="${TRIPLE%%-*}" ;;
  *) fail "the target $TRIPLE is not supported: klamm builds for Linux and macOS." ;;
esac

# The library must have been compiled for the CRC32C instructions: RocksDB decides at compile time, and its table-driven fallback costs
# more than everything else that it does. Each function below exists only in such a build.
check_hardware_crc() { # DIRECTORY
  local symbol
  case "$ARCH" in
    x86_64) symbol=crc32c_3way ;;
    aarch64 | arm64) symbol=crc32c_arm64 ;;
    *) return 0 ;;
  esac
  # No `grep -q`: it would close the pipe early, and pipefail would take nm's SIGPIPE for an error.
  "${NM:-nm}" "$1/librocksdb.a" 2>/dev/null | grep " [Tt] .*$symbol" >/dev/null ||
    fail "$1/librocksdb.a was compiled without the CRC32C instructions of this processor (no $symbol in it), which makes every write several times slower."
}

# Writes standard input to a file, unless the file has that content. A newer time would make cargo compile again.
update() { # FILE
  cat >"$1.$$"
  if cmp -s "$1.$$" "$1"; then rm "$1.$$"; else mv -f "$1.$$" "$1"; fi
}

# Replaces the crate's build script, and with it bindgen and libclang. crates/storage/build.rs passes the directory to the linker.
configure_cargo() { # DIRECTORY
  local committed=".cargo/rocksdb-bindings/$VERSION.rs" bindings="$CACHE/rocksdb-bindings-$VERSION" target runtime
  [ -f "$committed" ] || fail "$committed is missing: run scripts/rocksdb-bindings.sh after an upgrade of RocksDB."
  # Outside the clone, so that clones can share their compiled dependencies.
  mkdir -p "$bindings"
  update "$bindings/bindings.rs" <"$committed"
  {
    echo "# Written by scripts/rocksdb.sh: plain cargo links the same RocksDB as make. Without this file cargo compiles its own."
    printf '[env]\nROCKSDB_LIB_DIR = "%s"\nROCKSDB_STATIC = "1"\n' "$1"
    for target in $(printf '%s\n' {x86_64,aarch64}-{unknown-linux-gnu,apple-darwin} "$(rustc --print host-tuple)" | sort -u); do
      if [[ $target = *darwin ]]; then runtime=c++; else runtime=stdc++; fi
      printf '[target.%s.rocksdb]\nrustc-link-lib = ["static:-bundle=rocksdb", "dylib=%s"]\n' "$target" "${CXXSTDLIB:-$runtime}"
      printf 'rustc-env.OUT_DIR = "%s"\n' "$bindings"
    done
  } | update .cargo/rocksdb.toml
}

finish() { # DIRECTORY
  [ -z "$TRIPLE$ONLY_CONFIGURE" ] || echo "$1"
  exit 0
}

VERSION="$(awk '$1 == "name" { name = $3 } $1 == "version" && name == "\"librocksdb-sys\"" { gsub(/"/, "", $3); print $3; exit }' Cargo.lock)"
[ -n "$VERSION" ] || fail "Cargo.lock names no librocksdb-sys."

# The same defines as in the crate's build.rs.
FLAGS="-std=c++20 -fPIC -ffunction-sections -fdata-sections -w -include cstdint"
FLAGS="$FLAGS -DNDEBUG -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX"
case "$OS" in
  Linux)
    FLAGS="$FLAGS -DOS_LINUX -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT"
    FLAGS="$FLAGS -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT"
    ;;
  # On macOS, fsync does not flush the drive's write cache. F_FULLFSYNC does.
  Darwin) FLAGS="$FLAGS -DOS_MACOSX -DHAVE_FULLFSYNC" ;;
  *) fail "$OS is not supported: klamm builds on Linux and, untested, on macOS." ;;
esac
CRC32C_SOURCE=""
case "$ARCH" in
  x86_64)
    # Only the checksum needs more than the baseline's instructions.
    CRC32C_SOURCE="$PWD/scripts/rocksdb-crc32c.cc"
    if [ -z "$TRIPLE" ] && [ -r /proc/cpuinfo ] && ! grep -qw sse4_2 /proc/cpuinfo; then
      fail "this processor has no SSE4.2 (Intel since 2008, AMD since 2011), which klamm needs."
    fi
    ;;
  # RocksDB uses these instructions only if the processor has them. Apple's compiler enables them by default.
  aarch64) [ "$OS" = Darwin ] || FLAGS="$FLAGS -march=armv8-a+crc+crypto" ;;
esac

# Sources that run for every key or byte: writes, memtables, iterators, blob files and checksums. They get -O2. The others, which run once
# per file, flush or open, get -O1, which compiles faster.
HOT='^(cache/(lru|sharded)_|db/(arena_wrapped|blob/|compaction/compaction_(iterator|outputs)|db_impl/db_impl_write|db_iter|dbformat|log_(reader|writer)'
HOT="$HOT"'|memtable\.|merge_helper|range_|write_(batch|thread))|file/(random_access|sequence|writable)_|memory/(concurrent_)?arena|memtable/skiplist'
HOT="$HOT"'|port/port_|table/(block_based/(block|block_builder|block_based_table_(builder|iterator))\.|(compaction_)?merging_|get_context)'
HOT="$HOT"'|util/(cleanable|coding|comparator|crc32c|hash|slice|status|thread_local|xxhash))'
# Features that klamm does not use are left out. The C API refers to them, but the linker discards those functions; a new use fails to link.
UNUSED='^(db/(db_impl/db_impl_follower|experimental|repair)|env/fs_on_demand|table/(external_table|sst_file_(dumper|reader))|test_util/transaction|tools/'
UNUSED="$UNUSED"'|utilities/(agg_merge|backup|blob_db|cache_dump|debug|env_mirror|fault_injection|leveldb|option_change|persistent_cache'
UNUSED="$UNUSED"'|secondary_index|simulator_cache|sorted_run|transactions/(lock|optimistic|pessimistic|transaction_|write_)))'

COMPILER="$("$CXX" --version 2>/dev/null | head -n 1)" || fail "there is no C++ compiler ($CXX): run 'make setup'."
hash_of_input() { if command -v sha256sum >/dev/null; then sha256sum; else shasum -a 256; fi; }
KEY="$(echo "$COMPILER $OS $ARCH $FLAGS -O1 -O2 $HOT ${CXXFLAGS:-} $UNUSED${CRC32C_SOURCE:+$(cat "$CRC32C_SOURCE")}" | hash_of_input | cut -c 1-16)"
OUT="$CACHE/rocksdb-$VERSION-$KEY"

if [ -n "${ROCKSDB_LIB_DIR:-}" ]; then
  [[ "$ROCKSDB_LIB_DIR" = /* ]] || fail "ROCKSDB_LIB_DIR is $ROCKSDB_LIB_DIR, but the compiler runs in another directory: give an absolute path."
  [ -f "$ROCKSDB_LIB_DIR/librocksdb.a" ] || fail "ROCKSDB_LIB_DIR is $ROCKSDB_LIB_DIR, but there is no librocksdb.a in it."
  check_hardware_crc "$ROCKSDB_LIB_DIR"
  [ -n "$TRIPLE" ] || scripts/rocksdb-version.sh "$ROCKSDB_LIB_DIR"
  OUT="$ROCKSDB_LIB_DIR"
fi
[ -n "$TRIPLE" ] || configure_cargo "$OUT"
if [ -n "$ONLY_CONFIGURE" ] || [ -f "$OUT/librocksdb.a" ]; then finish "$OUT"; fi

# One build at a time: a second make waits here and then finds the first one's result. Where there is no flock (macOS) both build, each
# in its own directory, and the last rename wins.
mkdir -p "$CACHE"
if command -v flock >/dev/null; then
  exec 9>"$CACHE/rocksdb.lock"
  flock -n 9 || { echo "rocksdb.sh: another build of RocksDB is under way; waiting for it." >&2; flock 9; }
  [ ! -f "$OUT/librocksdb.a" ] || finish "$OUT"
  rm -rf "$CACHE"/rocksdb.building.*
fi

cargo fetch --locked --quiet
SOURCE="$(cargo metadata --format-version 1 --locked --offline | tr '"' '\n' | grep "/librocksdb-sys-[^/]*/Cargo.toml$" | head -n 1)"
SOURCE="${SOURCE%/Cargo.toml}"
[ -d "$SOURCE/rocksdb/include" ] || fail "cargo has fetched librocksdb-sys $VERSION, but its source is not where cargo says ('$SOURCE')."

BUILD="$(mktemp -d "$CACHE/rocksdb.building.XXXXXX")"
trap 'rm -rf "$BUILD"' EXIT
trap 'exit 130' INT TERM

JOBS="${JOBS:-$(getconf _NPROCESSORS_ONLN)}"
if [ -r /proc/meminfo ]; then
  most="$(awk '$1 == "MemAvailable:" { print int($2 / 2097152) }' /proc/meminfo)"
  [ "$JOBS" -le "$most" ] || JOBS="$most"
  [ "$JOBS" -ge 1 ] || JOBS=1
  if [ "$JOBS" -le 4 ] && [ "$((2 * JOBS))" -le "$most" ]; then UNITS="${UNITS:-4}"; fi
fi
UNITS="${UNITS:-8}"

# The units: for each optimization level, the crate's list of files in its own order, cut into runs of about the same number of bytes.
grep -v '^[[:space:]]*$' "$SOURCE/rocksdb_lib_sources.txt" | tr -d "[:blank:]\r" | grep -vx util/build_version.cc | grep -vE "$UNUSED" >"$BUILD/sources"
while read -r file; do
  [[ -z "$CRC32C_SOURCE" || $file != util/crc32c.cc ]] || continue
  if [[ $file =~ $HOT ]]; then level=O2; else level=O1; fi
  echo "$(wc -c <"$SOURCE/rocksdb/$file") $file $level"
done <"$BUILD/sources" >"$BUILD/sizes"
awk -v units="$UNITS" -v build="$BUILD" '
  { size[NR] = $1; file[NR] = $2; level[NR] = $3; total += $1; bytes[$3] += $1 }
  END {
    for (i = 1; i <= NR; i++) {
      l = level[i]
      count = int(units * bytes[l] / total + 0.5)
      printf "#include \"%s\"\n", file[i] >sprintf("%s/%s-unit%02d.cc", build, l, int(done[l] * count / bytes[l]))
      done[l] += size[i]
    }
  }' "$BUILD/sizes"
cp "$SOURCE/build_version.cc" "$BUILD/O1-version.cc"

# Compiles one unit. Files that were never meant to be one translation unit may clash (two `static` helpers of one name, say, after an
# upgrade), or the memory may not suffice: then each half is tried by itself, down to single files.
compile() { # LEVEL-UNIT.cc
  local unit="${1%.cc}" lines
  # shellcheck disable=SC2086 # the flags are words
  if "$CXX" $FLAGS "-${1%%-*}" ${CXXFLAGS:-} -I"$SOURCE/rocksdb/include" -I"$SOURCE/rocksdb" -I"$SOURCE" -c "$1" -o "$unit.o" 2>"$unit.log"; then
    return 0
  fi
  lines="$(wc -l <"$1")"
  if [[ $lines -le 1 || $1 != *-unit* ]]; then
    echo "rocksdb.sh: this does not compile: $(cat "$1")" >&2
    cat "$unit.log" >&2
    return 1
  fi
  echo "rocksdb.sh: $lines files do not compile as one unit; trying the halves. $(grep -m 1 error "$unit.log")" >&2
  head -n "$((lines / 2))" "$1" >"${unit}a.cc"
  tail -n "+$((lines / 2 + 1))" "$1" >"${unit}b.cc"
  compile "${unit}a.cc" && compile "${unit}b.cc"
}
export -f compile
export CXX FLAGS SOURCE

echo "Compiling RocksDB $VERSION into $OUT: once for this machine, with $JOBS compilers. It takes 7 to 8 CPU-minutes on a 2.0 GHz Xeon." >&2
SECONDS=0
cd "$BUILD"
# Exit code 255 stops xargs. The compilers do not inherit the lock: one that outlives an interrupted run must not block the next.
ls O2-*.cc O1-*.cc | xargs -P "$JOBS" -n 1 bash -c 'compile "$1" || exit 255' compile 9>&- ||
  fail "RocksDB does not compile with $COMPILER; see above."
if [ -n "$CRC32C_SOURCE" ]; then
  for unit in O2-crc32c-{choice,sse42,pclmul}.cc; do cp "$CRC32C_SOURCE" "$unit"; done
  compile O2-crc32c-choice.cc &&
    FLAGS="$FLAGS -DCRC32C_SSE42 -msse4.2" compile O2-crc32c-sse42.cc &&
    FLAGS="$FLAGS -DCRC32C_PCLMUL -msse4.2 -mpclmul" compile O2-crc32c-pclmul.cc ||
    fail "RocksDB's CRC32C does not compile with $COMPILER; see above."
fi
"${AR:-ar}" crs librocksdb.a ./O2-*.o ./O1-*.o
find . -type f ! -name librocksdb.a -delete
chmod 755 .
cd - >/dev/null

check_hardware_crc "$BUILD"
rm -rf "$OUT"
mv "$BUILD" "$OUT"
echo "RocksDB compiled in $SECONDS s." >&2
finish "$OUT"
